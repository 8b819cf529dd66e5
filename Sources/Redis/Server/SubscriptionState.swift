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

    init(client: DatabaseClient, subscriber: Connection) { (self.client, self.subscriber) = (client, subscriber) }

    var count: Int { topics.count }
    var patternCount: Int { topics.keys.count(where: \.isPattern) }

    /// Handles (P)SUBSCRIBE and (P)UNSUBSCRIBE. Returns the encoded confirmations, and the topics to announce.
    mutating func change(_ arguments: [Bytes], version: ProtocolVersion, readOnlyToken: String?) throws -> (
        Bytes, [Topic]
    ) {
        let name = arguments[0].keyword
        let (isPattern, isAdding) = (name.hasPrefix("p"), !name.hasSuffix("unsubscribe"))
        var named = arguments.dropFirst().map { Topic($0, isPattern: isPattern) }
        let quota = client.subscriptions.quota(ofReadOnly: readOnlyToken)
        if isAdding { try quota.check(named.filter { topics[$0] == nil }) }
        if named.isEmpty {
            named = topics.filter { $0.key.isPattern == isPattern }.sorted { $0.value.sequence < $1.value.sequence }
                .map(\.key)
        }
        guard !named.isEmpty else {
            return (Reply.push([.text(name), .null, .count(count)]).encoded(as: version), [])
        }
        var (confirmations, changed) = (Bytes(), [Topic]())
        for topic in named {
            if isAdding ? add(topic, to: quota) : remove(topic) { changed.append(topic) }
            Reply.push([.text(name), .bulk(topic.name), .count(count)]).write(to: &confirmations, as: version)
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
        bytes += topic.name.count + 128
        client.subscriptions.add(subscriber, to: topic)
        return true
    }

    private mutating func remove(_ topic: Topic) -> Bool {
        guard let removed = topics.removeValue(forKey: topic) else { return false }
        removed.quota.remove(topic)
        bytes -= topic.name.count + 128
        client.subscriptions.remove(subscriber, from: topic)
        return true
    }
}
