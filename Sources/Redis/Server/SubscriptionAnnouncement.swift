import KVRedisCommands
import KVRedisExecutor

/// Announces the subscription change of one (P)SUBSCRIBE or (P)UNSUBSCRIBE command to the executor. The command's
/// replies are held back until the announcement is done, so that a later PUBLISH at any node sees the change.
final class SubscriptionAnnouncement {
    enum Kind {
        /// - Parameter precedesWrites: whether the listener's later writes wait for the announcement too.
        case addition(precedesWrites: Bool)
        case removal
    }

    /// The encoded replies that confirm the change to the client.
    private(set) var confirmations: Bytes
    private(set) var isStarted: Bool = false
    private(set) var isDone: Bool = false
    private let kind: Kind
    private let topics: [Topic]
    private let quota: SubscriptionQuota
    /// The bytes that this announcement has added to the quota's `abandonedBytes`.
    private var abandonedBytes: Int = 0

    init(_ kind: Kind, of topics: [Topic], quota: SubscriptionQuota, confirmations: Bytes) {
        self.kind = kind
        self.topics = topics
        self.quota = quota
        self.confirmations = confirmations
    }

    /// Sends the announcement to the executor.
    /// - Parameter onDone: not called if the announcement is already done when this method returns.
    func start(with databaseClient: DatabaseClient, onDone: @escaping () -> Void) {
        let precedesWrites: Bool = if case .addition(let precedesWrites) = kind { precedesWrites } else { false }
        databaseClient.announce(topics, precedesWrites: precedesWrites) { [self] in
            isDone = true
            quota.abandonedBytes -= abandonedBytes
            if isStarted { onDone() }
        }
        isStarted = true
    }

    /// Lets the announcement continue with no client waiting for it, and charges its size to the quota. A removal that
    /// has not started is sent now, because the executor would otherwise keep counting the subscriber.
    func detach(with databaseClient: DatabaseClient) {
        if case .removal = kind, !isStarted { start(with: databaseClient) {} }
        guard isStarted, !isDone else { return }
        (confirmations, abandonedBytes) = ([], topics.reduce(0) { $0 + $1.memoryBytes })
        quota.abandonedBytes += abandonedBytes
    }
}
