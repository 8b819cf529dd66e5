import KVRedisCommands
import KVRedisExecutor

/// The channels and patterns of one connection.
struct SubscriptionState {
    private let client: DatabaseClient
    private unowned let subscriber: Connection
    /// The values give the order of subscription.
    private var topics: [Topic: Int] = [:]
    private var sequence = 0
    private(set) var bytes = 0

    init(client: DatabaseClient, subscriber: Connection) { (self.client, self.subscriber) = (client, subscriber) }

    var count: Int { topics.count }
    var patternCount: Int { topics.keys.count(where: \.isPattern) }

    /// Handles (P)SUBSCRIBE and (P)UNSUBSCRIBE. Returns the encoded confirmations, and the topics to announce.
    mutating func change(_ arguments: [Bytes], version: ProtocolVersion) throws -> (Bytes, [Topic]) {
        let name = arguments[0].keyword
        let (isPattern, isAdding) = (name.hasPrefix("p"), !name.hasSuffix("unsubscribe"))
        var named = arguments.dropFirst().map { Topic($0, isPattern: isPattern) }
        if isAdding { try client.subscriptions.check(named) }
        if named.isEmpty {
            named = topics.filter { $0.key.isPattern == isPattern }.sorted { $0.value < $1.value }.map(\.key)
        }
        guard !named.isEmpty else {
            return (Reply.push([.text(name), .null, .count(count)]).encoded(as: version), [])
        }
        var (confirmations, changed) = (Bytes(), [Topic]())
        for topic in named {
            if isAdding ? add(topic) : remove(topic) { changed.append(topic) }
            Reply.push([.text(name), .bulk(topic.name), .count(count)]).write(to: &confirmations, as: version)
        }
        return (confirmations, changed)
    }

    mutating func removeAll() {
        let all = Array(topics.keys)
        for topic in all { _ = remove(topic) }
        client.announce(all)
    }

    private mutating func add(_ topic: Topic) -> Bool {
        guard topics[topic] == nil else { return false }
        sequence += 1
        topics[topic] = sequence
        bytes += topic.name.count + 128
        client.subscriptions.add(subscriber, to: topic)
        return true
    }

    private mutating func remove(_ topic: Topic) -> Bool {
        guard topics.removeValue(forKey: topic) != nil else { return false }
        bytes -= topic.name.count + 128
        client.subscriptions.remove(subscriber, from: topic)
        return true
    }
}
