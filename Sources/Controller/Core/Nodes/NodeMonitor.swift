import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols
import Logging

struct PeerLink: Hashable {
    var from: NodeID
    var to: NodeID
}

/// Tracks the members' heartbeats, and detects failed nodes and links.
final class NodeMonitor {
    /// A member's last report that its event loop is blocked, and the time at which the report arrived.
    typealias Blockage = (condition: HealthFinding, at: Int)

    private(set) var detector: FailureDetector
    private(set) var lastHeartbeats: [NodeID: Heartbeat] = [:]
    /// The members that the failure detector considers down because their heartbeats have stopped. See
    /// `HeartbeatReply.silent`.
    private(set) var silentNodes: [NodeID] = []
    private(set) var clockMonitor = ClockMonitor()
    private(set) var traffic: ClusterTraffic
    private var historyReplication = HistoryReplication()
    private var blockages: [NodeID: Blockage] = [:]
    private var oldReleaseSeenAt: [NodeID: Int] = [:]
    private var linksMissingSince: [PeerLink: Int] = [:]
    var standbyContext: StandbyContext?
    private var alerts = NodeAlerts()

    private let settings: ControllerSettings
    private(set) var backendChanges = BackendChanges()
    private let store: StateStore
    private let clock: ControllerClock
    private let startedAt: Int

    init(settings: ControllerSettings, store: StateStore, clock: ControllerClock) {
        self.settings = settings
        self.store = store
        self.clock = clock
        startedAt = clock.monotonic()
        traffic = ClusterTraffic(clock: clock)
        detector = FailureDetector(
            limits: FailureDetector.Limits(
                failAfter: settings.failAfterMilliseconds, replaceAfter: settings.replaceAfterMilliseconds))
        reset(now: startedAt)
    }

    var view: ClusterView {
        ClusterView(
            settings: settings, now: clock.monotonic(), startedAt: startedAt, state: store.state,
            clusterMap: store.clusterMap, detector: detector, heartbeats: lastHeartbeats,
            oldReleaseSeenAt: oldReleaseSeenAt, blockedEventLoops: blockages,
            linksMissingSince: linksMissingSince, standbyContext: standbyContext)
    }

    var invitations: Invitations { Invitations(store: store, view: view, wallMilliseconds: clock.wall()) }

    /// Discards all observations, and restarts failure detection as if every current member had just sent a heartbeat.
    func reset(now: Int) {
        for node in lastHeartbeats.keys { forget(node) }
        (blockages, linksMissingSince) = ([:], [:])
        detector = FailureDetector(limits: detector.limits)
        for record in store.state.members { detector.watch(record.id, now: now) }
    }

    /// Records a member's heartbeat.
    /// - Parameter hasJustStarted: whether the node's traffic counters were zero a moment ago.
    func recordHeartbeat(_ heartbeat: Heartbeat, hasJustStarted: Bool, now: Int) {
        // Store the heartbeat before logging a change, because the event's message may quote the heartbeat's health
        // reasons.
        let previous: Heartbeat? = lastHeartbeats.updateValue(heartbeat, forKey: heartbeat.node)
        if heartbeat.settings == nil, previous?.settingsChecksum == heartbeat.settingsChecksum {
            lastHeartbeats[heartbeat.node]?.settings = previous?.settings
        }
        blockages[heartbeat.node] = nil
        oldReleaseSeenAt[heartbeat.node] = nil
        traffic.record(heartbeat, hasJustStarted: hasJustStarted)
        clockMonitor.recordClockOffset(heartbeat, clock: clock)
        alerts.logQuarantines(heartbeat, now: now, events: store.events)
        alerts.updateDegradationAlarm(heartbeat, view, events: store.events)
        backendChanges.recordHeartbeat(heartbeat, view, events: store.events)
        if let change = detector.recordHeartbeat(heartbeat.node, healthy: heartbeat.health.ok, now: now) {
            logChange(change)
        }
    }

    /// Records a heartbeat that a node's watchdog sent to report a blocked event loop. The heartbeat's other fields are
    /// stale, and the heartbeat is no evidence of liveness: the node is still considered failed after `fail_after_ms`.
    /// - Returns: whether the heartbeat was such a report.
    func recordIfBlockageReport(_ heartbeat: Heartbeat, now: Int) -> Bool {
        guard let condition = heartbeat.conditions?.first(where: { $0.code == .eventLoopBlocked }) else { return false }
        guard let node = store.state.members.first(where: { $0.id == heartbeat.node }),
            heartbeat.cluster == store.state.cluster,
            node.incarnation == heartbeat.incarnation
        else { return true }
        if blockages.updateValue((condition, now), forKey: node.id) == nil {
            store.events.raise(HealthFinding(condition.code, "\(node.name): \(condition.message)", node: node.name))
        }
        return true
    }

    /// Records that a member runs a release before 0.6.0. Its heartbeat is not used otherwise.
    func recordOldRelease(_ heartbeat: Heartbeat, now: Int) {
        guard heartbeat.cluster == store.state.cluster, let node = store.state.node(named: heartbeat.name),
            node.id == heartbeat.node, !node.isRemoved
        else { return }
        oldReleaseSeenAt[node.id] = now
    }

    func exchangeHistory(with heartbeat: Heartbeat) -> [TrafficSample]? {
        guard heartbeat.history != nil else { return nil }
        let view: ClusterView = view
        return historyReplication.exchange(with: heartbeat, &traffic, view)
    }

    func requestCompaction(of name: String) throws(ControllerError) -> Bool {
        try backendChanges.requestCompaction(of: name, view, wall: clock.wall())
    }

    func setKnownRunningNodes(_ nodes: Set<NodeID>) { detector.knownRunningNodes = nodes }

    func detectFailures(now: Int) {
        for change in detector.step(now: now) { logChange(change) }
        silentNodes = store.state.members.map(\.id).filter {
            detector.status(of: $0).map { $0.condition != .up && !$0.isFailing } ?? false
        }
    }

    func checkLinksAndClocks(now: Int) {
        var missing: [PeerLink: Int] = [:]
        for node in store.state.members where detector.isLive(node.id) {
            for other in lastHeartbeats[node.id]?.unreachable ?? [] where detector.isLive(other) {
                let link = PeerLink(from: node.id, to: other)
                missing[link] = linksMissingSince[link] ?? now
            }
        }
        linksMissingSince = missing
        clockMonitor.logSkewChanges(view, events: store.events)
    }

    func expectStop(of node: NodeID) { detector.expectStop(of: node, now: view.now) }

    /// Drops the data about a node that is no longer a member.
    func forget(_ node: NodeID) {
        detector.forget(node)
        lastHeartbeats[node] = nil
        traffic.forget(node)
        clockMonitor.forget(node)
        alerts.forget(node)
        backendChanges.forget(node)
        blockages[node] = nil
        oldReleaseSeenAt[node] = nil
    }

    private func logChange(_ change: FailureDetector.Change) {
        switch change {
        case .failed(let node, let silentFor, let isFailing):
            let name = view.name(of: node)
            let findings: [HealthFinding] = isFailing ? lastHeartbeats[node]?.findings ?? [] : []
            let reasons: String = findings.map(\.message).joined(separator: "; ")
            store.events.log(
                .failureDetected, .warning,
                (isFailing
                    ? "\(name) cannot persist writes\(reasons.isEmpty ? "" : ": " + reasons)"
                    : "\(name) has sent no heartbeat for \(Wording.duration(silentFor))")
                    + "; it holds \(Wording.partitions(view.replicaCount(node)))",
                node: name, code: isFailing ? findings.first?.code : .heartbeatMissing,
                ClusterEvent.Metrics(partitions: view.replicaCount(node), durationMs: silentFor))
        case .returned(let node, let downFor):
            let name = view.name(of: node)
            store.events.log(
                .nodeReturned, .info,
                "\(name) is back after \(Wording.duration(downFor)) and holds "
                    + "\(Wording.partitions(view.replicaCount(node)))",
                node: name, ClusterEvent.Metrics(partitions: view.replicaCount(node), durationMs: downFor))
        case .needsReplacement(let node):
            store.events.logger.debug("re-replication due", metadata: ["kv.node": "\(view.name(of: node))"])
        }
    }

    func checkInvariants() -> [String] {
        let members = store.state.members.map(\.id)
        return members.filter { detector.status(of: $0) == nil }.map { "node \($0) is not monitored" }
            + lastHeartbeats.keys.filter { !members.contains($0) }.sorted().map {
                "node \($0) has a report but is not a member"
            }
    }
}
