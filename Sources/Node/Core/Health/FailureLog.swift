import KVProtocols

/// A node's recent failed requests, for its heartbeats. Consecutive failures of the same kind are grouped into a
/// *series*. Times are monotonic milliseconds.
struct FailureLog {
    struct SeriesKey: Hashable {
        let isWrite: Bool
        let cause: FailedRequests.Cause
        let node: NodeID
    }

    private struct Series {
        var firstStartedAt: UInt64
        var lastFailedAt: UInt64
        /// The time until which each partition is considered to be failing.
        var failingUntil: [PartitionID: UInt64] = [:]
    }

    /// The assumed delay before a client retries. After a failure, a partition counts as failing until the client's
    /// retry would also have timed out.
    private static let retryDelay: UInt64 = 3_000
    /// The minimum time that a client is assumed to wait for a response.
    private static let defaultTimeout: UInt64 = 5_000
    /// How long a series is still reported after its last failure. A client may send each request to a different node,
    /// so the controller also needs the series that have just ended.
    private static let retention: UInt64 = 20_000

    private var series: [SeriesKey: Series] = [:]

    mutating func record(_ key: SeriesKey, in partition: PartitionID, begunAt: UInt64, now: UInt64) {
        var entry: Series = series.removeValue(forKey: key) ?? Series(firstStartedAt: begunAt, lastFailedAt: now)
        entry.firstStartedAt =
            begunAt > entry.lastFailedAt + FailedRequests.maximumGapMilliseconds
            ? begunAt : min(entry.firstStartedAt, begunAt)
        entry.lastFailedAt = now
        entry.failingUntil[partition] = now + max(now - begunAt, Self.defaultTimeout) + Self.retryDelay
        series[key] = entry
    }

    /// Returns the series, most recent first.
    mutating func report(now: UInt64) -> [FailedRequests] {
        guard !series.isEmpty else { return [] }
        series = series.compactMapValues { entry in
            let failingUntil: [PartitionID: UInt64] = entry.failingUntil.filter { now < $0.value }
            guard !failingUntil.isEmpty || now < entry.lastFailedAt + Self.retention else { return nil }
            return Series(
                firstStartedAt: entry.firstStartedAt, lastFailedAt: entry.lastFailedAt, failingUntil: failingUntil)
        }
        let all: [FailedRequests] = series.map { key, entry in
            FailedRequests(
                isWrite: key.isWrite, cause: key.cause, node: key.node,
                partitions: entry.failingUntil.keys.sorted(), sinceFirst: now - entry.firstStartedAt,
                sinceLast: now - entry.lastFailedAt)
        }
        func sortKey(_ entry: FailedRequests) -> (UInt64, NodeID, String, Int) {
            (entry.sinceLast, entry.node, entry.cause.rawValue, entry.isWrite ? 0 : 1)
        }
        return Array(all.sorted { sortKey($0) < sortKey($1) }.prefix(FailedRequests.maximumSeriesCount))
    }
}
