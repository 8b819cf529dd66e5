import KVRedisCommands

/// The keyspace events since an executor started. They are kept briefly for listeners that switch over from the
/// previous leader, so that the subscribers of those listeners miss no events.
struct EarlyEvents {
    /// The events are discarded after `retentionMilliseconds`, or as soon as they exceed `maximumBytes`. A listener
    /// that switches over after that must disconnect the clients that have subscribed to keyspace events.
    private static let retentionMilliseconds: UInt64 = 3_000
    private static let maximumBytes = 8 << 20

    /// The events; `nil` once they have been discarded.
    private(set) var events: [Event]? = []
    private var bytes = 0
    private let keptUntil: UInt64

    init(now: UInt64) { keptUntil = now + Self.retentionMilliseconds }

    mutating func add(_ event: Event) {
        guard events != nil, event.isKeyspaceEvent else { return }
        bytes += event.bytes
        if bytes <= Self.maximumBytes { events?.append(event) } else { events = nil }
    }

    mutating func expire(now: UInt64) { if now >= keptUntil { discard() } }
    mutating func discard() { events = nil }
}

extension Event {
    /// Whether this is a keyspace event, or the notice of a gap in keyspace events.
    var isKeyspaceEvent: Bool {
        if case .message(let channel, _) = self { Publication.hasEventPrefix(channel) } else { self == .gap }
    }
}
