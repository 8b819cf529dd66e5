import KVProtocols

@testable import KVController

/// Makes today's code act as a release of an older cluster level.
///
/// Such a node reports that level, does not migrate its data directory, and has no link to a node of this release. Such
/// a controller works at the newest level, but every map that it publishes or stores is translated to the older one.
/// The nodes' messages and records keep today's formats; the recordings in `Tests/Releases` cover the real ones.
struct OldRelease {
    let level: Int

    func downgraded(_ map: ClusterMap) -> ClusterMap {
        var map = map
        map.level = level
        for index in map.partitions.indices where level == ClusterLevel.oldestStored {
            (map.partitions[index].quorum, map.partitions[index].previousQuorum) = (nil, nil)
        }
        return map
    }

    /// Passes a heartbeat to a controller of this release.
    func exchange(_ heartbeat: Heartbeat, with controller: (Heartbeat) -> HeartbeatReply?) -> HeartbeatReply? {
        var heartbeat = heartbeat
        (heartbeat.level, heartbeat.mapChecksum) = (ClusterLevel.newest, nil)
        guard var reply = controller(heartbeat) else { return nil }
        reply.map = reply.map.map(downgraded)
        return reply
    }

    /// Sets the level in an embedded controller's stored map. Those maps always have quorum sizes.
    static func head(_ value: [UInt8], atLevel level: Int) -> [UInt8] {
        guard value != SystemRequest.emptyValue else { return value }
        var head: SystemPersistence.Head = try! StateCoding.decode(value)
        head.map.level = level
        return try! StateCoding.encode(head)
    }
}
