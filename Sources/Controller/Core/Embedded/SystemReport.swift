import KVDocuments
import KVPlacement
import KVProtocols

/// Reports the health of the system partition, which stores an embedded controller's state.
struct SystemReport {
    let view: ClusterView

    /// The problems of the system partition that affect the cluster's health status.
    func reasons() -> [HealthFinding] {
        if let standby = StandbyReport(view) { return [standby.reason] }
        guard let system = view.clusterMap?.system else { return [] }
        // Only replicas on nodes that are missing from the map count here, because nodes that are down are reported
        // separately.
        guard system.everyone.contains(where: { view.clusterMap?.node($0) == nil }) else { return [] }
        return [HealthFinding(.underReplicated, "The controller's state is under-replicated")]
    }

    /// A health note that names the nodes whose configuration differs from the stored `SharedSettings`, if any.
    func notes() -> [String] {
        guard let stored = view.state.settings else { return [] }
        let names: [String] = view.state.members.compactMap { view.heartbeats[$0.id] }
            .filter { stored.differs(from: $0, view) }.map(\.name)
        guard !names.isEmpty else { return [] }
        return [
            "The cluster settings or node list in the configuration of \(names.joined(separator: ", ")) differ from "
                + "those in use. A change takes effect once all nodes have been restarted with it"
        ]
    }

    /// Whether the system partition is moving to other nodes or is about to grow; see
    /// `HealthDocument.controllerMoving`. A move lasts until the new replicas have received the map that completes the
    /// move. Without that map, they cannot elect a controller unless the previous replicas take part.
    func isMoving(_ history: HealthHistory) -> Bool {
        guard view.settings.mode != .standby, let map = view.clusterMap, let system = map.system else { return false }
        let epoch: UInt64 = history.systemChangeEpoch(in: map)
        if system.isJoint
            || system.members.contains(where: { canVote($0) && view.heartbeats[$0]?.mapEpoch ?? 0 < epoch })
        {
            return true
        }
        let hosts: [NodeRecord] = view.state.members.filter {
            $0.controlAddress != nil && !$0.isDraining && canVote($0.id) && !view.isDegraded($0.id)
        }
        return system.members.count < SystemPlanner.replicaCount(for: view.maximumReplicasPerPartition(on: hosts))
    }

    /// The reason why the system partition needs the node; `nil` if a majority of working replicas remains without the
    /// node.
    func objection(toLosing name: String) -> String? {
        guard let system = view.clusterMap?.system, let node = view.state.node(named: name)?.id, system.contains(node),
            !system.canWork(with: system.everyone.filter { $0 != node && canVote($0) }, policy: .standard)
        else { return nil }
        return "the controller would have no quorum without \(name)"
    }

    /// Throws if the system partition would have no quorum without the node. If the partition has only one replica,
    /// that node may stop anyway, because it could never be upgraded otherwise.
    func requireQuorum(without name: String) throws(ControllerError) {
        guard view.clusterMap?.system?.everyone.count != 1, let reason = objection(toLosing: name) else { return }
        throw ControllerError(.conflict, "Cannot hand over: \(reason). Start or repair the other nodes first.")
    }

    private func canVote(_ node: NodeID) -> Bool {
        view.heartbeats[node] != nil && view.detector.isLive(node) && !view.isUnresponsive(node)
    }
}
