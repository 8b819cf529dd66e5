/// Distinguishes partitions that have lost an up-to-date replica from partitions whose replicas differ only
/// temporarily, which happens after every election and during a planned move. This type reads no clock: the time is an
/// input.
package struct ReplicaGaps: Sendable {
    package enum State: Hashable, Sendable {
        case complete
        /// The replicas differ, and have not yet been observed in sync.
        case unknown
        case incomplete
    }

    private struct Gap {
        var state: State = .unknown
        var laggingSince: Int?
    }

    /// How long replicas may differ while no move is in progress, in milliseconds. After that, the partition is
    /// incomplete.
    private let toleranceMilliseconds: Int
    private var gaps: [Gap] = []

    package init(toleranceMilliseconds: Int) { self.toleranceMilliseconds = toleranceMilliseconds }

    /// Updates the state of every partition. O(partitions).
    package mutating func step(_ partitions: [ClusterHealth.Partition], isMoving: (Int) -> Bool, now: Int) {
        if gaps.count != partitions.count { gaps = [Gap](repeating: Gap(), count: partitions.count) }
        for (index, partition) in partitions.enumerated() {
            let isLagging: Bool = partition.isInSync == false && !isMoving(index)
            gaps[index].laggingSince = isLagging ? gaps[index].laggingSince ?? now : nil
            if partition.lacksReplica || now - (gaps[index].laggingSince ?? now) >= toleranceMilliseconds {
                gaps[index].state = .incomplete
            } else if partition.isInSync == true {
                gaps[index].state = .complete
            }
        }
    }

    /// Returns the state of the replicas of the partition with the number `index`. An incomplete partition stays
    /// incomplete until its replicas are in sync again, so the moves that rebuild a replica are not mistaken for
    /// planned moves.
    package func state(of index: Int, _ partition: ClusterHealth.Partition, isMoving: Bool) -> State {
        if partition.lacksReplica { return .incomplete }
        if partition.isInSync == true { return .complete }
        let state: State = gaps.indices.contains(index) ? gaps[index].state : .unknown
        return state == .unknown && (isMoving || partition.isInSync == nil) ? .complete : state
    }
}
