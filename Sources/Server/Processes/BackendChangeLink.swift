import KVNode
import KVProtocols
import KVStorage

/// Adds backend changes to the node's heartbeats, and passes on the controller's requests for compaction.
struct BackendChangeLink: ControllerLink {
    let link: any ControllerLink
    let changer: BackendChanger

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        var heartbeat = heartbeat
        heartbeat.backendChange = changer.change
        if changer.backend.gainsFromMigration { heartbeat.gainsFromMigration = true }
        let reply = try await link.heartbeat(heartbeat)
        if let id = reply.compaction { changer.compact(id: id) }
        return reply
    }
}
