import KVDocuments
import KVPlacement
import KVProtocols

/// Detects clock skew, so that it is corrected before a second wrong clock changes the time for expiry.
struct ClockMonitor {
    /// The clock skew above which an alarm is raised. It is far above the transit time of a heartbeat.
    private static let maximumSkewMilliseconds = 2_000

    private var offsets = ClockOffsets()
    private var isSkewAlarmRaised = false

    /// Records how far a node's clock is ahead of the controller's. O(1).
    mutating func recordClockOffset(_ heartbeat: Heartbeat, clock: ControllerClock) {
        guard let wall = heartbeat.wallMilliseconds else { return }
        offsets.record(
            heartbeat.node, offset: Int(clamping: Int64(clamping: wall) - Int64(clamping: clock.wall())),
            now: clock.monotonic())
    }

    mutating func forget(_ node: NodeID) { offsets.forget(node) }

    /// One sentence for each live node whose clock differs significantly from most other clocks. The controller's clock
    /// is compared too.
    func skewReasons(_ view: ClusterView) -> [String] {
        clockDeviations(Self.maximumSkewMilliseconds, view).map { skewMessage($0, view) }
    }

    /// Logs an event when any clock becomes skewed, and another when all clocks are synchronized again. Hysteresis
    /// prevents an event each time a clock crosses the limit.
    mutating func logSkewChanges(_ view: ClusterView, events: EventRecorder) {
        let isSkewed = !clockDeviations(
            isSkewAlarmRaised ? Self.maximumSkewMilliseconds / 2 : Self.maximumSkewMilliseconds, view
        )
        .isEmpty
        guard isSkewed != isSkewAlarmRaised else { return }
        isSkewAlarmRaised = isSkewed
        if isSkewed {
            events.raise(HealthFinding(.clockSkew, skewReasons(view).joined(separator: ". ")))
        } else {
            events.log(
                .alarmCleared, .info, "The clocks of the controller and all live nodes are synchronized",
                code: .clockSkew)
        }
    }

    private func clockDeviations(_ toleranceMilliseconds: Int, _ view: ClusterView) -> [ClockOffsets.Deviation] {
        offsets.deviations(
            of: view.state.members.map(\.id).filter(view.detector.isLive),
            isControllerEmbedded: view.clusterMap?.system != nil, toleranceMilliseconds: toleranceMilliseconds)
    }

    private func skewMessage(_ deviation: ClockOffsets.Deviation, _ view: ClusterView) -> String {
        let name = deviation.node.map(view.name) ?? "the controller"
        let skewText = "\((abs(deviation.milliseconds) + 500) / 1_000) s"
        let isAhead = deviation.milliseconds > 0
        let remedy = "Synchronize it with a time service such as chrony"
        guard deviation.hasMajority else {
            return
                "The clock of \(name) is \(skewText) \(isAhead ? "ahead of" : "behind") the controller's, so one "
                + "of them is wrong. Keys with a TTL may expire too early or too late. \(remedy)"
        }
        guard deviation.node != nil else {
            return
                "The clock of the controller is \(skewText) \(isAhead ? "ahead" : "behind"), so event timestamps "
                + "are wrong. \(remedy)"
        }
        if let map = view.clusterMap, map.level >= ClusterLevel.cuts, map.nodes.count >= 3 {
            return
                "The clock of \(name) is \(skewText) \(isAhead ? "ahead" : "behind"), so keys with a TTL depend on the "
                + "other nodes' clocks. \(remedy)"
        }
        return
            "The clock of \(name) is \(skewText) \(isAhead ? "ahead" : "behind"), so keys with a TTL expire "
            + "too \(isAhead ? "early" : "late") in the partitions that it leads. \(remedy)"
    }
}
