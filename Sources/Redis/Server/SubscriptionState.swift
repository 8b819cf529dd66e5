import KVRedisCommands
import KVRedisExecutor

/// The channels and patterns of one connection.
struct SubscriptionState {
    private let client: DatabaseClient
    private unowned let subscriber: Connection
    /// A client can change its token while it is subscribed, so each topic remembers its quota.
    private var topics: [Topic: (sequence: Int, quota: SubscriptionQuota)] = [:]
    private var sequence = 0
    private(set) var bytes = 0
    private(set) var patternCount: Int = 0

    init(client: DatabaseClient, subscriber: Connection) { (self.client, self.subscriber) = (client, subscriber) }

    var count: Int { topics.count }

    /// Handles (P)SUBSCRIBE and (P)UNSUBSCRIBE. Returns the encoded confirmations, and the topics to announce.
    mutating func change(_ arguments: [Bytes], version: ProtocolVersion, readOnlyToken: String?) throws -> (
        Bytes, [Topic]
    ) {
        let name = arguments[0].keyword
        let (isPattern, isAdding) = (name.hasPrefix("p"), !name.hasSuffix("unsubscribe"))
        var names: ArraySlice<Bytes> = arguments.dropFirst()
        let quota = client.subscriptions.quota(ofReadOnly: readOnlyToken)
        if isAdding {
            // Lazily, so that a command far beyond the quota ends early.
            try quota.check(names.lazy.map { Topic($0, isPattern: isPattern) }.filter { [topics] in topics[$0] == nil })
        }
        if names.isEmpty {
            names =
                topics.filter { $0.key.isPattern == isPattern }.sorted { $0.value.sequence < $1.value.sequence }
                .map(\.key.name)[...]
        }
        guard !names.isEmpty else {
            return (Reply.push([.text(name), .null, .count(count)]).encoded(as: version), [])
        }
        // There may be a million confirmations, so they are written without allocating a reply for each.
        var (head, confirmations, changed): (Bytes, Bytes, [Topic]) = ([], [], [])
        head.appendHeader(version == .resp3 ? ">" : "*", 3)
        Reply.text(name).write(to: &head, as: version)
        confirmations.reserveCapacity(names.reduce(0) { $0 + head.count + $1.count + 20 })
        for name in names {
            if isAdding || !topics.isEmpty, case let topic = Topic(name, isPattern: isPattern),
                isAdding ? add(topic, to: quota) : remove(topic)
            {
                changed.append(topic)
            }
            confirmations += head
            Reply.bulk(name).write(to: &confirmations, as: version)
            confirmations.appendHeader(":", Int64(count))
        }
        return (confirmations, changed)
    }

    mutating func removeAll() {
        let all = Array(topics.keys)
        for topic in all { _ = remove(topic) }
        client.announce(all)
    }

    private mutating func add(_ topic: Topic, to quota: SubscriptionQuota) -> Bool {
        guard topics[topic] == nil else { return false }
        sequence += 1
        topics[topic] = (sequence, quota)
        quota.add(topic)
        if topic.isPattern { patternCount += 1 }
        bytes += topic.name.count + 128
        client.subscriptions.add(subscriber, to: topic)
        return true
    }

    private mutating func remove(_ topic: Topic) -> Bool {
        guard let removed = topics.removeValue(forKey: topic) else { return false }
        removed.quota.remove(topic)
        if topic.isPattern { patternCount -= 1 }
        bytes -= topic.name.count + 128
        client.subscriptions.remove(subscriber, from: topic)
        return true
    }
}
