/// `storage_latency` of a node in `GET /nodes`: how long its storage operations took recently.
package struct LatencyDocument: Codable, Hashable, Sendable {
    package struct Summary: Codable, Hashable, Sendable {
        package var count: UInt64
        package var p50Nanoseconds: UInt64
        package var p99Nanoseconds: UInt64

        package init(count: UInt64, p50Nanoseconds: UInt64, p99Nanoseconds: UInt64) {
            self.count = count
            self.p50Nanoseconds = p50Nanoseconds
            self.p99Nanoseconds = p99Nanoseconds
        }

        private enum CodingKeys: String, CodingKey {
            case count
            case p50Nanoseconds = "p50_ns"
            case p99Nanoseconds = "p99_ns"
        }
    }

    package var windowMs: UInt64
    /// The latency of the backend's commits. Like the other summaries, it is absent if no such operation completed in
    /// the window.
    package var commit: Summary?
    package var read: Summary?
    package var journalSync: Summary?
    /// The total number of operations in all commits.
    package var committedOperations: UInt64

    package init(
        windowMs: UInt64, commit: Summary?, read: Summary?, journalSync: Summary?, committedOperations: UInt64
    ) {
        self.windowMs = windowMs
        self.committedOperations = committedOperations
        self.commit = commit
        self.read = read
        self.journalSync = journalSync
    }

    private enum CodingKeys: String, CodingKey {
        case commit, read
        case windowMs = "window_ms"
        case journalSync = "journal_sync"
        case committedOperations = "committed_operations"
    }
}
