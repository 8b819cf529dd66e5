import KVOperations
import KVRedisCommands

/// Requests from one listener, which the executor runs in order. The executor may stop before the end of the batch, and
/// then responds only to the requests that it ran.
struct Batch: Sendable {
    enum Mode: UInt8 {
        case reads = 0
        /// A batch that may write. If it writes data, it also writes a deduplication record.
        case writes = 1
        /// A resent batch. It always writes a deduplication record, so that an earlier attempt cannot take effect
        /// afterwards.
        case resent = 2
        /// A batch that is sent when the disk is full and has no space for a deduplication record. It only removes
        /// data, and is never resent.
        case deletes = 3
        /// The first attempt of the batch that follows an abandoned batch. Like a resent batch, it always writes a
        /// deduplication record, so that the abandoned batch cannot take effect afterwards. Unlike a resent batch, it
        /// has no earlier attempt, so it does not matter whether an earlier deduplication record has expired.
        case fencing = 4

        var alwaysWritesDeduplicationRecord: Bool { self == .resent || self == .fencing }
    }

    var mode: Mode
    /// The batch number. It increases with each batch of the sender, and is the same for all attempts.
    var number: UInt64
    /// When the first attempt was made, in milliseconds since 1970.
    var sentAt: UInt64
    /// The listener's limit on the size of a value.
    var maximumValueBytes: Int
    var requests: [Request]
}

/// A listener's long poll for events.
struct Poll: Sendable {
    /// The ID of the session, or 0 if there is no session yet. A session is the executor's state for one listener: its
    /// waiters, subscriptions and events.
    var session: UInt64
    /// The number of that session's events that the listener has received.
    var receivedEventCount: UInt64
    /// The `host:port` at which clients reach the listener.
    var address: String
    /// The previous leadership, copied from `PollReply.leadershipEnd` in its leader's last reply. Setting this field
    /// requests all keyspace events since that leadership ended. The listener sets it in every poll until it has
    /// reported its subscriptions.
    var resumesAfter: EndedLeadership?
}

/// A part of an encoded `ListenerMessage`. The response to the last part is the response to the whole message.
struct MessagePart: Sendable {
    static let maximumBytes: Int = 2 << 20
    /// The maximum number of parts, which is enough for the largest request with its watches and the rest of its
    /// pipeline.
    static let maximumCount: Int = 96

    /// The upload's ID, which increases with each message that the sender splits into parts.
    var uploadID: UInt64
    /// Whether the message is a batch in the mode `reads`.
    var isReadBatch: Bool
    var index: Int
    var isLast: Bool
    var bytes: Bytes
}

/// A message from a listener, the server on a node that accepts Redis clients, to the executor that runs its database's
/// commands on the partition's leader.
struct ListenerMessage: Sendable {
    enum Body: Sendable {
        case batch(Batch)
        case poll(Poll)
        /// Requests the executor's `Activity`.
        case probe
        /// A part of a long message.
        case part(MessagePart)
    }

    /// The database's name, as opposed to the number that SELECT chooses (`Request.database`).
    var database: String
    /// The listener's ID, which is random for each listener and process.
    var listenerID: UInt64
    /// The IDs of blocking commands whose clients have left.
    var cancelledWaiters: [UInt64]
    var body: Body
}

/// An executor's current activity.
enum Activity: UInt8 {
    /// The executor is doing nothing that would justify waiting beyond a request's timeout.
    case ordinary = 0
    /// Running or committing a long request.
    case runningLongRequest = 1
    /// Committing or applying a write set.
    case committingWriteSet = 2
}

/// A notification that the executor delivers to a listener in a `PollReply`.
enum Event: Hashable, Sendable {
    /// A blocking command should run again.
    case wake(waiter: UInt64)
    /// A published message or a keyspace event. The second value is its payload.
    case message(channel: Bytes, Bytes)

    /// Reports that keyspace events are missing. Waiters are numbered from 1, so it wakes none.
    static let gap = Event.wake(waiter: 0)

    /// The event's approximate size in memory.
    var bytes: Int { if case .message(let channel, let text) = self { channel.count + text.count + 64 } else { 16 } }
}

/// The executor's response to a `Poll`.
struct PollReply: Sendable {
    /// The session's ID. If it differs from the ID in the poll, the listener must register its waiters and
    /// subscriptions again.
    var session: UInt64
    /// The number of the session's events that precede `events`.
    var offset: UInt64
    var events: [Event]
    /// The listeners that have polled this executor recently.
    var listeners: [ListenerAddress]
    /// Whether the session begins with all keyspace events after the poll's `resumesAfter`.
    var isResumed = false
    /// Identifies the leadership that is ending. It is set only in the leader's last reply, and only if the listener
    /// has then received all events of its session.
    var leadershipEnd: EndedLeadership?
}

/// A listener that has polled recently.
package struct ListenerAddress: Hashable, Sendable {
    /// The listener's `host:port`.
    package var address: String
    /// Whether the listener runs on the leader of the database's partition.
    package var isOnLeaderNode: Bool
}
