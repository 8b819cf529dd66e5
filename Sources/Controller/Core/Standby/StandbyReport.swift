import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// Explains why a `Standby` responds in place of the controller, and omits the information that a standby cannot have.
struct StandbyReport {
    private let view: ClusterView
    private let standbyContext: StandbyContext

    /// Returns `nil` unless the view belongs to a standby.
    init?(_ view: ClusterView) {
        guard let standbyContext = view.standbyContext else { return nil }
        self.view = view
        self.standbyContext = standbyContext
    }

    /// The nodes that appear to be running, but whose state is unknown.
    private var nodesWithoutHeartbeat: [NodeID] {
        guard standbyContext.hostNodeName == nil else { return standbyContext.nodesWithoutHeartbeat.sorted() }
        return view.state.members.map(\.id).filter { view.detector.isLive($0) && view.heartbeats[$0] == nil }
    }

    /// Whether enough replicas of the controller's state are running, and either a controller is elected or one of
    /// those replicas is unresponsive. The operator must then fix disks or links rather than bring nodes back. Always
    /// `true` for a separate controller.
    var hasEnoughRunningReplicas: Bool {
        guard let system = view.clusterMap?.system else { return true }
        let live: [NodeID] = system.everyone.filter {
            view.detector.isLive($0) || view.blockedEventLoopCondition(of: $0) != nil
        }
        return system.canWork(with: live, policy: .standard)
            && (standbyContext.electedController != nil || live.contains(where: view.isUnresponsive))
    }

    var reason: HealthFinding {
        guard let system = view.clusterMap?.system else {
            return HealthFinding(
                .controllerStorageFailed, "The controller is blocked, so re-replication is paused. Check its disk")
        }
        guard !hasEnoughRunningReplicas else {
            return HealthFinding(
                .noController,
                "No controller is active, because none can save its state or be reached. Re-replication is paused. "
                    + "Check the disks, links and logs of \(Wording.list(system.everyone.map(view.name).sorted()))")
        }
        let missing: [String] = system.everyone.filter { view.heartbeats[$0] == nil || !view.detector.isLive($0) }
            .map(view.name)
        let cause: String = missing.isEmpty ? "" : " (no heartbeat from \(missing.joined(separator: ", ")))"
        return HealthFinding(
            .noController,
            "No controller is active\(cause). Re-replication is paused until the missing nodes are back, or kv "
                + "recover has run")
    }

    /// If some nodes appear to be down, a note that this is only the view of the node that runs the standby. No node
    /// can distinguish the failure of its peers from its own isolation.
    var notes: [String] {
        guard let host = standbyContext.hostNodeName,
            view.state.members.contains(where: { !view.detector.isLive($0.id) })
        else {
            return []
        }
        return ["This is the view of \(host). Nodes that it cannot reach may still be serving, so check them first"]
    }

    /// The problems that nodes have reported themselves.
    private static func selfReportedReasons(_ health: HealthDocument) -> [HealthFinding] {
        (health.findings ?? []).filter { [.requestsFailing, .nodeDegraded, .nodeFailed, .linkDown].contains($0.code) }
    }

    /// Removes the conclusions that depend on the heartbeats of the nodes in `nodesWithoutHeartbeat`.
    func restrictToPartialView(_ state: inout StateDocument) {
        let names: [String] = nodesWithoutHeartbeat.map(view.name)
        guard !names.isEmpty, view.droppedNodes.isEmpty else { return }
        let noControllerReason: HealthFinding =
            standbyContext.hostNodeName.map {
                HealthFinding(
                    .noController, "\($0) cannot reach the controller. Check its links, or query another node")
            } ?? reason
        let partialViewReason = HealthFinding(
            .partialView,
            "This view is partial, because it lacks the heartbeats of \(Wording.list(names)). The state of the "
                + "partitions is unknown; kv status --probe tests each node")
        let reasons: [HealthFinding] = [noControllerReason, partialViewReason] + Self.selfReportedReasons(state.health)
        state.health.verdict = .degraded
        state.health.findings = reasons
        state.health.stopObstacle = nil
        state.health.notes = notes
        state.health.advice = nil
        state.health.alarm = nil
        state.health.policy = nil
        state.health.unavailable = nil
        state.health.redundancy = nil
        state.health.partitions = PartitionCountsDocument()
        state.health.partitions.total = state.partitions.count
        state.partitions = []
    }
}
