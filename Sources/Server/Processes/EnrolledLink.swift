import KVNode
import KVProtocols
import KVSecurity
import Logging

/// Adds a joined node's ticket to its heartbeats, and exchanges the cluster's tokens and audit records through them.
struct EnrolledLink: ControllerLink {
    let link: any ControllerLink
    let ticket: JoinTicket?
    let access: AccessControl?
    let peers: KnownPeers
    let clusterID: SavedClusterID
    /// The node names and the controller's settings in the configuration file.
    let configured: (nodes: Set<String>, settings: String)
    let logger: Logger
    var audit = AuditTrail()

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        do {
            if heartbeat.mapEpoch > 0 { try clusterID.note(heartbeat.cluster) }
        } catch {
            logger.warning("failed to save the cluster ID", metadata: ["error": "\(error)"])
        }
        var heartbeat = heartbeat
        (heartbeat.ticket, heartbeat.tokens, heartbeat.audit) = (ticket, access?.report, audit.batch)
        // A joined node's cluster settings are a copy, not an operator's choice to compare with the controller's.
        if ticket != nil {
            (heartbeat.policy, heartbeat.clusterName, heartbeat.settingsChecksum) = (nil, nil, nil)
        } else if heartbeat.traffic != nil, heartbeat.controlAddress != nil {
            heartbeat.settings = configured.settings
        }
        let reply: HeartbeatReply
        do { reply = try await link.heartbeat(heartbeat) } catch {
            access?.noteFailedReport()
            throw error
        }
        access?.receive(reply.tokens)
        // During a recovery, the controller may not have the other nodes' revocations yet.
        if reply.verdict == .welcome, reply.isRelay != true, reply.fence == nil { access?.endSuspensions() }
        if reply.audited == true, let batch = heartbeat.audit { audit.confirm(batch) }
        do {
            if let map = reply.map { try peers.note(map, configured: configured.nodes) }
        } catch {
            logger.warning("failed to save the peers' addresses", metadata: ["error": "\(error)"])
        }
        return reply
    }
}
