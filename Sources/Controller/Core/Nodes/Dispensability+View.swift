import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

extension Dispensability {
    /// Collects the nodes' states and the partitions from a view. Returns `nil` before the first map. O(partitions).
    init?(_ view: ClusterView, rejections: Rejections = Rejections()) {
        guard let map = view.clusterMap else { return nil }
        var nodes: [NodeID: Node] = [:]
        for record in view.state.members {
            guard let status = view.detector.status(of: record.id) else { continue }
            let report = view.heartbeats[record.id]
            var node = Node(condition: status.condition, lastHeartbeatAt: report == nil ? nil : status.lastHeartbeatAt)
            node.isDraining = record.isDraining
            if view.isolatesZones { node.isolatedZone = record.zone }
            node.isDegraded = view.isDegraded(record.id)
            node.isUnresponsive = view.isUnresponsive(record.id)
            node.isRejected = rejections[record.name] != nil
            node.quarantinedPartitions = Set((report?.corruption?.quarantined ?? []).map { Int($0.rawValue) })
            nodes[record.id] = node
        }
        self.init(
            partitions: map.partitions, policy: map.unsizedPolicy, nodes: nodes,
            leaders: view.leaders().map { $0?.plannerStatus })
    }

    /// A message that explains why the cluster needs the node; `nil` if it does not.
    static func objection(to purpose: Purpose, _ node: NodeRecord, _ view: ClusterView) -> String? {
        guard let dispensability = Dispensability(view) else { return "there is no cluster map yet" }
        guard let obstacle = dispensability.obstacle(to: purpose, node.id) else { return nil }
        switch obstacle {
        case .tooFewNodes(let remaining, let needed) where view.isolatesZones:
            return "Cannot drain \(node.name): with isolate_zones, each partition needs healthy nodes in \(needed) "
                + "\(needed == 1 ? "zone" : "zones"), but \(remaining) would remain. "
                + remedy(toDrain: node, remaining: remaining, view)
        case .tooFewNodes(let remaining, let needed):
            return "Cannot drain \(node.name): each partition needs \(needed) healthy "
                + "\(needed == 1 ? "node" : "nodes"), but \(remaining) would remain. "
                + remedy(toDrain: node, remaining: remaining, view)
        case .onlyReplica(let count):
            return "\(node.name) has the only replica of \(Wording.partitions(count)), whose keys are unavailable "
                + "while it is stopped. Stop it when downtime is acceptable."
        case .noQuorum(let count):
            return "\(Wording.partitions(count)) would be unavailable without \(node.name), because too few other "
                + "replicas are healthy. Start or repair the other nodes first."
        case .noReadQuorum(let partition): return "partition \(partition) has no read quorum without this node"
        case .moving(let partition): return "partition \(partition) is being moved"
        case .tooFewReplicas(let partition): return "partition \(partition) has too few other replicas for a quorum"
        case .quarantined(let partition, let peer):
            return "the replica of partition \(partition) on \(view.name(of: peer)) is quarantined"
        case .unhealthy(let partition, let peer):
            return "\(view.name(of: peer)), which holds partition \(partition), is not up"
        case .unsynced(let partition): return "the replicas of partition \(partition) are still synchronizing"
        case .lagging(let partition, let peer): return "\(view.name(of: peer)) lags behind in partition \(partition)"
        }
    }

    /// The advice for a drain that would leave too few nodes. It does not suggest a lower replication factor if there
    /// are enough nodes, but some are down or have a full disk.
    private static func remedy(toDrain node: NodeRecord, remaining: Int, _ view: ClusterView) -> String {
        let unhealthy: [String] = view.state.members.filter {
            $0.id != node.id && !$0.isDraining && (!view.detector.isLive($0.id) || view.isDegraded($0.id))
        }.map(\.name)
        guard unhealthy.isEmpty else {
            return "First add a node, or repair \(unhealthy.joined(separator: ", ")); kv status shows the problems"
        }
        return "Add a node first, or lower the replication factor: kv policy --replicas \(max(1, remaining))"
    }

    /// Checks that the cluster can work without the node for the given purpose.
    /// - Throws: `ControllerError`: `.conflict` when the cluster needs the node, `.notReady` before the first map.
    static func requireDispensable(_ purpose: Purpose, _ node: NodeRecord, _ view: ClusterView) throws(ControllerError)
    {
        _ = try view.currentMap()
        if let message = objection(to: purpose, node, view) { throw ControllerError(.conflict, message) }
    }

    /// Why the node must keep its data; `nil` if the data may be wiped. A wipe requires that the partitions can do
    /// without the node, and also that the controller can trust its own state and can rebuild the replicas.
    static func objection(toWiping name: String, _ view: ClusterView, health: HealthDocument, rejections: Rejections)
        -> String?
    {
        guard [.ok, .degraded].contains(health.verdict) else {
            return "the cluster's status is \(health.verdict)" + (health.reasons.first.map { ": \($0)" } ?? "")
        }
        if !health.storable { return "the controller cannot save its state" }
        if let failed = health.alarm {
            return "\(failed.joined(separator: ", ")) failed together, and re-replication is paused until they "
                + "return or the alarm is acknowledged"
        }
        guard let node = view.state.node(named: name), !node.isRemoved,
            rejections[name] == nil || view.detector.isLive(node.id)
        else { return "\(name) has not joined the cluster, or the controller rejects it" }
        return objection(to: .wipe, node, view)
    }
}

extension LeaderReport {
    var plannerStatus: MovePlanner.LeaderStatus {
        MovePlanner.LeaderStatus(epoch: epoch, isSynced: isSynced, node: node, lagging: laggingMembers)
    }
}
