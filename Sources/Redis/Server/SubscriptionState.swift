import KVRedisCommands
import KVRedisExecutor

/// The topics (channels and patterns) to which one connection is subscribed.
struct SubscriptionState {
    private static let backlogError: CommandError = CommandError(
        "more than \(ListenerLimits.maximumAbandonedBytes) bytes of subscription changes are waiting for the leader; retry later"
    )

    private let databaseClient: DatabaseClient
    private unowned let subscriber: Connection
    /// The subscribed topics, each with its position in the order of subscription and the quota that it was charged to.
    /// The quota is stored because a client can change its token while it is subscribed.
    private var topics: [Topic: (sequence: Int, quota: SubscriptionQuota)] = [:]
    private var lastSequence = 0
    private(set) var bytes = 0
    private(set) var patternCount: Int = 0

    init(databaseClient: DatabaseClient, subscriber: Connection) {
        self.databaseClient = databaseClient
        self.subscriber = subscriber
    }

    var count: Int { topics.count }

    /// Whether new subscriptions must be rejected, because too many subscription changes have not reached the leader
    /// yet.
    func isBacklogged(readOnlyTokenName: String?) -> Bool {
        let quota: SubscriptionQuota = databaseClient.subscriptions.quota(forReadOnlyToken: readOnlyTokenName)
        return quota.abandonedBytes + databaseClient.announcementBacklogBytes > ListenerLimits.maximumAbandonedBytes
    }

    /// Handles (P)SUBSCRIBE and (P)UNSUBSCRIBE.
    mutating func applyCommand(_ arguments: [Bytes], version: ProtocolVersion, readOnlyTokenName: String?) throws
        -> SubscriptionAnnouncement
    {
        let name = arguments[0].keyword
        let (isPattern, isAdding) = (name.hasPrefix("p"), !name.hasSuffix("unsubscribe"))
        var names: ArraySlice<Bytes> = arguments.dropFirst()
        let quota = databaseClient.subscriptions.quota(forReadOnlyToken: readOnlyTokenName)
        if isAdding {
            guard !isBacklogged(readOnlyTokenName: readOnlyTokenName) else { throw Self.backlogError }
            // Check lazily, so that a command far beyond the quota fails early.
            try quota.check(names.lazy.map { Topic($0, isPattern: isPattern) }.filter { [topics] in topics[$0] == nil })
        }
        if names.isEmpty {
            names =
                topics.filter { $0.key.isPattern == isPattern }.sorted { $0.value.sequence < $1.value.sequence }
                .map(\.key.name)[...]
        }
        guard !names.isEmpty else {
            let confirmation: Bytes = Reply.push([.text(name), .null, .count(count)]).encoded(as: version)
            return SubscriptionAnnouncement(.removal, of: [], quota: quota, confirmations: confirmation)
        }
        // There may be a million confirmations, so they are written without allocating a reply for each.
        var (confirmationPrefix, confirmations, changed): (Bytes, Bytes, [Topic]) = ([], [], [])
        confirmationPrefix.appendHeader(version == .resp3 ? ">" : "*", 3)
        Reply.text(name).write(to: &confirmationPrefix, as: version)
        confirmations.reserveCapacity(names.reduce(0) { $0 + confirmationPrefix.count + $1.count + 20 })
        for name in names {
            if isAdding || !topics.isEmpty, case let topic = Topic(name, isPattern: isPattern),
                isAdding ? add(topic, to: quota) : remove(topic)
            {
                changed.append(topic)
            }
            confirmations += confirmationPrefix
            Reply.bulk(name).write(to: &confirmations, as: version)
            confirmations.appendHeader(":", Int64(count))
        }
        // A read-only token must not be able to delay writes.
        let kind: SubscriptionAnnouncement.Kind =
            isAdding ? .addition(precedesWrites: readOnlyTokenName == nil) : .removal
        return SubscriptionAnnouncement(kind, of: changed, quota: quota, confirmations: confirmations)
    }

    mutating func removeAll() {
        guard let quota = topics.first?.value.quota else { return }
        let all = Array(topics.keys)
        for topic in all { _ = remove(topic) }
        SubscriptionAnnouncement(.removal, of: all, quota: quota, confirmations: []).detach(with: databaseClient)
    }

    private mutating func add(_ topic: Topic, to quota: SubscriptionQuota) -> Bool {
        guard topics[topic] == nil else { return false }
        lastSequence += 1
        topics[topic] = (lastSequence, quota)
        quota.add(topic)
        if topic.isPattern { patternCount += 1 }
        bytes += topic.memoryBytes
        databaseClient.subscriptions.add(subscriber, to: topic)
        return true
    }

    private mutating func remove(_ topic: Topic) -> Bool {
        guard let removed = topics.removeValue(forKey: topic) else { return false }
        removed.quota.remove(topic)
        if topic.isPattern { patternCount -= 1 }
        bytes -= topic.memoryBytes
        databaseClient.subscriptions.remove(subscriber, from: topic)
        return true
    }
}
