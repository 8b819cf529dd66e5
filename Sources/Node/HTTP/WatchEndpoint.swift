internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVService
internal import NIOCore

/// `GET /watch`: every change of keys under a prefix, as server-sent events, from any node.
///
/// - `put`, `delete`, `expire`: a change that is durable on a write quorum; changes of one key come in order.
/// - `reset`: from now on every change is sent; `GET /keys` gives the current state. Comes before the first change, and
///   again when changes were lost.
/// - `heartbeat`: once a second, and sooner after changes. Its id holds the client's position: sent back as
///   `Last-Event-ID` to any node, it resumes the stream there. Events after the last id are repeated.
struct WatchEndpoint {
    let service: KeyService

    func respond(_ request: RequestContext) async throws -> Response {
        try request.allow(.get, .head)
        let query = try QueryParameters(request.query, known: ["prefix", "values"])
        let watch = WatchRequest(
            prefix: query.bytes("prefix") ?? [], values: try query.boolean("values") ?? true,
            after: try WatchEndpoint.cursor(request.headers[.lastEventID]))
        let admitted = try await service.watch(watch, as: request.grant, isStillGranted: request.isStillGranted)
        return EventStreams.response { writer in
            var script = WatchScript(values: watch.values)
            try await admitted.run { news in
                if let text = script.text(of: news) { try await writer.write(text) }
            }
        }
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

    init(values: Bool) { self.values = values }

    /// The events to write; `nil` when there are none yet.
    mutating func text(of news: WatchNews) -> ByteBuffer? {
        var text = ByteBuffer()
        for change in news.changes { text.writeEvent(WatchScript.name(of: change.record), data: data(of: change)) }
        let now = ContinuousClock.now
        let isDue = now >= beatAt || now >= idAt && news.cursor != lastCursor
        if news.isReset || isDue {
            // The id takes about ten bytes for each partition.
            let id = news.cursor == lastCursor ? nil : Base64.encodeURLSafe(news.cursor.bytes)
            text.writeEvent(
                news.isReset ? "reset" : "heartbeat", id: id.map { String(decoding: $0, as: UTF8.self) },
                data: Array("{}".utf8))
            lastCursor = news.cursor
            beatAt = now + WatchScript.heartbeat
            idAt = now + min(WatchScript.heartbeat, .milliseconds(100 + (id?.count ?? 0) / 4))
        }
        return text.readableBytes > 0 ? text : nil
    }

    private static func name(of record: Record) -> String {
        guard record.isTombstone else { return "put" }
        return record.expiresAt == 0 ? "delete" : "expire"
    }

    private func data(of change: ChosenChange) -> [UInt8] {
        var json = JSONWriter(capacity: change.key.bytes.count + (change.record.value?.count ?? 0) + 96)
        json.beginObject()
        json.name("key")
        json.string(utf8: change.key.bytes)
        json.record(change.record, withValue: values)
        if let transaction = change.transaction {
            json.name("transaction")
            json.string(transaction.description)
        }
        json.endObject()
        return json.finishBytes().dropLast()  // the line end
    }
}
