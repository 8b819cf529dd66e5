import FoundationEssentials
import KVController
import KVNode
import KVProtocols
import KVSecurity
import KVStorage

/// A component of a node, outside the replication core, that adds fields to the node's heartbeats to the controller.
/// `NodeAssembly` lists all contributors.
protocol HeartbeatContributor: Sendable {
    /// Adds this contributor's fields to an outgoing heartbeat.
    func fill(_ heartbeat: inout Heartbeat)
    /// Called with the result of each heartbeat.
    /// - Parameter reply: `nil` if the heartbeat failed.
    func observe(_ reply: HeartbeatReply?, to heartbeat: Heartbeat)
}

extension HeartbeatContributor {
    func observe(_ reply: HeartbeatReply?, to heartbeat: Heartbeat) {}
}

/// Adds the contributors' fields to each of the replication core's heartbeats, sends it, and passes the reply to the
/// contributors.
struct ContributingLink: ControllerLink {
    let link: any ControllerLink
    let contributors: [any HeartbeatContributor]

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        var heartbeat = heartbeat
        for contributor in contributors { contributor.fill(&heartbeat) }
        var reply: HeartbeatReply?
        defer { for contributor in contributors { contributor.observe(reply, to: heartbeat) } }
        let received = try await link.heartbeat(heartbeat)
        reply = received
        return received
    }
}

/// Reports a corrupt backend. The controller then shows the problem, and does not count this node as a complete replica
/// when it decides whether another node may discard its data.
extension MonitoredBackend: HeartbeatContributor {
    func fill(_ heartbeat: inout Heartbeat) {
        if let report = heartbeat.corruption { recordQuarantines(report) }
        guard let corruptionReason else { return }
        let finding = HealthFinding(.backendCorrupt, "the backend is corrupt: \(corruptionReason)")
        heartbeat.health.add(finding)
        heartbeat.conditions = (heartbeat.conditions ?? []) + [finding]
    }
}

extension HistoryCopy: HeartbeatContributor {}

extension RequestSizeLimits: HeartbeatContributor {
    func fill(_ heartbeat: inout Heartbeat) { heartbeat.limits = self }
}

/// Reports the backend's conversions and compactions, and forwards the controller's compaction requests to `changer`.
struct BackendChangeReporter: HeartbeatContributor {
    let changer: BackendChanger

    func fill(_ heartbeat: inout Heartbeat) {
        heartbeat.backendChange = changer.change
        if changer.backend.gainsFromMigration { heartbeat.gainsFromMigration = true }
    }

    func observe(_ reply: HeartbeatReply?, to heartbeat: Heartbeat) {
        if let id = reply?.compaction { changer.compact(id: id) }
    }
}

/// Reports when the certificates expire, and any failure to reload the tokens.
struct CredentialReporter: HeartbeatContributor {
    let certificates: ClusterCertificates?
    let access: AccessControl?

    func fill(_ heartbeat: inout Heartbeat) {
        heartbeat.certificateEnd = certificates.map { UInt64(max(0, $0.expiresAt.timeIntervalSince1970)) }
        heartbeat.caExpiry = certificates.map { UInt64(max(0, $0.caExpiresAt.timeIntervalSince1970)) }
        if let error = access?.reloadError {
            heartbeat.health.add(
                HealthFinding(.tokensStale, "cannot reload its tokens, so revoked tokens stay valid: \(error)"))
        }
    }
}
