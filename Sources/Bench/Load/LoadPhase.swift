/// One phase of a load test (loading, warm-up or measurement), with the schedule of one worker.
struct LoadPhase: Sendable {
    enum Kind: Sendable {
        /// Puts every record once, then ends.
        case loading
        /// Runs the plan's mix until the phase ends.
        case mix
    }

    var kind: Kind
    /// The start time on the machine's monotonic clock, in nanoseconds.
    var startsAt: UInt64
    /// The time at which sending stops; `.max` for loading.
    var endsAt: UInt64
    /// Whether the content of each response is checked, not only its status.
    var checksContent: Bool
    /// The interval between a worker's operations, in nanoseconds. `nil` for a closed loop, in which each connection
    /// sends its next request when it receives a response.
    var interval: Double?
    /// The delay of this worker's first operation after `startsAt`, in nanoseconds.
    var offset = 0.0

    /// Returns the time at which the worker's operation with this zero-based number is scheduled to be sent.
    func scheduledTime(_ number: Int) -> UInt64 {
        startsAt + UInt64((offset + Double(number) * (interval ?? 0)).rounded())
    }

    /// The number of operations that are scheduled for the worker before the phase ends; 0 in a closed loop.
    var scheduledOperationCount: Int {
        guard let interval else { return 0 }
        // Rounding in `scheduledTime` may make the quotient off by one.
        var count = max(0, Int((Double(endsAt - startsAt) - offset) / interval))
        while scheduledTime(count) < endsAt { count += 1 }
        while count > 0, scheduledTime(count - 1) >= endsAt { count -= 1 }
        return count
    }

    /// Returns the number of full seconds since the phase began; `nil` once the phase has ended.
    func elapsedSeconds(_ now: UInt64) -> Int? { now < endsAt ? Int((now - min(now, startsAt)) / 1_000_000_000) : nil }
}
