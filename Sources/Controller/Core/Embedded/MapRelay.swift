import KVProtocols

/// Builds the heartbeat replies of a process that is not the active controller. Electing a controller needs peer links,
/// and links need a map, so published maps must be able to spread without a controller.
enum MapRelay {
    private static let retryMilliseconds = 50

    /// A reply that carries the map; `nil` unless the sender is listed in the map, has an older map, and supports
    /// the level of this one.
    static func reply(to heartbeat: Heartbeat, with map: ClusterMap?) -> HeartbeatReply? {
        guard let map, map.system != nil, map.cluster == heartbeat.cluster, map.epoch > heartbeat.mapEpoch,
            map.epoch >= heartbeat.pendingFence ?? 0, let node = map.node(heartbeat.node), node.name == heartbeat.name,
            heartbeat.level ?? 0 >= map.level
        else { return nil }
        // If the sender's data directory was restored from a copy, a recovery has assigned it a new incarnation
        // (directory ID), so the incarnations in the map and in the heartbeat differ. The restored directory is then
        // recognized by the recovery's fence epoch, which the original directory lacks.
        let isSameDirectory = node.incarnation == heartbeat.incarnation && node.boot <= heartbeat.boot
        guard isSameDirectory || heartbeat.pendingFence == map.epoch else { return nil }
        var reply = noOpReply(heartbeat)
        reply.map = map
        return reply
    }

    /// A reply that changes nothing, but makes the node keep sending its heartbeats to this process.
    static func noOpReply(_ heartbeat: Heartbeat) -> HeartbeatReply {
        var reply = HeartbeatReply(
            verdict: .welcome, cluster: heartbeat.cluster, node: heartbeat.node, nextMilliseconds: retryMilliseconds)
        reply.isRelay = true
        return reply
    }
}
