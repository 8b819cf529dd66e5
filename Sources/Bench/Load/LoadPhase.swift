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
    var begin: UInt64
    /// The time at which sending stops; `.max` for loading.
    var end: UInt64
    var isChecked: Bool
    /// The interval between a worker's operations, in nanoseconds. `nil` for a closed loop, in which each connection
    /// sends its next request when it receives a response.
    var interval: Double?
    /// The delay of this worker's first operation after `begin`, in nanoseconds.
    var offset = 0.0

    /// Returns the time at which the worker's operation with this zero-based number is scheduled to be sent.
    func due(_ number: Int) -> UInt64 {
        begin + UInt64((offset + Double(number) * (interval ?? 0)).rounded())
    }

    /// The number of operations that are scheduled for the worker before the phase ends; 0 in a closed loop.
    var count: Int {
        guard let interval else { return 0 }
        // Rounding in `due` may make the quotient off by one.
        var count = max(0, Int((Double(end - begin) - offset) / interval))
        while due(count) < end { count += 1 }
        while count > 0, due(count - 1) >= end { count -= 1 }
        return count
    }

    /// Returns the number of full seconds since the phase began; `nil` once the phase has ended.
    func second(_ now: UInt64) -> Int? { now < end ? Int((now - min(now, begin)) / 1_000_000_000) : nil }
}
