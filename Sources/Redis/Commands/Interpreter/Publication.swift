/// A message for subscribers, which is delivered once the group commit that produced it is durable.
package enum Publication: Sendable {
    /// A message from PUBLISH. The unlabelled value is its payload.
    case message(channel: Bytes, Bytes)
    /// A keyspace event. The unlabelled value is its name, such as `del`. The names of its channels are built only on
    /// delivery, because one command can emit hundreds of thousands of events.
    case event(String, key: Bytes, database: Int, channels: EventClasses)

    /// The memory limit for the publications of a group commit, and for the publications that await delivery. Keyspace
    /// events beyond the limit are dropped, so that they never make a command fail.
    package static let maximumBytes: Int = 64 << 20

    /// Whether a channel or pattern starts with the prefix of the keyspace event channels.
    package static func hasEventPrefix(_ name: Bytes) -> Bool { name.starts(with: "__key".utf8) }

    package var isEvent: Bool { if case .event = self { true } else { false } }

    /// The publication's approximate size in memory.
    package var memoryBytes: Int {
        switch self {
        case .message(let channel, let message): channel.count + message.count + 64
        case .event(_, let key, _, _): key.count + 64
        }
    }

    /// The messages to deliver. A keyspace event has one message for each of its two channels (`__keyspace` and
    /// `__keyevent`) that is enabled.
    package var messages: [(channel: Bytes, message: Bytes)] {
        switch self {
        case .message(let channel, let message):
            return [(channel, message)]
        case .event(let name, let key, let database, let channels):
            var messages: [(channel: Bytes, message: Bytes)] = []
            let prefix: Bytes = channels.contains(.keyspace) ? Array("__keyspace@\(database)__:".utf8) : []
            // Skip a channel name that exceeds the length limit. The limits on patterns alone do not bound the time
            // that matching them against the name takes.
            if !prefix.isEmpty, prefix.count + key.count <= CommandLimits.maximumChannelBytes {
                messages.append((prefix + key, Array(name.utf8)))
            }
            if channels.contains(.keyevent) { messages.append((Array("__keyevent@\(database)__:\(name)".utf8), key)) }
            return messages
        }
    }
}

/// The publications of a group commit, in order.
package struct Outbox {
    package private(set) var publications: [Publication] = []
    /// Whether an event was dropped because it exceeded the memory limit.
    package private(set) var hasOverflowed = false
    private var memoryBytes: Int = 0

    package var count: Int { publications.count }

    mutating func add(_ publication: Publication) {
        guard !publication.isEvent || memoryBytes + publication.memoryBytes <= Publication.maximumBytes else {
            return hasOverflowed = true
        }
        publications.append(publication)
        memoryBytes += publication.memoryBytes
    }

    /// Keeps only the first `count` publications.
    package mutating func rollBack(to count: Int) {
        while publications.count > count, let last = publications.popLast() { memoryBytes -= last.memoryBytes }
    }
}
