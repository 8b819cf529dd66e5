internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVService
internal import NIOCore

/// `GET /watch`: every change of a key, or of keys under a prefix, as server-sent events, from any node.
///
/// - `put`, `delete`, `expire`: a change that is durable on a write quorum; changes of one key come in order.
/// - `reset`: from now on every change is sent; `GET /keys` gives the current state. Comes before the first change, and
///   again when changes were lost.
/// - `heartbeat`: once a second, and sooner after changes. Its id holds the client's position: sent back as
///   `Last-Event-ID` to any node, it resumes the stream there. Events after the last id are repeated.
struct WatchEndpoint {
    private struct NoMemory: Error {}

    /// How long a stream waits for memory before it ends. Its client then resumes it.
    private static let memoryPatience = Duration.seconds(2)

    let service: KeyService

    func respond(_ request: RequestContext) async throws -> Response {
        try request.allow(.get, .head)
        let watch = try WatchEndpoint.parse(request)
        let admitted = try await service.watch(watch, as: request.grant, isStillGranted: request.isStillGranted)
        return EventStreams.response { [lease = request.lease, grant = request.grant] writer in
            var script = WatchScript(values: watch.values, ids: admitted.makeIDs(for: grant))
            do {
                try await admitted.run { news in
                    let bytes = news.changes.reduce(0) { $0 + ($1.record.value?.count ?? 0) }
                    if bytes >= LargeWork.minimumBytes { try await Self.reserve(bytes, in: lease) }
                    let text = await LargeWork.run(bytes: bytes) { script.text(of: news) }
                    // The connection is charged for the text until it has been sent.
                    lease.settle(at: 0)
                    if let text { try await writer.write(text) }
                }
            } catch is NoMemory {}
            if let text = script.ending() { try await writer.write(text) }
        }
    }

    private static func reserve(_ valueBytes: Int, in lease: MemoryLease) async throws {
        let deadline = ContinuousClock.now + memoryPatience
        let bytes = valueBytes * JSONWriter.maximumExpansion
        while !lease.reserveIfFree(bytes) {
            guard ContinuousClock.now < deadline else {
                // Only this last attempt can count as a rejection.
                if lease.reserve(bytes) { return }
                throw NoMemory()
            }
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    private static func parse(_ request: RequestContext) throws(Problem) -> WatchRequest {
        let query = try QueryParameters(request.query, known: ["prefix", "key", "values"])
        let (values, after) = (try query.boolean("values") ?? true, try cursor(request.headers[.lastEventID]))
        guard let key = query.bytes("key") else {
            return WatchRequest(prefix: query.bytes("prefix") ?? [], values: values, after: after)
        }
        guard query.bytes("prefix") == nil else {
            throw .badRequest("bad_parameter", "key cannot be combined with prefix; remove one of them")
        }
        return WatchRequest(key: try KeyPath.key(key), values: values, after: after)
    }

    /// The position that the client sends back, as `WatchScript` wrote it.
    private static func cursor(_ text: String?) throws(Problem) -> WatchCursor? {
        guard let text, !text.isEmpty else { return nil }
        guard let cursor = Base64.decodeURLSafe(Array(text.utf8)).flatMap({ WatchCursor(bytes: $0) }) else {
            throw .badRequest(
                "bad_event_id", "Last-Event-ID is invalid; use the last id from a watch, or omit the header")
        }
        return cursor
    }
}

/// Writes one stream: the changes, and now and then the position.
private struct WatchScript {
    private static let heartbeat = Duration.seconds(1)

    let values: Bool
    private var beatAt = ContinuousClock.now
    /// When the next id is due. After a broken connection the events behind the last id are repeated, so a short id is
    /// sent often.
    private var idAt = ContinuousClock.now
    private var lastCursor: WatchCursor?
    /// The position after the events written so far.
    private var reached: WatchCursor?
    private var ids: WatchIDs

    init(values: Bool, ids: WatchIDs) { (self.values, self.ids) = (values, ids) }

    /// The events to write; `nil` when there are none yet.
    mutating func text(of news: WatchNews) -> ByteBuffer? {
        var text = ByteBuffer()
        for (index, change) in news.changes.enumerated() {
            text.writeEvent(
                WatchScript.name(of: change.record), data: data(of: change, isLast: news.endsTransaction(at: index)))
        }
        reached = news.cursor
        let now = ContinuousClock.now
        if news.isReset || now >= beatAt || now >= idAt && news.cursor != lastCursor {
            write(news.isReset ? "reset" : "heartbeat", at: news.cursor, to: &text)
        }
        return text.readableBytes > 0 ? text : nil
    }

    /// The final position, so that the client resumes without repeated events.
    mutating func ending() -> ByteBuffer? {
        guard let reached, reached != lastCursor else { return nil }
        var text = ByteBuffer()
        write("heartbeat", at: reached, to: &text)
        return text
    }

    private mutating func write(_ event: String, at cursor: WatchCursor, to text: inout ByteBuffer) {
        let (bytes, cost) = ids.encode(cursor)
        let id = cursor == lastCursor ? nil : String(decoding: Base64.encodeURLSafe(bytes), as: UTF8.self)
        text.writeEvent(event, id: id, data: Array("{}".utf8))
        lastCursor = cursor
        beatAt = .now + WatchScript.heartbeat
        let pause: Int = id == nil ? 100 : 100 + cost / 3
        idAt = ContinuousClock.now + min(WatchScript.heartbeat, .milliseconds(pause))
    }

    private static func name(of record: Record) -> String {
        guard record.isTombstone else { return "put" }
        return record.expiresAt == 0 ? "delete" : "expire"
    }

    private func data(of change: ChosenChange, isLast: Bool) -> [UInt8] {
        var json = JSONWriter(capacity: change.key.bytes.count + (change.record.value?.count ?? 0) + 96)
        json.beginObject()
        json.name("key")
        json.string(utf8: change.key.bytes)
        json.record(change.record, withValue: values)
        if let transaction = change.transaction {
            json.name("transaction")
            json.string(transaction.description)
            json.name("last")
            json.boolean(isLast)
        }
        json.endObject()
        return json.finishBytes().dropLast()  // the line end
    }
}
