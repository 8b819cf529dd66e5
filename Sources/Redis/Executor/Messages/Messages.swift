import KVOperations
import KVRedisCommands

/// Requests from one listener, which the executor runs in order. The executor may stop early, and responds to the
/// requests that it ran.
struct Batch: Sendable {
    enum Mode: UInt8 {
        case reads = 0
        /// Writes a deduplication record if it writes data.
        case writes = 1
        /// A resend. It always writes a deduplication record, so that an earlier attempt cannot take effect afterwards.
        case repeated = 2
        /// A batch for a full disk, which has no space for a deduplication record. It only removes data, and is never
        /// resent.
        case deletes = 3
        /// The first attempt after an abandoned batch. It also always writes a deduplication record, but never depends
        /// on an earlier record.
        case fencing = 4

        var needsRecord: Bool { self == .repeated || self == .fencing }
    }

    var mode: Mode
    /// The batch number. It increases with each batch of the sender, and is the same for all attempts.
    var number: UInt64
    /// When the first attempt was made, in milliseconds since 1970.
    var sentAt: UInt64
    var valueBytes: Int
    var requests: [Request]
}

/// A listener's long poll for events.
struct Poll: Sendable {
    /// The ID of the session, which is the executor's state for this sender: its waiters, subscriptions and events. 0
    /// if there is no session yet.
    var session: UInt64
    /// The number of that session's events that the listener has received.
    var received: UInt64
    /// The `host:port` at which clients reach the listener.
    var address: String
    /// The end of the previous leadership, as identified by its last reply. It requests all keyspace events since then.
    /// The listener repeats this field until it has reported its subscriptions.
    var resumesAfter: LeadershipEnd?
}

/// A part of an encoded `ListenerMessage`. The response to the last part is the response to the whole message.
struct MessagePart: Sendable {
    static let maximumBytes: Int = 2 << 20
    /// The maximum number of parts, which is enough for the largest request with its watches and the rest of its
    /// pipeline.
    static let maximumCount: Int = 96

    /// The upload's ID, which increases with each divided message of the sender.
    var upload: UInt64
    var isRead: Bool
    var index: Int
    var isLast: Bool
    var bytes: Bytes
}

/// A message from a listener to the executor of its database.
struct ListenerMessage: Sendable {
    enum Body: Sendable {
        case batch(Batch)
        case poll(Poll)
        /// Requests the executor's `Activity`. Needs `ClusterLevel.largeCommits`.
        case probe
        /// A part of a long message. Needs `ClusterLevel.largeCommits`.
        case part(MessagePart)
    }

    var database: String
    /// The listener's ID, which is random for each listener and process.
    var sender: UInt64
    /// The IDs of blocking commands whose clients have left.
    var cancelledWaiters: [UInt64]
    var body: Body
}

/// An executor's current activity.
enum Activity: UInt8 {
    /// Nothing that justifies a wait beyond the timeout.
    case ordinary = 0
    /// Running or committing a long request.
    case working = 1
    /// Committing or applying a write set.
    case committing = 2
}

enum Event: Hashable, Sendable {
    /// A blocking command should run again.
    case wake(waiter: UInt64)
    case message(channel: Bytes, Bytes)

    /// Reports that keyspace events are missing. Waiters are numbered from 1, so a listener of an earlier release
    /// ignores this event.
    static let gap = Event.wake(waiter: 0)

    var bytes: Int { if case .message(let channel, let text) = self { channel.count + text.count + 64 } else { 16 } }
}

struct PollReply: Sendable {
    /// The session's ID. If it differs from the ID in the poll, the listener must register its waiters and
    /// subscriptions again.
    var session: UInt64
    /// The number of the session's events that precede `events`.
    var offset: UInt64
    var events: [Event]
    var listeners: [ListenerAddress]
    /// Whether the session begins with all keyspace events after the poll's `resumesAfter`.
    var isResumed = false
    /// The end of the leadership. It is set in the leadership's last reply, if the session has now received all its
    /// events.
    var end: LeadershipEnd?
}

/// A listener that has polled recently.
package struct ListenerAddress: Hashable, Sendable {
    /// The listener's `host:port`.
    package var address: String
    /// Whether the listener runs on the leader of the database's partition.
    package var isAtLeader: Bool
}
