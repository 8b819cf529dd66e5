internal import KVSystem
internal import Synchronization

/// Tells whether a node serves clients that wait for each result, so that bulk work can yield to them. Thread-safe.
///
/// Bulk work at full speed keeps the nodes' threads busy, which makes such a client wait ten times as long.
package final class InteractiveLoad: Sendable {
    private struct Interval {
        let start: UInt64
        let countAtStart: UInt64
        /// The verdict on the previous interval.
        let isBusy: Bool
    }

    /// The requests of health checks, of an open console and of the bulk commands themselves stay below this rate.
    private static let busyRequestsPerSecond: UInt64 = 20
    private static let intervalMilliseconds: UInt64 = 250

    private let now: @Sendable () -> UInt64
    private let count = Atomic<UInt64>(0)
    private let interval: Mutex<Interval>

    /// - Parameter now: a monotonic clock, in milliseconds.
    package init(now: @escaping @Sendable () -> UInt64) {
        self.now = now
        interval = Mutex(Interval(start: now(), countAtStart: 0, isBusy: false))
    }

    /// Counts a request. It does not read the clock, because it is on the path of every put and get.
    package func record() { count.wrappingAdd(1, ordering: .relaxed) }

    /// The verdict on the last complete interval. Only this call ends an interval, so after a pause in bulk work, the
    /// first verdict is the average of that pause.
    package var isBusy: Bool {
        interval.locked { interval in
            let (time, total): (UInt64, UInt64) = (now(), count.load(ordering: .relaxed))
            if time >= interval.start + Self.intervalMilliseconds {
                let rate: UInt64 = (total - interval.countAtStart) * 1_000 / (time - interval.start)
                interval = Interval(start: time, countAtStart: total, isBusy: rate >= Self.busyRequestsPerSecond)
            }
            return interval.isBusy
        }
    }
}
