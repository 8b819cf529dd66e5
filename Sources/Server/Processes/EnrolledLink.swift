import KVNode
import KVProtocols
import KVSecurity
import Logging

/// Adds a joined node's ticket to its heartbeats, and synchronizes the cluster's tokens through them.
struct EnrolledLink: ControllerLink {
    let link: any ControllerLink
    let ticket: JoinTicket?
    let access: AccessControl?
    /// `nil` if the configuration lists other nodes.
    let peers: PeersMarker?
    let logger: Logger

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        var heartbeat = heartbeat
        (heartbeat.ticket, heartbeat.tokens) = (ticket, access?.report)
        // A joined node's cluster settings are a copy, not an operator's choice to compare with the controller's.
        if ticket != nil { (heartbeat.policy, heartbeat.clusterName) = (nil, nil) }
        let reply = try await link.heartbeat(heartbeat)
        access?.receive(reply.tokens)
        do {
            if let map = reply.map, map.nodes.count > 1 { try peers?.set() }
        } catch {
            logger.warning("failed to record that the node has peers", metadata: ["error": "\(error)"])
        }
        return reply
    }
}
