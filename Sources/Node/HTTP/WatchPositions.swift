package import KVHTTP
package import KVNode

/// Decides when a watch's stream reports its position, and encodes it. A client can resume there at any node.
package struct WatchPositions {
    /// A reset or a heartbeat.
    package struct Mark {
        package let isReset: Bool
        /// `nil` if the position has not changed.
        package let id: String?
    }

    private static let heartbeat = Duration.seconds(1)

    private var beatAt = ContinuousClock.now
    /// When the next id is due. After a broken connection the events behind the last id are repeated, so a short id is
    /// sent often.
    private var idAt = ContinuousClock.now
    private var lastCursor: WatchCursor?
    /// The position after the changes so far.
    private var reached: WatchCursor?
    private var ids: WatchIDs

    package init(_ ids: WatchIDs) { self.ids = ids }

    /// The position that a client sends back.
    package static func cursor(_ text: String?) throws(Problem) -> WatchCursor? {
        guard let text, !text.isEmpty else { return nil }
        guard let cursor = Base64.decodeURLSafe(Array(text.utf8)).flatMap({ WatchCursor(bytes: $0) }) else {
            throw .badRequest(
                "bad_event_id", "Last-Event-ID is invalid; use the last id from a watch, or omit the header")
        }
        return cursor
    }

    /// The mark that follows the changes of `news`, if one is due.
    package mutating func mark(after news: WatchNews) -> Mark? {
        reached = news.cursor
        let now = ContinuousClock.now
        guard news.isReset || now >= beatAt || now >= idAt && news.cursor != lastCursor else { return nil }
        return Mark(isReset: news.isReset, id: advance(to: news.cursor))
    }

    /// The final position, so that the client resumes without repeated events.
    package mutating func lastMark() -> Mark? {
        guard let reached, reached != lastCursor else { return nil }
        return Mark(isReset: false, id: advance(to: reached))
    }

    private mutating func advance(to cursor: WatchCursor) -> String? {
        let (bytes, cost) = ids.encode(cursor)
        let id = cursor == lastCursor ? nil : String(decoding: Base64.encodeURLSafe(bytes), as: UTF8.self)
        lastCursor = cursor
        beatAt = .now + Self.heartbeat
        let pause: Int = id == nil ? 100 : 100 + cost / 3
        idAt = ContinuousClock.now + min(Self.heartbeat, .milliseconds(pause))
        return id
    }
}
