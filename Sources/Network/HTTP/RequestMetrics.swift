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
    private static let bucketBoundsMicroseconds: [UInt64] = [
        250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
        5_000_000,
    ]
    private static let statusClasses = ["1xx", "2xx", "3xx", "4xx", "5xx"]

    private struct RouteMetrics {
        var countsByStatusClass = [UInt64](repeating: 0, count: RequestMetrics.statusClasses.count)
        var durations = DurationHistogram(bounds: RequestMetrics.bucketBoundsMicroseconds.map { $0 * 1_000 })
    }

    private let labels: [String]
    private let security: ServerSecurity
    private let responseBudget: MemoryBudget
    private let requestBodyBudget: MemoryBudget
    private let rows: Mutex<[RouteMetrics]>

    /// - Parameter labels: the labels of the routes; `recordRequest` takes an index into them.
    init(
        labels: [String], security: ServerSecurity, responseBudget: MemoryBudget = MemoryBudget(),
        requestBodyBudget: MemoryBudget = MemoryBudget()
    ) {
        self.requestBodyBudget = requestBodyBudget
        self.responseBudget = responseBudget
        self.labels = labels
        self.security = security
        rows = Mutex([RouteMetrics](repeating: RouteMetrics(), count: labels.count))
    }

    func recordRequest(metricsLabelIndex: Int, status: Int, microseconds: UInt64) {
        rows.locked { rows in
            rows[metricsLabelIndex].countsByStatusClass[min(max(status / 100, 1), 5) - 1] += 1
            rows[metricsLabelIndex].durations.record(microseconds &* 1_000)
        }
    }

    package func write(to text: inout PrometheusText) {
        writeSecurity(to: &text)
        writeMemory(to: &text)
        let rows = rows.locked { $0 }
        text.family("kv_http_requests_total", "Completed requests, by route and status class.", "counter")
        for (route, row) in zip(labels, rows) {
            for (status, count) in zip(RequestMetrics.statusClasses, row.countsByStatusClass) where count > 0 {
                text.sample("kv_http_requests_total", "route=\"\(route)\",status=\"\(status)\"", count)
            }
        }
        let name = "kv_http_request_duration_seconds"
        text.family(name, "Time from receiving the request headers to writing the response.", "histogram")
        for (route, row) in zip(labels, rows) { text.histogram(name, "route=\"\(route)\"", row.durations) }
    }

    private func writeMemory(to text: inout PrometheusText) {
        text.gauge("kv_http_request_bytes", "Memory reserved for large request bodies.", requestBodyBudget.usedBytes)
        text.gauge("kv_http_response_bytes", "Memory reserved for large responses in flight.", responseBudget.usedBytes)
        let pools = [("pool=\"request\"", requestBodyBudget), ("pool=\"response\"", responseBudget)]
        text.family("kv_http_memory_limit_bytes", "The part of memory_bytes for each pool of this port.", "gauge")
        for (label, pool) in pools { text.sample("kv_http_memory_limit_bytes", label, pool.limit) }
        text.family("kv_http_memory_rejections_total", "Reservations that failed because a pool was full.", "counter")
        for (label, pool) in pools { text.sample("kv_http_memory_rejections_total", label, pool.rejectionCount) }
    }

    private func writeSecurity(to text: inout PrometheusText) {
        if let certificates = security.certificates {
            text.gauge(
                "kv_certificate_end_timestamp_seconds",
                "Expiry of this process's certificate or of a CA, whichever is first, in seconds since the Unix epoch.",
                Int(min(certificates.expiresAt, certificates.caExpiresAt).timeIntervalSince1970))
            text.gauge(
                "kv_ca_end_timestamp_seconds", "The first expiry of a CA in ca.crt, in seconds since the Unix epoch.",
                Int(certificates.caExpiresAt.timeIntervalSince1970))
        }
        if let access = security.access {
            text.counter("kv_wrong_tokens_total", "Requests with an invalid token.", access.invalidTokenCount)
            text.gauge(
                "kv_token_file_unreadable", "1 while tokens.json cannot be reloaded, so revoked tokens stay valid.",
                access.reloadError == nil ? 0 : 1)
        }
    }
}
