import KVPlacement
import KVProtocols

/// Estimates the disk space that moves need, and detects moves that run out of space despite the estimate.
///
/// Nodes know only their total size, so a partition is assumed to be as large as the average partition on its nodes. A
/// partition with a Redis database or a popular hash tag is larger. Each move that runs out of space raises the
/// estimate for its partition.
struct SpaceEstimator {
    private struct Move {
        let epoch: UInt64
        /// The bytes that each new member had available at its first report during the move.
        var available: [NodeID: UInt64] = [:]
        /// The time since which a new member has been reporting that it has no space left; `nil` if none reports that.
        var exhaustedAt: Int?
        /// The new members that had no space left when the move was judged to be out of space; `nil` before that.
        var outOfSpaceNodes: Set<NodeID>?
    }

    /// How long a node's report can lag, or a flush can take to free space, in milliseconds.
    private static let reportLagMilliseconds: Int = 3_000
    /// How long raised estimates last. They expire because a move may have run out of space for a reason other than a
    /// low estimate.
    private static let estimateLifetimeMilliseconds: Int = 3_600_000
    private static let maximumSizeBytes: Double = 0x1p50

    private var moves: [Int: Move] = [:]
    /// The replicas that have just arrived on a node, and that the node's reports may not include yet. `available` is
    /// the node's free space before the replica arrived, in bytes.
    private var arrivals: [(partition: Int, node: NodeID, available: UInt64, at: Int)] = []
    /// The raised size estimates, by partition. They are multiples of the average partition size, so that an estimate
    /// shrinks when keys are deleted.
    private var sizeFactors: [Int: Double] = [:]
    private var estimateRaisedAt: Int = 0

    /// The new members that have run out of space during a move, by partition. See `MovePlanner.Input.outOfSpaceNodes`.
    var outOfSpaceNodes: [Int: Set<NodeID>] { moves.compactMapValues(\.outOfSpaceNodes) }

    /// Updates the tracked moves and the estimates from the nodes' reports. Call it before each plan.
    mutating func observe(_ view: ClusterView) {
        let partitions: [Membership] = view.clusterMap?.partitions ?? []
        arrivals.removeAll { view.now - $0.at >= Self.reportLagMilliseconds }
        for (index, move) in moves where partitions[index].epoch != move.epoch {
            arrivals += move.available.filter { partitions[index].contains($0.key) }.map { (index, $0, $1, view.now) }
        }
        moves = moves.filter { partitions[$0.key].epoch == $0.value.epoch }
        for index in partitions.indices where partitions[index].isJoint {
            var move: Move = moves[index] ?? Move(epoch: partitions[index].epoch)
            // Fill in missing values on every call. After a restart or a recovery, the move is in the map before the
            // nodes' first reports arrive.
            for node in partitions[index].addedMembers where move.available[node] == nil {
                move.available[node] = view.heartbeats[node]?.bytesForMoves
            }
            moves[index] = move
        }
        if moves.isEmpty, view.now - estimateRaisedAt >= Self.estimateLifetimeMilliseconds { sizeFactors = [:] }
        for (index, move) in moves where move.outOfSpaceNodes == nil {
            let exhaustedNodes: [NodeID] = move.available.keys.filter {
                view.heartbeats[$0]?.bytesForMoves == 0 || view.heartbeats[$0]?.isFull == true
            }
            let since: Int = move.exhaustedAt ?? view.now
            moves[index]?.exhaustedAt = exhaustedNodes.isEmpty ? nil : since
            // Wait for the report lag before treating the move as out of space. Do not wait if the member's disk is
            // full, because the planner would finish the move without that member in the meantime.
            guard let node = exhaustedNodes.min(),
                view.now - since >= Self.reportLagMilliseconds || view.heartbeats[node]?.isFull == true
            else { continue }
            moves[index]?.outOfSpaceNodes = Set(exhaustedNodes)
            // A recovery starts its moves without an estimate, so a low estimate was not the cause.
            guard partitions[index].previousQuorum != .recovery else { continue }
            estimateRaisedAt = view.now
            let factor: Double = sizeFactors[index] ?? 1
            let bytesPerMove: Double =
                Double(move.available[node] ?? 0) / Double(moves.values.count { $0.available[node] != nil })
            // Another program may have filled the disk, so the estimate is capped: no partition is larger than all the
            // data of a node that holds it.
            let maximumFactor: Int = partitions[index].previous?.map(view.replicaCount).max() ?? 1
            sizeFactors[index] = max(
                2 * factor, min(1.25 * bytesPerMove / max(1, averageReplicaSizes(view)[index]), Double(maximumFactor)))
        }
    }

    /// The available space of the nodes and the estimated sizes of the partitions. O(nodes) if every node has enough
    /// space for all of the cluster's data, and otherwise O(partitions).
    func budget(_ view: ClusterView) -> SpaceBudget {
        let totalDataBytes: Double =
            view.heartbeats.values.reduce(0) { $0 + Double($1.bytesOnDisk) } * (sizeFactors.values.max() ?? 1)
        var available: [NodeID: UInt64] = [:]
        for (node, report) in view.heartbeats {
            if let bytes = report.bytesForMoves, Double(bytes) <= totalDataBytes {
                available[node] = Self.rounded(bytes)
            }
        }
        guard !available.isEmpty else { return .unlimited }
        // The extra 10% covers the rounding, and the usual differences between partitions.
        let sizes: [UInt64] = averageReplicaSizes(view).enumerated().map { index, average in
            Self.rounded(UInt64(min(1.1 * average * (sizeFactors[index] ?? 1), Self.maximumSizeBytes)))
        }
        for (node, nodeArrivals) in Dictionary(grouping: arrivals, by: \.node) {
            let before: UInt64 = nodeArrivals.map(\.available).max() ?? 0
            let expected: UInt64 = nodeArrivals.reduce(before) { $0 - min($0, sizes[$1.partition]) }
            available[node] = available[node].map { min($0, expected) }
        }
        return SpaceBudget(availableBytes: available, replicaBytes: sizes)
    }

    /// For each partition, the average size of a replica on the partition's nodes, in bytes.
    private func averageReplicaSizes(_ view: ClusterView) -> [Double] {
        let memberSets: [[NodeID]] = (view.clusterMap?.partitions ?? []).map { $0.previous ?? $0.members }
        var replicaCounts: [NodeID: Double] = [:]
        for node in memberSets.joined() { replicaCounts[node, default: 0] += 1 }
        let bytesPerReplica: [NodeID: Double] = view.heartbeats.filter { view.detector.isLive($0.key) }.mapValues {
            Double($0.bytesOnDisk - min($0.bytesOnDisk, $0.bytesReusable ?? 0)) / replicaCounts[$0.node, default: 1]
        }
        return memberSets.map { set in
            let reportedSizes: [Double] = set.compactMap { bytesPerReplica[$0] }
            return reportedSizes.reduce(0, +) / Double(max(1, reportedSizes.count))
        }
    }

    /// Rounds down to the six most significant bits, so that small fluctuations do not change the planner's input.
    /// Every change of its input makes the planner run again.
    private static func rounded(_ bytes: UInt64) -> UInt64 {
        let shift: Int = max(0, bytes.bitWidth - bytes.leadingZeroBitCount - 6)
        return (bytes >> shift) << shift
    }
}
