/// How long a node's storage operations took in a recent period. Part of a heartbeat.
package struct LatencyReport: Hashable, Sendable, Codable {
    /// The latency of one kind of operation. The percentiles are in nanoseconds, estimated from a `DurationHistogram`.
    package struct Summary: Hashable, Sendable, Codable {
        package var count: UInt64
        package var p50: UInt64
        package var p99: UInt64

        package init(count: UInt64, p50: UInt64, p99: UInt64) {
            self.count = count
            self.p50 = p50
            self.p99 = p99
        }

        /// `nil` if the histogram is empty.
        package init?(_ histogram: DurationHistogram) {
            guard let p50 = histogram.quantile(0.5), let p99 = histogram.quantile(0.99) else { return nil }
            self.init(count: histogram.count, p50: p50, p99: p99)
        }
    }

    /// The length of the period.
    package var milliseconds: UInt64
    /// The latency of the backend's commits. Like the other summaries, it is absent if no such operation completed in
    /// the period.
    package var commit: Summary?
    package var read: Summary?
    package var journalSync: Summary?
    /// The total number of operations in all commits.
    package var committedOperations: UInt64 = 0

    package init(milliseconds: UInt64) { self.milliseconds = milliseconds }

    private enum CodingKeys: String, CodingKey {
        case commit, read
        case milliseconds = "window_ms"
        case journalSync = "journal_sync"
        case committedOperations = "committed_operations"
    }
}
