import KVNode
import KVProtocols

/// Adds a corrupt backend to the node's heartbeats. The controller then shows it, and does not count this node as a
/// complete replica when another node asks whether it may give up its own data.
struct CorruptionReportingLink: ControllerLink {
    let link: any ControllerLink
    let backend: MonitoredBackend

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        var heartbeat = heartbeat
        if let report = heartbeat.corruption { backend.note(report) }
        if let finding = backend.finding {
            let reported = heartbeat.health.reasons.first { $0.hasSuffix(finding) }
            let message = reported ?? "the backend is corrupt: \(finding)"
            if reported == nil { heartbeat.health.reasons.append(message) }
            heartbeat.conditions = (heartbeat.conditions ?? []) + [NodeCondition(.backendCorrupt, message)]
        }
        return try await link.heartbeat(heartbeat)
    }
}
