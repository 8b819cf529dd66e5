import KVDocuments
import KVPlacement
import KVProtocols

/// Detects clock skew, which matters because the leader's clock decides when a key expires.
struct ClockMonitor {
    /// The clock skew above which an alarm is raised. It is far above the transit time of a heartbeat.
    private static let maximumSkewMilliseconds = 2_000

    private var clocks = ClockOffsets()
    private var isSkewAlarmRaised = false

    /// Records how far a node's clock is ahead of the controller's. O(1).
    mutating func noteClock(_ heartbeat: Heartbeat, clock: ControllerClock) {
        guard let wall = heartbeat.wallMilliseconds else { return }
        clocks.note(
            heartbeat.node, ahead: Int(clamping: Int64(clamping: wall) - Int64(clamping: clock.wall())),
            now: clock.monotonic())
    }

    mutating func forget(_ node: NodeID) { clocks.forget(node) }

    /// One sentence for each live node whose clock differs significantly from most other clocks. The controller's clock
    /// is compared too.
    func clockReasons(_ view: ClusterView) -> [String] {
        clockDeviations(Self.maximumSkewMilliseconds, view).map { sentence($0, view) }
    }

    /// Logs an event when any clock becomes skewed, and another when all clocks are synchronized again. Hysteresis
    /// prevents an event each time a clock crosses the limit.
    mutating func logSkewChanges(_ view: ClusterView, events: EventRecorder) {
        let isWrong = !clockDeviations(
            isSkewAlarmRaised ? Self.maximumSkewMilliseconds / 2 : Self.maximumSkewMilliseconds, view
        )
        .isEmpty
        guard isWrong != isSkewAlarmRaised else { return }
        isSkewAlarmRaised = isWrong
        if isWrong {
            events.log(.alarmRaised, .warning, clockReasons(view).joined(separator: ". "), code: .clockSkew)
        } else {
            events.log(
                .alarmCleared, .info, "The clocks of the controller and all nodes are synchronized again",
                code: .clockSkew)
        }
    }

    private func clockDeviations(_ toleranceMilliseconds: Int, _ view: ClusterView) -> [ClockOffsets.Deviation] {
        clocks.deviations(
            of: view.state.members.map(\.id).filter(view.detector.isLive), toleranceMilliseconds: toleranceMilliseconds)
    }

    private func sentence(_ deviation: ClockOffsets.Deviation, _ view: ClusterView) -> String {
        let name = deviation.node.map(view.name) ?? "the controller"
        let apart = "\((abs(deviation.milliseconds) + 500) / 1_000) s"
        let isAhead = deviation.milliseconds > 0
        let remedy = "Synchronize it with a time service such as chrony"
        guard deviation.isCertain else {
            return
                "The clock of \(name) is \(apart) \(isAhead ? "ahead of" : "behind") the controller's, so one "
                + "of them is wrong. Keys with a TTL may expire too early or too late. \(remedy)"
        }
        guard deviation.node != nil else {
            return
                "The clock of the controller is \(apart) \(isAhead ? "ahead" : "behind"), so event timestamps "
                + "are wrong. \(remedy)"
        }
        return
            "The clock of \(name) is \(apart) \(isAhead ? "ahead" : "behind"), so keys with a TTL expire "
            + "too \(isAhead ? "early" : "late") in the partitions that it leads. \(remedy)"
    }
}
