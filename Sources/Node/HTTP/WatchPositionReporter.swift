package import KVHTTP
package import KVNode

/// Decides when a watch's stream reports its position, and encodes the position. A client can resume from that position
/// on any node.
package struct WatchPositionReporter {
    /// A `reset` or `heartbeat` event, which tells the client its position.
    package struct PositionEvent {
        package let isReset: Bool
        /// The event ID; `nil` if the position has not changed.
        package let id: String?
        /// Whether the watch is still catching up, or cannot follow one of its partitions.
        package let isBehind: Bool
    }

    /// How early a heartbeat may be sent. The node reports to a watch once a second, so a heartbeat that is almost due
    /// would otherwise be a second late.
    private static let heartbeatTolerance = Duration.milliseconds(400)

    private let heartbeatInterval: Duration
    private var wasBehind: Bool = false
    private var nextHeartbeatAt = ContinuousClock.now
    /// The earliest time at which changes cause another event ID to be sent. Frequent IDs are useful, because a client
    /// that reconnects receives the events after its last ID again. The delay grows with the length of the cursor,
    /// because a long cursor takes more work to encode.
    private var nextIDAt = ContinuousClock.now
    /// Whether changes were sent after the last ID.
    private var hasChangesSinceLastID: Bool = false
    private var lastCursor: WatchCursor?
    /// The latest report, without its changes. It holds the position that follows all changes reported so far.
    private var latestReport: WatchReport?
    private var idEncoder: WatchIDEncoder

    package init(_ idEncoder: WatchIDEncoder, heartbeatInterval: Duration = .seconds(1)) {
        self.idEncoder = idEncoder
        self.heartbeatInterval = heartbeatInterval
    }

    /// Parses the position that a client sends to resume.
    package static func parseCursor(_ text: String?) throws(Problem) -> WatchCursor? {
        guard let text, !text.isEmpty else { return nil }
        guard let cursor = Base64.decodeURLSafe(Array(text.utf8)).flatMap({ WatchCursor(bytes: $0) }) else {
            throw .badRequest(
                "bad_event_id", "Last-Event-ID is invalid; use the last id from a watch, or omit the header")
        }
        return cursor
    }

    /// The reset or heartbeat to send after the changes of a report, if one is due.
    package mutating func positionEvent(after report: WatchReport) -> PositionEvent? {
        latestReport = report
        latestReport?.changes = []
        hasChangesSinceLastID = hasChangesSinceLastID || !report.changes.isEmpty
        let now = ContinuousClock.now
        guard
            report.isReset || report.isPartial || report.isBehind != wasBehind || now >= nextHeartbeatAt
                || now >= nextIDAt && hasChangesSinceLastID
        else {
            return nil
        }
        return PositionEvent(isReset: report.isReset, id: advance(to: report, now: now), isBehind: report.isBehind)
    }

    /// The final position, so that the client resumes without repeated events.
    package mutating func finalPositionEvent() -> PositionEvent? {
        guard let latestReport, latestReport.cursor != lastCursor else { return nil }
        return PositionEvent(isReset: false, id: advance(to: latestReport, now: .now), isBehind: latestReport.isBehind)
    }

    /// Records that the report's position is being sent, and schedules the next heartbeat and ID. Returns the event ID;
    /// `nil` if the position has not changed.
    private mutating func advance(to report: WatchReport, now: ContinuousClock.Instant) -> String? {
        let (bytes, cursorLength) = idEncoder.encode(positionAfter: report)
        let id = report.cursor == lastCursor ? nil : String(decoding: Base64.encodeURLSafe(bytes), as: UTF8.self)
        lastCursor = report.cursor
        wasBehind = report.isBehind
        hasChangesSinceLastID = false
        nextHeartbeatAt = now + heartbeatInterval - Self.heartbeatTolerance
        nextIDAt = now + .milliseconds(id == nil ? 100 : min(1_000, 100 + cursorLength / 3))
        return id
    }
}
