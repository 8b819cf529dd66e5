import KVEssentials
import KVPlacement
import KVProtocols

/// Decides whether the next node may stop. `kv status --wait` applies this to every node. During a rolling restart, a
/// node that has started applies it before it reports ready to an orchestrator, which then stops another node.
/// In this file, "this node" is the node that has started, and "the next node" is the node that the
/// orchestrator stops next.
///
/// The check does not require a healthy cluster. If the whole cluster restarts and one node stays down, some node must
/// become ready, or clients could reach no node at all. The orchestrator already sees that a node that is down is not
/// ready. Such a node therefore matters here only if the next node's partitions depend on it.
struct RolloutCheck {
    private typealias Candidate = (id: NodeID, name: String)

    private let view: ClusterView
    /// The node that has started; `nil` if the check is for the whole cluster.
    private let node: NodeID?
    /// The nodes that may be stopped next, with their names. Nodes that are already down are excluded.
    private let candidates: [NodeID: String]
    private let workingNodes: Set<NodeID>
    /// How many replicas each partition should have.
    private let targetReplicaCount: Int

    /// The rollout status for the heartbeat's reply. `nil` unless the node has requested the status, or is being
    /// removed. A node that is being removed must stop accepting clients, because the controller is about to reject
    /// that node.
    static func status(for heartbeat: Heartbeat, _ view: ClusterView) -> RolloutQuery.Status? {
        if view.state.node(named: heartbeat.name)?.isRemoving == true {
            return RolloutQuery.Status(obstacle: "this node is being removed")
        }
        return heartbeat.rollout.map {
            RolloutQuery.Status(obstacle: RolloutCheck(view, node: heartbeat.node, next: $0.next).obstacle())
        }
    }

    /// Why some node must not stop now; `nil` if any one node may.
    static func obstacle(toStoppingAnyNode view: ClusterView) -> String? {
        RolloutCheck(view, node: nil, next: RolloutQuery.anyNode).obstacle()
    }

    private init(_ view: ClusterView, node: NodeID?, next nextNodeName: String?) {
        self.view = view
        self.node = node
        targetReplicaCount = min(view.clusterMap?.policy.replicas ?? 0, PolicyStatus(view: view).replicaCapacity)
        let workingNodes: Set<NodeID> = Set(
            view.state.members.map(\.id).filter { id in
                guard let report = view.heartbeats[id], report.isStopping != true else { return false }
                return view.detector.status(of: id)?.condition == .up && !view.isUnresponsive(id)
            })
        self.workingNodes = workingNodes
        // With `RolloutQuery.anyNode`, every other node may be stopped next. If every node waited for all the others,
        // none would be ready while one is missing. A node therefore waits only if another node is already ready, which
        // shows in a heartbeat without a `rollout` query.
        let mayStopAnyNode: Bool =
            nextNodeName == RolloutQuery.anyNode
            && (node == nil || workingNodes.contains { $0 != node && view.heartbeats[$0]?.rollout == nil })
        candidates = view.state.members.reduce(into: [:]) { candidates, member in
            guard member.name == nextNodeName || mayStopAnyNode && member.id != node, view.detector.isLive(member.id)
            else {
                return
            }
            candidates[member.id] = member.name
        }
    }

    /// Why this node is not ready; `nil` if its replicas have caught up, and the next node's partitions stay available
    /// without the next node. O(partitions).
    private func obstacle() -> String? {
        guard let map = view.clusterMap else { return "there is no cluster map yet" }
        if let missingLink { return missingLink }
        let members: Set<NodeID> = Set(view.state.members.map(\.id))
        if let system = map.system {
            // The controller does not record the names of former node IDs in the system partition, so it cannot tell
            // which node had a replica under such an ID. Wait for any such replica to be rebuilt, which takes seconds.
            guard system.everyone.allSatisfy(members.contains) else {
                return "the controller's state is being re-replicated"
            }
            for next in candidates(in: system) {
                guard let missing = missingReplica(of: system, besides: next) else { continue }
                return "\(next.name) cannot stop, because the controller's replica on \(view.name(of: missing)) is down"
            }
        }
        let formerIDs: [NodeID] = view.state.former.filter { $0.name == node.map(view.name) }.map(\.id)
        let rebuildingCount: Int = map.partitions.count { partition in formerIDs.contains(where: partition.contains) }
        guard rebuildingCount == 0 else {
            return "this node lost its data, and is rebuilding \(Wording.partitions(rebuildingCount))"
        }
        return view.leaders().enumerated().lazy.compactMap { obstacle(in: $0, of: map, leader: $1) }.first
    }

    private func obstacle(in index: Int, of map: ClusterMap, leader: LeaderReport?) -> String? {
        let partition: Membership = map.partitions[index]
        var requiredReplicas: [NodeID] = []
        let nextNodes: [Candidate] = candidates(in: partition)
        for next in nextNodes {
            if let missing = missingReplica(of: partition, besides: next) {
                return
                    "\(next.name) cannot stop, because partition \(index) lacks its replica on \(view.name(of: missing))"
            }
            // A cluster that has just grown from one node must not be treated as replicated yet.
            guard min(partition.members.count, partition.previous?.count ?? .max) >= targetReplicaCount else {
                return "\(next.name) cannot stop, because replicas are being added to partition \(index)"
            }
            requiredReplicas += partition.everyone.filter { workingNodes.contains($0) && $0 != next.id }
        }
        if nextNodes.isEmpty, let node, partition.contains(node),
            partition.canWork(with: partition.everyone.filter(workingNodes.contains), policy: map.unsizedPolicy)
        {
            requiredReplicas = [node]
        }
        guard !requiredReplicas.isEmpty else { return nil }
        if let corrupt = requiredReplicas.first(where: { view.isQuarantined($0, in: index) }) {
            return "the replica of partition \(index) on \(view.name(of: corrupt)) is quarantined"
        }
        guard let leader else { return "partition \(index) has no leader" }
        // Do not wait for a move, which can take hours. The previous replicas keep their votes until the move ends.
        guard !partition.isJoint else { return nil }
        guard leader.isSynced else { return "the replicas of partition \(index) are still synchronizing" }
        return requiredReplicas.first(where: leader.laggingMembers.contains).map {
            "\(view.name(of: $0)) lags behind in partition \(index)"
        }
    }

    private func candidates(in partition: Membership) -> [Candidate] {
        partition.everyone.compactMap { id in candidates[id].map { (id, $0) } }
    }

    /// A replica of the partition that is not working, if any. The next node's replica is ignored, even if it is listed
    /// under a former ID of that node, whose data directory was lost.
    private func missingReplica(of partition: Membership, besides next: Candidate) -> NodeID? {
        partition.everyone.first { !workingNodes.contains($0) && view.name(of: $0) != next.name }
    }

    /// Describes a missing link of this node to a working node, or without such a node, between any working nodes.
    private var missingLink: String? {
        for from in workingNodes.union(node.map { [$0] } ?? []).sorted() {
            for to in view.heartbeats[from]?.unreachable ?? [] where workingNodes.contains(to) || to == node {
                guard let node else { return "\(view.name(of: from)) and \(view.name(of: to)) are not connected" }
                guard from == node || to == node else { continue }
                return "this node and \(view.name(of: from == node ? to : from)) are not connected"
            }
        }
        return nil
    }
}
