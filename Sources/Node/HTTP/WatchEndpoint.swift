internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVService
internal import NIOCore

/// `GET /watch`: streams every change of a key, or of the keys under a prefix, as server-sent events, from any node.
///
/// - `put`, `delete`, `expire`: a change that is durable on a write quorum. The changes of one key arrive in order.
/// - `reset`: the client should read the current state with `GET /keys`; every change from now on is sent. A reset is
///   sent before the first change, and again if changes were lost.
/// - `heartbeat`: sent once a second, and sooner after changes. Its ID holds the client's position. Sending that ID as
///   `Last-Event-ID` to any node resumes the stream from there, so the client receives again any changes that it had
///   already received after that ID.
struct WatchEndpoint {
    private struct MemoryUnavailable: Error {}

    /// How long a stream waits for memory before it is closed. The client then resumes the stream.
    private static let memoryTimeout = Duration.seconds(2)

    let service: KeyService

    func respond(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head)
        let query = try QueryParameters(request.query, allowed: ["prefix", "key", "values", "heartbeat"])
        let heartbeatInterval: Duration = .seconds(
            try query.integer("heartbeat", in: ServiceLimits.heartbeatIntervalRange) ?? 1)
        // With `progress=true`, `reset` and `heartbeat` events also state whether the watch is behind.
        let reportsProgress: Bool = request.headers[.accept]?.contains("progress=true") == true
        let watch = try WatchEndpoint.parse(request, query)
        let admittedWatch = try await service.watch(watch, as: request.grant, isStillGranted: request.isStillGranted)
        let encoder = WatchEventEncoder(
            includesValues: watch.values, reportsProgress: reportsProgress,
            positionReporter: WatchPositionReporter(
                admittedWatch.makeIDEncoder(for: request.grant), heartbeatInterval: heartbeatInterval)
        )
        let fastPath: WatchFastPath? = request.directStreamWriter.map { streamWriter in
            WatchFastPath(on: streamWriter.loop) { report in
                guard streamWriter.isReady else { return false }
                if let text = encoder.encodeEvents(of: report) { streamWriter.write(text) }
                return true
            }
        }
        return EventStreams.response { [lease = request.responseLease] writer in
            do {
                try await admittedWatch.run(fastPath: fastPath) { report in
                    let bytes = report.changes.reduce(0) { $0 + ($1.record.value?.count ?? 0) }
                    if bytes >= WorkOffloading.minimumBytes { try await Self.reserve(bytes, in: lease) }
                    let text = await WorkOffloading.run(bytes: bytes) { encoder.encodeEvents(of: report) }
                    // The memory lease can be released, because the encoded events count as the connection's memory
                    // until they have been sent.
                    lease.forceResize(to: 0)
                    if let text { try await writer.write(text) }
                }
            } catch is MemoryUnavailable {}
            if let text = encoder.finalEvent() { try await writer.write(text) }
        }
    }

    private static func reserve(_ valueBytes: Int, in lease: MemoryLease) async throws {
        let deadline = ContinuousClock.now + memoryTimeout
        let bytes = valueBytes * JSONWriter.maximumExpansion
        while !lease.reserveTotalQuietly(bytes) {
            guard ContinuousClock.now < deadline else {
                // `reserveTotal` records a failure as a rejected request, whereas `reserveTotalQuietly` does not. Only
                // the last attempt therefore uses `reserveTotal`.
                if lease.reserveTotal(bytes) { return }
                throw MemoryUnavailable()
            }
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    private static func parse(_ request: RequestContext, _ query: QueryParameters) throws(Problem) -> WatchRequest {
        let values = try query.boolean("values") ?? true
        let after = try WatchPositionReporter.parseCursor(request.headers[.lastEventID])
        guard let key = query.bytes("key") else {
            return WatchRequest(prefix: query.bytes("prefix") ?? [], values: values, after: after)
        }
        guard query.bytes("prefix") == nil else {
            throw .badRequest("bad_parameter", "key cannot be combined with prefix; remove one of them")
        }
        return WatchRequest(key: try KeyURLPath.key(key), values: values, after: after)
    }
}
