import KVNode
import KVProtocols

/// Adds a corrupt backend to the node's heartbeats. The controller then shows it, and does not count this node as a
/// complete replica when another node asks whether it may give up its own data.
struct CorruptionReportingLink: ControllerLink {
    let link: any ControllerLink
    let backend: MonitoredBackend

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        var heartbeat = heartbeat
        if let finding = backend.finding, !heartbeat.health.reasons.contains(where: { $0.hasSuffix(finding) }) {
            heartbeat.health.reasons.append("the backend is corrupt: \(finding)")
        }
        return try await link.heartbeat(heartbeat)
    }
}
