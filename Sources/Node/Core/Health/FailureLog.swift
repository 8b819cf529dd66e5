import KVProtocols

/// A node's recent failed requests, for its heartbeats. Consecutive failures of the same kind are grouped into a
/// *series*. Times are monotonic milliseconds.
struct FailureLog {
    struct Source: Hashable {
        let isWrite: Bool
        let cause: FailedRequests.Cause
        let node: NodeID
    }

    private struct Series {
        var first: UInt64
        var last: UInt64
        /// The time until which each partition is considered to be failing.
        var partitions: [PartitionID: UInt64] = [:]
    }

    /// The assumed delay before a client retries. A partition is considered to be failing until such a client would
    /// have seen its next failure.
    private static let retryDelay: UInt64 = 3_000
    private static let defaultTimeout: UInt64 = 5_000
    /// How long a series is still reported after its last failure. A client may send each request to a different node,
    /// so the controller also needs the series that have just ended.
    private static let retention: UInt64 = 20_000

    private var series: [Source: Series] = [:]

    mutating func record(_ source: Source, in partition: PartitionID, begunAt: UInt64, now: UInt64) {
        var entry: Series = series.removeValue(forKey: source) ?? Series(first: begunAt, last: now)
        entry.first = begunAt > entry.last + FailedRequests.maximumGapMilliseconds ? begunAt : min(entry.first, begunAt)
        entry.last = now
        entry.partitions[partition] = now + max(now - begunAt, Self.defaultTimeout) + Self.retryDelay
        series[source] = entry
    }

    /// Returns the series, most recent first.
    mutating func report(now: UInt64) -> [FailedRequests] {
        guard !series.isEmpty else { return [] }
        series = series.compactMapValues { entry in
            let current: [PartitionID: UInt64] = entry.partitions.filter { now < $0.value }
            guard !current.isEmpty || now < entry.last + Self.retention else { return nil }
            return Series(first: entry.first, last: entry.last, partitions: current)
        }
        let all: [FailedRequests] = series.map { source, entry in
            FailedRequests(
                isWrite: source.isWrite, cause: source.cause, node: source.node,
                partitions: entry.partitions.keys.sorted(), sinceFirst: now - entry.first, sinceLast: now - entry.last)
        }
        func rank(_ entry: FailedRequests) -> (UInt64, NodeID, String, Int) {
            (entry.sinceLast, entry.node, entry.cause.rawValue, entry.isWrite ? 0 : 1)
        }
        return Array(all.sorted { rank($0) < rank($1) }.prefix(FailedRequests.maximumSeries))
    }
}
