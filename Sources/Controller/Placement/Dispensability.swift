package import KVProtocols

/// Decides whether the cluster can do without a node, so that the node may be wiped, drained or stopped, or may rejoin
/// empty. Each of these purposes places different requirements on the other nodes.
package struct Dispensability: Sendable {
    package enum Purpose: Hashable, Sendable {
        /// The node discards data that it still has. Every other replica must be healthy and complete.
        case wipe
        /// The node has already lost data and rejoins empty. The other replicas must form a read quorum.
        ///
        /// Only nodes that have sent a heartbeat after `lossNoticedAt` count towards that quorum. If several machines
        /// are restored from backups together, their earlier heartbeats make them look intact, but no restored machine
        /// may rely on another one.
        case rejoin(lossNoticedAt: Int)
        /// The node's replicas move away. Enough other nodes must accept replicas.
        case drain
        /// The node stops and keeps its data. The other replicas must form read and write quorums.
        case stop
    }

    /// A reason why the cluster needs the node. A `NodeID` value names the other member that has the problem.
    /// `partition` is a partition's index, and `partitions` is a number of partitions.
    package enum Obstacle: Hashable, Sendable {
        case moving(partition: Int)
        case tooFewReplicas(partition: Int)
        case quarantined(partition: Int, NodeID)
        case unhealthy(partition: Int, NodeID)
        case unsynced(partition: Int)
        case lagging(partition: Int, NodeID)
        case noReadQuorum(partition: Int)
        case tooFewNodes(remaining: Int, needed: Int)
        case onlyReplica(partitions: Int)
        case noQuorum(partitions: Int)
    }

    package struct Node: Sendable {
        package var condition: FailureDetector.Condition
        /// The time of the last heartbeat in monotonic milliseconds; `nil` if there was none since the controller
        /// started.
        package var lastHeartbeatAt: Int?
        package var isDraining = false
        /// Whether the node is up but degraded, for example by a full disk.
        package var isDegraded = false
        /// Whether the node sends heartbeats but cannot vote, for example because its disk hangs.
        package var isUnresponsive = false
        /// Whether the controller is rejecting heartbeats that use the node's name.
        package var isRejected = false
        /// The node's zone if the `isolate_zones` setting is on; otherwise empty. All nodes of such a zone count as one
        /// node, because the zone may hold only one replica of a partition.
        package var isolatedZone: String = ""
        /// The partitions whose replica on this node is corrupt.
        package var quarantinedPartitions: Set<Int> = []

        package init(condition: FailureDetector.Condition, lastHeartbeatAt: Int?) {
            self.condition = condition
            self.lastHeartbeatAt = lastHeartbeatAt
        }
    }

    private let partitions: [Membership]
    private let policy: ReplicationPolicy
    private let nodes: [NodeID: Node]
    private let leaders: [MovePlanner.LeaderStatus?]

    /// - Parameters:
    ///   - policy: supplies the quorum sizes for memberships that specify none.
    ///   - leaders: the leader's report for each partition.
    package init(
        partitions: [Membership], policy: ReplicationPolicy, nodes: [NodeID: Node], leaders: [MovePlanner.LeaderStatus?]
    ) {
        self.partitions = partitions
        self.policy = policy
        self.nodes = nodes
        self.leaders = leaders
    }

    /// Returns the reason why the cluster needs the node; `nil` if the cluster can work without it. O(partitions).
    package func obstacle(to purpose: Purpose, _ node: NodeID) -> Obstacle? {
        let heldPartitions = partitions.indices.filter { partitions[$0].contains(node) }
        switch purpose {
        case .wipe:
            return heldPartitions.lazy.compactMap { obstacle(toWiping: node, in: $0) }.first
        case .rejoin(let lossNoticedAt):
            return heldPartitions.first { partition in
                let confirmedPeers = peers(of: node, in: partition) {
                    !$0.isRejected && ($0.lastHeartbeatAt ?? lossNoticedAt) > lossNoticedAt
                }
                return !partitions[partition].isReadQuorum(confirmedPeers, policy: policy)
            }.map { .noReadQuorum(partition: $0) }
        case .drain:
            let receivers = nodes.filter { id, other in
                id != node && other.condition.isLive && !other.isDraining && !other.isDegraded
            }
            let remaining = ZoneIsolation.distinctZoneCount(receivers.values.map(\.isolatedZone))
            // A cluster that was created with fewer nodes than replicas needs only as many nodes as its member sets
            // have.
            let needed = max(1, partitions.map(\.members.count).max() ?? 1)
            return remaining < needed ? .tooFewNodes(remaining: remaining, needed: needed) : nil
        case .stop:
            let soleReplicaCount = heldPartitions.count { partitions[$0].everyone == [node] }
            if soleReplicaCount > 0 { return .onlyReplica(partitions: soleReplicaCount) }
            let withoutQuorumCount = heldPartitions.count { partition in
                let voters = peers(of: node, in: partition) { !$0.isUnresponsive }
                return !partitions[partition].canWork(with: voters, policy: policy)
            }
            return withoutQuorumCount > 0 ? .noQuorum(partitions: withoutQuorumCount) : nil
        }
    }

    /// The other replicas that are live, are not quarantined, and satisfy `qualifies`.
    private func peers(of node: NodeID, in partition: Int, where qualifies: (Node) -> Bool) -> [NodeID] {
        partitions[partition].everyone.filter { id in
            guard id != node, let peer = nodes[id] else { return false }
            return peer.condition.isLive && !peer.quarantinedPartitions.contains(partition) && qualifies(peer)
        }
    }

    private func obstacle(toWiping node: NodeID, in partition: Int) -> Obstacle? {
        let membership = partitions[partition]
        if membership.isJoint { return .moving(partition: partition) }
        let others = membership.members.filter { $0 != node }
        guard membership.canWork(with: others, policy: policy) else { return .tooFewReplicas(partition: partition) }
        if let corrupt = others.first(where: { nodes[$0]?.quarantinedPartitions.contains(partition) == true }) {
            return .quarantined(partition: partition, corrupt)
        }
        let healthy = peers(of: node, in: partition) { $0.condition == .up && !$0.isDegraded }
        if let peer = others.first(where: { !healthy.contains($0) }) { return .unhealthy(partition: partition, peer) }
        guard let leader = leaders[partition], leader.isSynced, leader.epoch == membership.epoch else {
            return .unsynced(partition: partition)
        }
        return leader.lagging.first { $0 != node }.map { .lagging(partition: partition, $0) }
    }
}
