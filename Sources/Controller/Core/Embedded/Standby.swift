import KVProtocols
import Logging

/// Describes the cluster while no controller is active, from the saved map and the heartbeats of nodes that are
/// searching for one.
struct Standby {
    /// Shorter periods without a controller are ordinary elections.
    private static let delayMilliseconds = 1_000
    /// Its events are not part of the cluster's history.
    static let logger = Logger(label: "kv.standby") { _ in SwiftLogNoOpLogHandler() }

    private var core: ControllerCore?
    private var leaderlessSince: Int?

    mutating func core(for map: ClusterMap?, make: (ClusterMap) -> ControllerCore?) -> ControllerCore? {
        guard let map, map.system != nil else { return nil }
        if core?.clusterMap?.epoch != map.epoch { core = make(map) }
        return core
    }

    mutating func tick(_ status: SystemStatus, now: Int, make: (ClusterMap) -> ControllerCore?) {
        guard status.leader == nil else { return self = Standby() }
        let since = leaderlessSince ?? now
        leaderlessSince = since
        if now - since >= Self.delayMilliseconds { core(for: status.map, make: make)?.tick(nowMilliseconds: now) }
    }

    /// Responses and errors are both verdicts, which only an active controller may send.
    func hear(_ heartbeat: Heartbeat) { _ = try? core?.heartbeat(heartbeat) }
}
