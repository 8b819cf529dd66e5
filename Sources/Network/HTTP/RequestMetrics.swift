internal import FoundationEssentials
internal import KVLimits
internal import KVProtocols
internal import KVSecurity
internal import KVSystem
internal import Synchronization

/// Counts and times requests by the label of their route. The set of labels is fixed, so the number of time series is
/// bounded.
package final class RequestMetrics: Sendable {
    /// The upper bounds of the histogram's buckets, in microseconds.
    private static let bounds: [UInt64] = [
        250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
        5_000_000,
    ]
    private static let statuses = ["1xx", "2xx", "3xx", "4xx", "5xx"]

    private struct Row {
        var statuses = [UInt64](repeating: 0, count: RequestMetrics.statuses.count)
        var durations = DurationHistogram(bounds: RequestMetrics.bounds.map { $0 * 1_000 })
    }

    private let labels: [String]
    private let security: ServerSecurity
    private let responses: MemoryBudget
    private let bodies: MemoryBudget
    private let rows: Mutex<[Row]>

    /// - Parameter labels: the labels of the routes; `count` takes an index into them.
    init(
        labels: [String], security: ServerSecurity, responses: MemoryBudget = MemoryBudget(),
        bodies: MemoryBudget = MemoryBudget()
    ) {
        self.bodies = bodies
        self.responses = responses
        self.labels = labels
        self.security = security
        rows = Mutex([Row](repeating: Row(), count: labels.count))
    }

    func count(label: Int, status: Int, microseconds: UInt64) {
        rows.locked { rows in
            rows[label].statuses[min(max(status / 100, 1), 5) - 1] += 1
            rows[label].durations.record(microseconds &* 1_000)
        }
    }

    package func write(to text: inout PrometheusText) {
        writeSecurity(to: &text)
        writeMemory(to: &text)
        let rows = rows.locked { $0 }
        text.family("kv_http_requests_total", "Completed requests, by route and status class.", "counter")
        for (route, row) in zip(labels, rows) {
            for (status, count) in zip(RequestMetrics.statuses, row.statuses) where count > 0 {
                text.sample("kv_http_requests_total", "route=\"\(route)\",status=\"\(status)\"", count)
            }
        }
        let name = "kv_http_request_duration_seconds"
        text.family(name, "Time from receiving the request headers to writing the response.", "histogram")
        for (route, row) in zip(labels, rows) { text.histogram(name, "route=\"\(route)\"", row.durations) }
    }

    private func writeMemory(to text: inout PrometheusText) {
        text.gauge("kv_http_request_bytes", "Memory reserved for large request bodies.", bodies.usedBytes)
        text.gauge("kv_http_response_bytes", "Memory reserved for large responses in flight.", responses.usedBytes)
        let pools = [("pool=\"request\"", bodies), ("pool=\"response\"", responses)]
        text.family("kv_http_memory_limit_bytes", "The part of memory_bytes for each pool of this port.", "gauge")
        for (label, pool) in pools { text.sample("kv_http_memory_limit_bytes", label, pool.limit) }
        text.family("kv_http_memory_rejections_total", "Reservations that failed because a pool was full.", "counter")
        for (label, pool) in pools { text.sample("kv_http_memory_rejections_total", label, pool.rejections) }
    }

    private func writeSecurity(to text: inout PrometheusText) {
        if let certificates = security.certificates {
            text.gauge(
                "kv_certificate_end_timestamp_seconds",
                "Expiry of this process's certificate or of a CA, whichever is first, in seconds since the Unix epoch.",
                Int(min(certificates.end, certificates.caExpiry).timeIntervalSince1970))
            text.gauge(
                "kv_ca_end_timestamp_seconds", "The first expiry of a CA in ca.crt, in seconds since the Unix epoch.",
                Int(certificates.caExpiry.timeIntervalSince1970))
        }
        if let access = security.access {
            text.counter("kv_wrong_tokens_total", "Requests with an invalid token.", access.wrongTokens)
            text.gauge(
                "kv_token_file_unreadable", "1 while tokens.json cannot be reloaded, so revoked tokens stay valid.",
                access.reloadError == nil ? 0 : 1)
        }
    }
}
