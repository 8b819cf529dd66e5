/// Calculates how long the journal's thread lets entries accumulate before it writes and syncs them (the group commit
/// delay).
///
/// With idle CPUs it is best not to wait. But if the thread that submits entries is always running or waiting for a
/// CPU, frequent syncs of few entries add to that thread's load: each sync causes another turn of the event loop, on
/// this node and on the nodes that are notified. Waiting leads to fewer turns with more operations each, and costs a
/// client less than queueing for the CPU would. PostgreSQL's `commit_delay` does the same, but is set manually. See
/// docs/maintainers/measurements.md for measurements.
struct JournalPacing: Sendable {
    /// The maximum delay, in microseconds. A longer delay would collect no more entries, because by then every client
    /// is waiting for a response.
    static let maxDelayMicroseconds = 1_500
    /// The minimum number of entries that the last sync must have had for the next sync to be delayed. With that many,
    /// several clients may be waiting.
    static let minimumEntries: UInt64 = 4
    /// The range of the submitting thread's utilization over which the delay grows from zero to `maxDelayMicroseconds`.
    static let utilizationRange = 0.55...0.75
    /// The interval between two measurements of the submitting thread's utilization, in nanoseconds.
    static let measurementInterval: UInt64 = 100_000_000

    private var lastSyncEntryCount: UInt64 = 0
    /// The submitting thread's total busy time at `measuredAt`.
    private var busyNanoseconds: UInt64 = 0
    private var measuredAt: UInt64 = 0
    /// The submitting thread's utilization: the fraction of time in which it ran or was ready to run.
    private(set) var utilization = 0.0

    /// Records a completed sync of this number of entries.
    mutating func recordSync(entries: UInt64) { self.lastSyncEntryCount = entries }

    func isMeasurementDue(at now: UInt64) -> Bool { now >= measuredAt + JournalPacing.measurementInterval }

    /// Records how long the submitting thread has run or waited for a CPU since it started. Times are in nanoseconds,
    /// from any monotonic clock.
    mutating func recordBusyTime(busyNanoseconds: UInt64, at now: UInt64) {
        if measuredAt > 0, now > measuredAt, busyNanoseconds >= self.busyNanoseconds {
            utilization = min(1, Double(busyNanoseconds - self.busyNanoseconds) / Double(now - measuredAt))
        }
        self.busyNanoseconds = busyNanoseconds
        measuredAt = now
    }

    /// How long to delay the next sync, in microseconds.
    var delayMicroseconds: Int {
        guard lastSyncEntryCount >= JournalPacing.minimumEntries else { return 0 }
        let utilizationRange = JournalPacing.utilizationRange
        let ramp =
            (utilization - utilizationRange.lowerBound) / (utilizationRange.upperBound - utilizationRange.lowerBound)
        return Int(Double(JournalPacing.maxDelayMicroseconds) * min(1, max(0, ramp)))
    }
}
