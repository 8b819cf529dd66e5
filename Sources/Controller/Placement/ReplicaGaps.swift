/// Distinguishes partitions that have lost an up-to-date replica from partitions whose replicas differ only
/// temporarily, which happens after every election and during a planned move. This type reads no clock: the time is an
/// input.
package struct ReplicaGaps: Sendable {
    package enum State: Hashable, Sendable {
        /// The partition has all its replicas, and any difference between them is assumed to be temporary.
        case complete
        /// The replicas differ, and have not yet been observed in sync.
        case unknown
        /// A replica is down, stopping or corrupt, or has lagged for too long.
        case incomplete
    }

    private struct Entry {
        var state: State = .unknown
        var laggingSince: Int?
    }

    /// How long replicas may differ while no move is in progress, in milliseconds. After that, the partition is
    /// incomplete.
    private let toleranceMilliseconds: Int
    private var entries: [Entry] = []

    package init(toleranceMilliseconds: Int) { self.toleranceMilliseconds = toleranceMilliseconds }

    /// Updates the state of every partition. O(partitions).
    package mutating func step(_ partitions: [ClusterHealth.Partition], isMoving: (Int) -> Bool, now: Int) {
        if entries.count != partitions.count { entries = [Entry](repeating: Entry(), count: partitions.count) }
        for (index, partition) in partitions.enumerated() {
            let isLagging: Bool = partition.isInSync == false && !isMoving(index)
            entries[index].laggingSince = isLagging ? entries[index].laggingSince ?? now : nil
            if partition.lacksReplica || now - (entries[index].laggingSince ?? now) >= toleranceMilliseconds {
                entries[index].state = .incomplete
            } else if partition.isInSync == true {
                entries[index].state = .complete
            }
        }
    }

    /// Returns the state of the replicas of the partition with the number `index`. An incomplete partition stays
    /// incomplete until its replicas are in sync again, so the moves that rebuild a replica are not mistaken for
    /// planned moves.
    package func state(of index: Int, _ partition: ClusterHealth.Partition, isMoving: Bool) -> State {
        if partition.lacksReplica { return .incomplete }
        if partition.isInSync == true { return .complete }
        let state: State = entries.indices.contains(index) ? entries[index].state : .unknown
        return state == .unknown && (isMoving || partition.isInSync == nil) ? .complete : state
    }
}
