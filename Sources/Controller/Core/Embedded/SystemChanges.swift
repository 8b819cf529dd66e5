import KVDocuments
import KVPlacement
import KVProtocols
import Logging

/// Creates the system partition, which stores an embedded controller's state. Also commits changes to that partition's
/// membership and to the `SharedSettings`.
struct SystemChanges {
    static let retiredError = ControllerError(
        .notActive, "This controller is retired. Send the request to the control address of any node.")

    let store: StateStore
    let view: ClusterView

    /// The current map, plus a new system partition whose replicas are chosen from the nodes in `names`.
    func makeSeedMap(on names: [String], isRecovery: Bool = false) throws(ControllerError) -> ClusterMap {
        let map = try view.currentMap()
        let hosts = view.orderedNodes.filter { names.contains($0.name) && $0.controlAddress != nil }
        let staying = hosts.filter { !$0.isDraining }
        let planner = SystemPlanner(
            nodes: (staying.isEmpty ? hosts : staying).map { host in
                var node = MovePlanner.Node(id: host.id, zone: host.zone)
                node.requiresDistinctZone = view.isolatesZones
                return node
            })
        guard let system = planner.initialMembership(recoveryEpoch: isRecovery ? map.epoch : nil) else {
            throw ControllerError(
                .conflict, "No node can run the controller. Start the nodes with control_listen.")
        }
        return try Seed(store, settings: view.settings).attached(to: map, system: system)
    }

    /// Retires a separate controller: commits a map that creates a system partition with this controller's state, so
    /// that the nodes elect an embedded controller.
    func retire() throws(ControllerError) {
        let map = try view.currentMap()
        guard map.system == nil else { return }
        try requireOfAllMembers("control_listen is not set on", "Set it and restart each node") {
            $0.controlAddress != nil
        }
        try requireOfAllMembers("these nodes are down or unresponsive:", "Start or remove them") {
            view.heartbeats[$0.id] != nil && view.detector.isLive($0.id) && !view.isUnresponsive($0.id)
        }
        let seeded = try makeSeedMap(on: view.state.members.map(\.name))
        try store.commit { _, map in map = seeded }
        store.events.logger.notice("controller retired: the nodes now elect the controller")
    }

    /// Starts or finishes a move of the system partition's replicas, if one is needed.
    func planMove(_ input: MovePlanner.Input) {
        guard let current = view.clusterMap?.system, !store.isReadOnly,
            let leader = view.heartbeats.values.compactMap(\.system).max(by: { $0.ballot < $1.ballot })
        else { return }
        let hosts = Set(view.state.members.filter { $0.controlAddress != nil }.map(\.id))
        let nodes = input.nodes.filter { hosts.contains($0.id) }.map { node in
            var node = node
            if node.condition == .up, !canBecomeReplica(node.id, leader: leader.ballot.node) {
                node.condition = .suspect
            }
            return node
        }
        guard
            let next = SystemPlanner(nodes: nodes).nextMembership(
                from: current, leader: leader, isHalted: input.isHalted)
        else { return }
        do {
            try store.commit { _, map in map?.system = next }
            store.events.logger.notice(
                "system partition \(next.isJoint ? "is moving" : "moved")",
                metadata: ["nodes": "\(next.members.map(view.name).joined(separator: ", "))"])
        } catch {
            store.events.logger.debug("system partition move postponed", metadata: ["reason": "\(error)"])
        }
    }

    /// Stores the settings if all configuration files agree on them. Returns whether the stored settings changed.
    func adoptIfAgreed(_ settings: SharedSettings) throws(ControllerError) -> Bool {
        guard settings != store.state.settings, !store.isReadOnly, settings.isReportedByAllNodes(view) else {
            return false
        }
        try store.commit { state, _ in state.settings = settings }
        return true
    }

    /// Whether the node could vote as a new replica. A new replica that cannot vote could leave the cluster without a
    /// controller.
    private func canBecomeReplica(_ node: NodeID, leader: NodeID) -> Bool {
        guard let report = view.heartbeats[node], report.mapEpoch > 0, report.isStopping != true else { return false }
        return report.unreachable?.contains(leader) != true
            && view.heartbeats[leader]?.unreachable?.contains(node) != true
    }

    /// Throws unless `holds` is true for every node. The error message consists of `cause`, the names of the nodes that
    /// fail the check, and `fix`.
    private func requireOfAllMembers(_ cause: String, _ fix: String, _ holds: (NodeRecord) -> Bool)
        throws(ControllerError)
    {
        let names = view.orderedNodes.filter { !holds($0) }.map(\.name)
        guard !names.isEmpty else { return }
        throw ControllerError(
            .conflict, "Cannot retire the controller: \(cause) \(names.joined(separator: ", ")). \(fix), then retry.")
    }
}
