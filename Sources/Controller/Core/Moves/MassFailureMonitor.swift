import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// Raises and clears the alarm that pauses re-replication after a mass failure, and stores acknowledgements.
struct MassFailureMonitor {
    private(set) var alarm: MassFailureAlarm
    /// When the alarm was raised.
    private var alarmedAt = 0
    private let store: StateStore

    init(store: StateStore) {
        self.store = store
        alarm = MassFailureAlarm(acknowledgedNodes: store.state.acknowledged)
    }

    mutating func updateAlarm(_ view: ClusterView, now: Int) {
        guard let map = view.clusterMap else { return }
        // The set of nodes with replicas is needed only while a node is down.
        let isAllUp = view.state.members.allSatisfy { view.detector.isLive($0.id) }
        let nodesWithReplicas = isAllUp ? [] : Set(map.partitions.flatMap(\.everyone))
        var downNodes: [MassFailureAlarm.FailedNode] = []
        var total = 0
        for record in view.state.members {
            let isLive = view.detector.isLive(record.id)
            guard isLive || nodesWithReplicas.contains(record.id) else { continue }
            total += 1
            if !isLive, let status = view.detector.status(of: record.id) {
                downNodes.append(MassFailureAlarm.FailedNode(node: record.id, failedAt: status.changedAt))
            }
        }
        let awaitingFirstHeartbeat = Set(
            view.state.members.map(\.id).filter { view.heartbeats[$0] == nil && view.detector.isLive($0) })
        let change = alarm.step(downNodes: downNodes, nodeCount: total, awaitingFirstHeartbeat: awaitingFirstHeartbeat)
        saveAcknowledged()
        switch change {
        case .raised(let nodes):
            alarmedAt = now
            store.events.raise(
                HealthFinding(
                    .massFailure,
                    "At least half of the nodes failed together (\(nodes.map(view.name).joined(separator: ", "))). "
                        + "Re-replication is paused until they return or you acknowledge the alarm (kv alarm)"),
                ClusterEvent.Metrics(
                    partitions: map.partitions.count { $0.everyone.contains(where: nodes.contains) }))
        case .cleared:
            let alarmDuration = max(0, now - alarmedAt)
            store.events.log(
                .alarmCleared, .info,
                "Enough nodes have returned after \(Wording.duration(alarmDuration)). Re-replication is no longer "
                    + "paused",
                code: .massFailure, ClusterEvent.Metrics(durationMs: alarmDuration))
        case nil:
            break
        }
    }

    /// Records an operator's confirmation that the nodes that failed together will not return soon. Their replicas are
    /// then rebuilt in the partitions that still have a quorum. These nodes raise no further alarm until they have been
    /// up again, even if the controller restarts.
    /// - Returns: the names of those nodes.
    /// - Throws: `ControllerError.conflict` if there is no such alarm, and the errors of `StateStore.commit`.
    mutating func acknowledgeAlarm(_ view: ClusterView) throws(ControllerError) -> [String] {
        let names = alarm.failedNodes.map(view.name)
        var next = alarm
        guard next.acknowledge() else {
            throw ControllerError(.conflict, "There is no alarm to acknowledge.")
        }
        // Save the acknowledgement before responding, so that a controller failover does not pause re-replication
        // again.
        try store.commit { state, _ in state.acknowledged = next.acknowledgedNodes }
        alarm = next
        let alarmDuration = max(0, view.now - alarmedAt)
        store.events.log(
            .alarmCleared, .warning,
            "An operator acknowledged the alarm. Re-replication resumes for the partitions that still have "
                + "a quorum",
            code: .massFailure, ClusterEvent.Metrics(durationMs: alarmDuration))
        return names
    }

    /// Stores the acknowledged failures, so that a restart does not raise their alarm again.
    private func saveAcknowledged() {
        guard store.state.acknowledged != alarm.acknowledgedNodes else { return }
        store.updateAndSaveLater { $0.acknowledged = alarm.acknowledgedNodes }
    }

    func checkInvariants() -> [String] {
        store.state.acknowledged == alarm.acknowledgedNodes
            ? [] : ["the acknowledged failures differ from the stored ones"]
    }
}
