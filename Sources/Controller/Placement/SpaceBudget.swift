package import KVProtocols

/// Determines whether a node has disk space for another replica. This is the only implementation of that check: the
/// controller uses it both to plan moves and to forecast them.
package struct SpaceBudget: Hashable, Sendable {
    package static let unlimited = SpaceBudget(availableBytes: [:], replicaBytes: [])

    private var availableBytes: [NodeID: UInt64]
    private let replicaBytes: [UInt64]

    /// - Parameters:
    ///   - availableBytes: the bytes that each node can still take. A node without an entry has no limit.
    ///   - replicaBytes: the estimated bytes of one replica of each partition.
    package init(availableBytes: [NodeID: UInt64], replicaBytes: [UInt64]) {
        self.availableBytes = availableBytes
        self.replicaBytes = replicaBytes
    }

    /// Whether the node has space for one replica of the partition.
    package func fits(_ partition: Int, on node: NodeID) -> Bool {
        availableBytes[node].map { replicaBytes[partition] < $0 } ?? true
    }

    /// The nodes that lack the space for a replica of the largest partition.
    var nodesLowOnSpace: Set<NodeID> {
        let largest: UInt64 = replicaBytes.max() ?? 0
        return Set(availableBytes.filter { $0.value <= largest }.keys)
    }

    /// Subtracts the size of one replica of the partition from the available space of each of `nodes`.
    package mutating func charge(_ partition: Int, to nodes: [NodeID]) {
        for node in nodes { availableBytes[node] = availableBytes[node].map { $0 - min($0, replicaBytes[partition]) } }
    }

    /// The budget that remains after the moves in progress. Each move is charged in full, although part of its data may
    /// be on the disk already.
    package func afterMovesInProgress(in partitions: [Membership]) -> SpaceBudget {
        guard !availableBytes.isEmpty else { return self }
        var remaining: SpaceBudget = self
        for (partition, membership) in partitions.enumerated() {
            remaining.charge(partition, to: membership.addedMembers)
        }
        return remaining
    }
}

/// The partitions that need another replica, and the nodes that would get one if they had the space.
package struct SpaceShortage: Hashable, Sendable {
    package var partitions: Set<Int> = []
    package var nodes: Set<NodeID> = []

    package init() {}

    /// Whether the partition must keep its current quorum sizes, because there is no space for the additional replicas
    /// that a new policy requires. With larger quorums but no additional replicas, the partition would survive fewer
    /// failures.
    package func mustKeepQuorumSizes(of partition: Int, _ membership: Membership, policy: ReplicationPolicy) -> Bool {
        partitions.contains(partition) && membership.members.count < policy.replicas
    }
}
