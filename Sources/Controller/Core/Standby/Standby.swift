import KVProtocols
import Logging

/// Reports the cluster's status while no controller is available, using the saved map and the heartbeats of the nodes
/// that are searching for a controller. It computes the status with a read-only `ControllerCore`, makes no decisions,
/// stores nothing and needs no timer. Times are in milliseconds.
struct Standby {
    /// How long the controller must be missing before a heartbeat makes the standby create its `ControllerCore`. A
    /// shorter absence is an ordinary election.
    private static let startDelay: Int = 1_000
    /// An upper bound on the interval at which a node without a controller searches for one.
    private static let maximumSearchInterval: Int = 5_000
    /// The interval of the ticks with which the core catches up with the clock. It is short enough that the failure
    /// detector does not conclude that its own process was paused.
    private static let tickInterval: Int = 500
    /// Discards all output, because a standby's events are not part of the cluster's history.
    private static let noOpLogger = Logger(label: "kv.standby") { _ in SwiftLogNoOpLogHandler() }

    /// One period without a controller.
    private struct ControllerOutage {
        let startedAt: Int
        /// When this process last had evidence that there is still no controller.
        var confirmedAt: Int
        var lastTickAt: Int
        var lastHeartbeatAt: [NodeID: Int] = [:]
        var core: ControllerCore?
    }

    private let hostNodeName: String?
    private var settings: ControllerSettings
    private let clock: ControllerClock
    private var outage: ControllerOutage?

    /// - Parameter hostNodeName: the name of the node that runs this standby; `nil` in a separate controller.
    init(hostNodeName: String?, settings: ControllerSettings, clock: ControllerClock) {
        self.hostNodeName = hostNodeName
        self.settings = settings
        self.settings.mode = .standby
        self.clock = clock
    }

    /// Records a heartbeat that no controller in this process will handle.
    mutating func recordHeartbeat(_ heartbeat: Heartbeat, _ status: SystemStatus) throws(StorageError) {
        guard let map = status.map, heartbeat.cluster == map.cluster, heartbeat.isCopy != true,
            map.node(heartbeat.node)?.name == heartbeat.name, !isDropped(by: heartbeat, in: map)
        else { return }
        let now: Int = clock.monotonic()
        var current: ControllerOutage = currentOutage(now: now)
        current.lastHeartbeatAt[heartbeat.node] = now
        if hostNodeName == nil || heartbeat.name == hostNodeName { current.confirmedAt = now }
        outage = current
        guard current.core != nil || now - current.startedAt >= Self.startDelay, let core = try core(for: status)
        else { return }
        // Discard the reply or the error. Either would be a decision about the node, which only an active controller
        // may send.
        _ = try? core.heartbeat(heartbeat)
    }

    /// Returns a read-only core, advanced to the current time.
    /// - Returns: `nil` if there is no map, or if this process cannot run the cluster's controller: it is a node and
    ///   the controller is separate, or it is a separate controller and the controller is now embedded.
    mutating func core(for status: SystemStatus) throws(StorageError) -> ControllerCore? {
        guard let map = status.map, (map.system != nil) == (hostNodeName != nil) else { return nil }
        let now: Int = clock.monotonic()
        var current: ControllerOutage = currentOutage(now: now)
        defer { outage = current }
        if current.core?.clusterMap?.epoch != map.epoch {
            // The random generator is used only for IDs that never leave this core.
            current.core = try ControllerCore(
                settings: settings, persistence: VolatileState(map, record: .absent), logger: Self.noOpLogger,
                clock: clock,
                random: SystemRandomNumberGenerator())
            current.lastTickAt = now
        }
        current.core?.setStandbyContext(standbyContext(current, status, map, now: now))
        while now - current.lastTickAt >= 100 {
            current.lastTickAt = min(now, current.lastTickAt + Self.tickInterval)
            current.core?.tick(nowMilliseconds: current.lastTickAt)
        }
        return current.core
    }

    /// Whether the heartbeat's sender reports that a recovery has dropped the node that runs this standby.
    private func isDropped(by heartbeat: Heartbeat, in map: ClusterMap) -> Bool {
        heartbeat.dropped?.contains { hostNodeName != nil && map.node($0)?.name == hostNodeName } == true
    }

    private func currentOutage(now: Int) -> ControllerOutage {
        if let outage, now - outage.confirmedAt < Self.maximumSearchInterval + settings.heartbeatMilliseconds {
            return outage
        }
        return ControllerOutage(startedAt: now, confirmedAt: now, lastTickAt: now)
    }

    private func standbyContext(_ outage: ControllerOutage, _ status: SystemStatus, _ map: ClusterMap, now: Int)
        -> StandbyContext
    {
        // The maximum time between two heartbeats from a node that is searching for a controller. A search takes up to
        // 2 s. Of the nodes that do not replicate the controller's state, each search tries only eight, so it may take
        // several searches to reach this node.
        let maximumHeartbeatGap: Int = (2_000 + 2 * settings.heartbeatMilliseconds) * (1 + map.nodes.count / 8)
        let hostID: NodeID? = hostNodeName.flatMap { map.node(named: $0)?.id }
        let runningNodes: Set<NodeID> = Set(
            map.nodes.map(\.id).filter { $0 == hostID || status.connectedPeers.contains($0) })
        return StandbyContext(
            hostNodeName: hostNodeName, electedController: status.leader, runningNodes: runningNodes,
            nodesWithoutHeartbeat: runningNodes.filter { node in
                outage.lastHeartbeatAt[node].map { now - $0 > maximumHeartbeatGap } ?? true
            })
    }
}

/// The information that a `Standby`'s process has in addition to heartbeats.
struct StandbyContext {
    /// The name of the node that runs the standby; `nil` in a separate controller.
    let hostNodeName: String?
    /// The node that is elected as the controller but does not respond, if any.
    let electedController: NodeID?
    /// The node that runs the standby, and the peers to which that node has a link.
    let runningNodes: Set<NodeID>
    /// The running nodes whose heartbeats do not arrive here, probably because they have found a controller.
    let nodesWithoutHeartbeat: Set<NodeID>
}
