package import KVRedisCommands

/// Receives published messages.
package protocol Subscriber: AnyObject {
    /// Delivers a published message.
    /// - Parameter pattern: the pattern that matched; `nil` for a channel subscription.
    func receive(_ message: Bytes, channel: Bytes, pattern: Bytes?)
    /// Called if the subscriber may have missed keyspace events. The subscriber must end all its subscriptions, so that
    /// its client notices.
    func disconnectAfterLostEvents()
}

/// The subscriptions of a listener's clients.
package final class Subscriptions {
    private let sharedQuota = SubscriptionQuota(.shared)
    private var readOnlyQuotas: [String: SubscriptionQuota] = [:]
    private var subscribers: [Topic: [ObjectIdentifier: any Subscriber]] = [:]
    private var patterns: [(name: Bytes, glob: Glob)] = []
    /// The patterns that have matched a keyspace event. Even `*` is added only when it first matches one, because its
    /// subscribers may want only ordinary published messages.
    private var eventPatterns: Set<Topic> = []

    package var channelCount: Int { subscribers.count - patterns.count }
    package var patternCount: Int { patterns.count }

    /// Returns the quota that applies to a client.
    /// - Parameter token: the name of a read-only token, or `nil` for all other clients.
    package func quota(forReadOnlyToken token: String?) -> SubscriptionQuota {
        guard let token else { return sharedQuota }
        let quota = readOnlyQuotas[token] ?? SubscriptionQuota(.readOnly)
        readOnlyQuotas[token] = quota
        return quota
    }

    package func add(_ subscriber: any Subscriber, to topic: Topic) {
        if topic.isPattern, subscribers[topic] == nil { patterns.append((topic.name, Glob(topic.name))) }
        subscribers[topic, default: [:]][ObjectIdentifier(subscriber)] = subscriber
    }

    package func remove(_ subscriber: any Subscriber, from topic: Topic) {
        subscribers[topic]?[ObjectIdentifier(subscriber)] = nil
        guard subscribers[topic]?.isEmpty == true else { return }
        subscribers[topic] = nil
        guard topic.isPattern else { return }
        patterns.removeAll { $0.name == topic.name }
        eventPatterns.remove(topic)
    }

    /// The request that announces the subscriber counts of these topics to the executor.
    package func subscribeRequest(for topics: [Topic]) -> Request {
        Request(.subscribe(topics.map { ($0, subscriberCount(of: $0)) }))
    }

    func subscriberCount(of topic: Topic) -> Int { subscribers[topic]?.count ?? 0 }

    var topics: [Topic] { Array(subscribers.keys) }

    /// Disconnects the subscribers of those topics in `topics` that carry keyspace events.
    func disconnectEventSubscribers(of topics: some Sequence<Topic>) {
        for topic in topics where Publication.hasEventPrefix(topic.name) || eventPatterns.contains(topic) {
            for subscriber in (subscribers[topic] ?? [:]).values { subscriber.disconnectAfterLostEvents() }
        }
    }

    package func deliver(_ message: Bytes, channel: Bytes) {
        for subscriber in (subscribers[Topic(channel, isPattern: false)] ?? [:]).values {
            subscriber.receive(message, channel: channel, pattern: nil)
        }
        for (name, glob) in patterns where glob.matches(channel) {
            let topic = Topic(name, isPattern: true)
            if Publication.hasEventPrefix(channel), subscribers[topic] != nil { eventPatterns.insert(topic) }
            for subscriber in (subscribers[topic] ?? [:]).values {
                subscriber.receive(message, channel: channel, pattern: name)
            }
        }
    }
}
