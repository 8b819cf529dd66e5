import KVDocuments
import KVPlacement
import KVProtocols

/// Checks the clocks: the clock of the node that leads a key decides when its value expires.
extension Controller {
    /// The clock difference from which on people are notified. It is far above the transit time of a heartbeat.
    private static let toleratedMilliseconds = 2_000

    /// Records how far a node's clock is ahead of this process's. O(1).
    func noteClock(_ heartbeat: Heartbeat) {
        guard let wall = heartbeat.wallMilliseconds else { return }
        clocks.note(
            heartbeat.node, ahead: Int(clamping: Int64(clamping: wall) - Int64(clamping: clock.wall())),
            now: clock.monotonic())
    }

    /// One sentence for each live node whose clock differs much from most others, including this process's.
    func clockReasons() -> [String] { clockDeviations(Self.toleratedMilliseconds).map(sentence) }

    /// Writes an event when a first clock is wrong, and when all are right again, but not each time a clock crosses the
    /// limit.
    func tellOfClocks() {
        let isWrong = !clockDeviations(hasToldOfClocks ? Self.toleratedMilliseconds / 2 : Self.toleratedMilliseconds)
            .isEmpty
        guard isWrong != hasToldOfClocks else { return }
        hasToldOfClocks = isWrong
        if isWrong {
            log(.alarmRaised, .warning, clockReasons().joined(separator: ". "))
        } else {
            log(.alarmCleared, .info, "The clocks of the controller and all nodes are synchronized again")
        }
    }

    private func clockDeviations(_ tolerated: Int) -> [ClockOffsets.Deviation] {
        clocks.deviations(of: state.members.map(\.id).filter(detector.isLive), tolerated: tolerated)
    }

    private func sentence(_ deviation: ClockOffsets.Deviation) -> String {
        let name = deviation.node.map(name) ?? "the controller"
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
