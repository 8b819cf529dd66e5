import KVDocuments
import KVProtocols

/// Logs rate-limited events about degraded nodes and quarantined replicas.
struct NodeAlerts {
    /// For each member with a degradation alarm, the time at which the member last reported being degraded.
    private var lastDegradedAt: [NodeID: Int] = [:]
    private var quarantineTallies: [NodeID: QuarantineTally] = [:]

    mutating func logQuarantines(_ heartbeat: Heartbeat, now: Int, events: EventRecorder) {
        guard let total = heartbeat.corruption?.quarantines,
            let count = quarantineTallies[heartbeat.node, default: QuarantineTally()]
                .takeUnlogged(total: total, boot: heartbeat.boot, now: now)
        else { return }
        events.raise(
            HealthFinding(
                .replicaQuarantined,
                "\(heartbeat.name) quarantined \(count) corrupt \(count == 1 ? "replica" : "replicas") "
                    + "(\(total) since it started): check its disk", node: heartbeat.name),
            ClusterEvent.Metrics(partitions: Int(clamping: count)))
    }

    /// Raises and clears the alarm for a degraded node. A nearly full disk alternates between full and not full, so the
    /// alarm is cleared only after the node has not been degraded for a while.
    mutating func updateDegradationAlarm(_ heartbeat: Heartbeat, _ view: ClusterView, events: EventRecorder) {
        let (node, name) = (heartbeat.node, heartbeat.name)
        if view.isDegraded(node) {
            if lastDegradedAt.updateValue(view.now, forKey: node) == nil {
                let findings: [HealthFinding] = view.findings(of: node)
                let causes: String = findings.map(\.message).joined(separator: "; ")
                events.raise(
                    HealthFinding(
                        (view.conditions(of: node) + findings).first?.code ?? .nodeDegraded,
                        "\(name) is degraded: \(causes). It keeps its replicas but receives no new ones", node: name),
                    ClusterEvent.Metrics(partitions: view.replicaCount(node)))
            }
        } else if let last = lastDegradedAt[node],
            !heartbeat.health.ok || view.now - last >= view.settings.failAfterMilliseconds
        {
            lastDegradedAt[node] = nil
            // If the node has failed instead, a separate event reports that.
            if heartbeat.health.ok { events.log(.alarmCleared, .info, "\(name) is no longer degraded", node: name) }
        }
    }

    mutating func forget(_ node: NodeID) {
        quarantineTallies[node] = nil
        lastDegradedAt[node] = nil
    }
}
