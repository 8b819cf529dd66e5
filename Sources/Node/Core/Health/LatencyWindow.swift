import KVProtocols
import KVStorage

/// Turns the storage's cumulative latency totals into a summary of the last minute. The window advances in steps of
/// five seconds.
struct LatencyWindow {
    private static let stepMilliseconds: UInt64 = 5_000
    private static let stepsPerWindow: UInt64 = 12

    private var start: (at: UInt64, backend: BackendLabel)?
    /// The totals at each step: at most `stepsPerWindow + 1` samples, oldest first.
    private var samples: [(step: UInt64, totals: StorageLatency)] = []
    private var summary: LatencyReport?

    /// Returns the current summary. The window resets when the backend changes, so that the previous backend's
    /// latencies are not attributed to the new one.
    /// - Parameter now: monotonic milliseconds.
    /// - Returns: `nil` during the first step.
    mutating func report(_ totals: StorageLatency, of backend: BackendLabel, now: UInt64) -> LatencyReport? {
        guard let start, start.backend == backend, now >= start.at else {
            (self.start, samples, summary) = ((now, backend), [(0, totals)], nil)
            return nil
        }
        let step = (now - start.at) / Self.stepMilliseconds
        guard let newest = samples.last, step > newest.step else { return summary }
        // After a long gap between calls, the window extends back to the last sample before the gap.
        samples.removeAll { $0.step + Self.stepsPerWindow < step && $0.step != newest.step }
        let oldest = samples.first ?? newest
        samples.append((step, totals))
        var report = LatencyReport(milliseconds: (step - oldest.step) * Self.stepMilliseconds)
        report.commit = .init(totals.commits.since(oldest.totals.commits))
        report.read = .init(totals.reads.since(oldest.totals.reads))
        report.journalSync = .init(totals.journalSyncs.since(oldest.totals.journalSyncs))
        report.committedOperations = totals.committedOperations &- oldest.totals.committedOperations
        summary = report
        return report
    }
}
