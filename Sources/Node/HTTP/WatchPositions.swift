package import KVHTTP
package import KVNode

/// Decides when a watch's stream reports its position, and encodes the position. A client can resume from that position
/// on any node.
package struct WatchPositions {
    /// A `reset` or `heartbeat` event, which tells the client its position.
    package struct Mark {
        package let isReset: Bool
        /// The event ID; `nil` if the position has not changed.
        package let id: String?
        /// Whether the watch is still catching up, or cannot follow one of its partitions.
        package let isBehind: Bool
    }

    /// How early a heartbeat may be sent. The node reports to a watch once a second, so a heartbeat that is almost due
    /// would otherwise be a second late.
    private static let tolerance = Duration.milliseconds(400)

    private let heartbeat: Duration
    private var wasBehind: Bool = false
    private var nextHeartbeatAt = ContinuousClock.now
    /// The earliest time at which changes cause another event ID to be sent. After a broken connection, the events that
    /// followed the last ID are repeated, so IDs are sent more often the shorter they are.
    private var nextIDAt = ContinuousClock.now
    /// Whether changes were sent after the last ID.
    private var hasChanges: Bool = false
    private var lastCursor: WatchCursor?
    /// The latest report, without its changes. It holds the position after the changes so far.
    private var reached: WatchReport?
    private var ids: WatchIDs

    package init(_ ids: WatchIDs, heartbeat: Duration = .seconds(1)) {
        self.ids = ids
        self.heartbeat = heartbeat
    }

    /// Parses the position that a client sends to resume.
    package static func cursor(_ text: String?) throws(Problem) -> WatchCursor? {
        guard let text, !text.isEmpty else { return nil }
        guard let cursor = Base64.decodeURLSafe(Array(text.utf8)).flatMap({ WatchCursor(bytes: $0) }) else {
            throw .badRequest(
                "bad_event_id", "Last-Event-ID is invalid; use the last id from a watch, or omit the header")
        }
        return cursor
    }

    /// The reset or heartbeat to send after the changes of a report, if one is due.
    package mutating func mark(after report: WatchReport) -> Mark? {
        reached = report
        reached?.changes = []
        hasChanges = hasChanges || !report.changes.isEmpty
        let now = ContinuousClock.now
        guard report.isReset || report.isBehind != wasBehind || now >= nextHeartbeatAt || now >= nextIDAt && hasChanges
        else {
            return nil
        }
        return Mark(isReset: report.isReset, id: advance(to: report, now: now), isBehind: report.isBehind)
    }

    /// The final position, so that the client resumes without repeated events.
    package mutating func lastMark() -> Mark? {
        guard let reached, reached.cursor != lastCursor else { return nil }
        return Mark(isReset: false, id: advance(to: reached, now: .now), isBehind: reached.isBehind)
    }

    private mutating func advance(to report: WatchReport, now: ContinuousClock.Instant) -> String? {
        let (bytes, cost) = ids.encode(positionAfter: report)
        let id = report.cursor == lastCursor ? nil : String(decoding: Base64.encodeURLSafe(bytes), as: UTF8.self)
        lastCursor = report.cursor
        wasBehind = report.isBehind
        hasChanges = false
        nextHeartbeatAt = now + heartbeat - Self.tolerance
        nextIDAt = now + .milliseconds(id == nil ? 100 : min(1_000, 100 + cost / 3))
        return id
    }
}
