package import KVRedisCommands

/// Limits the total subscriptions of a group of clients at one listener. Each read-only token has its own quota, so it
/// cannot use up the quota of other clients.
package final class SubscriptionQuota {
    package struct Limits: Sendable {
        package var topics = 100_000
        /// The maximum number of distinct patterns. Every published message is matched against every pattern.
        package var patterns = 1_024
        /// The maximum number of bytes after the first `*`, summed over all patterns. A match may compare these bytes
        /// once for each byte of the channel.
        package var wildcardBytes = 16 << 10
        /// The maximum number of patterns, counted once for each subscriber. One message can cause this many
        /// deliveries.
        package var patternSubscriptions = Int.max

        /// The limits of the quota that all clients without a read-only token share.
        package static let shared = Limits()
        package static let readOnly = Limits(wildcardBytes: 4 << 10, patternSubscriptions: 32_768)
    }

    /// The size of the subscription changes whose clients have stopped waiting, but which are still being announced to
    /// the executor.
    package var abandonedBytes: Int = 0
    private let limits: Limits
    private var subscriberCounts: [Topic: Int] = [:]
    private var usage = Limits(topics: 0, patterns: 0, wildcardBytes: 0, patternSubscriptions: 0)

    package init(_ limits: Limits) { self.limits = limits }

    /// Throws if adding these topics would exceed a limit. The client must not be subscribed to them yet.
    package func check(_ topics: some Sequence<Topic>) throws(CommandError) {
        var (projected, seen): (Limits, Set<Topic>) = (usage, [])
        for topic in topics where seen.insert(topic).inserted {
            let limit = topic.isPattern ? CommandLimits.maximumPatternBytes : CommandLimits.maximumChannelBytes
            guard topic.name.count <= limit else { throw CommandError("the name is longer than \(limit) bytes") }
            projected.adjust(topic, 1, isOnlySubscriber: subscriberCounts[topic] == nil)
            guard projected.topics <= limits.topics, projected.patterns <= limits.patterns else {
                throw CommandError(
                    "a listener supports at most \(limits.topics) channels and \(limits.patterns) patterns, counted separately for each read-only token"
                )
            }
        }
        guard projected.wildcardBytes <= limits.wildcardBytes else {
            throw CommandError(
                "the patterns at this listener would have more than \(limits.wildcardBytes) bytes after their first *; use fewer or shorter patterns"
            )
        }
        guard projected.patternSubscriptions <= limits.patternSubscriptions else {
            throw CommandError(
                "a read-only token is limited to \(limits.patternSubscriptions) pattern subscriptions at a listener")
        }
    }

    package func add(_ topic: Topic) {
        usage.adjust(topic, 1, isOnlySubscriber: subscriberCounts[topic] == nil)
        subscriberCounts[topic, default: 0] += 1
    }

    package func remove(_ topic: Topic) {
        guard let count = subscriberCounts[topic] else { return }
        usage.adjust(topic, -1, isOnlySubscriber: count == 1)
        subscriberCounts[topic] = count == 1 ? nil : count - 1
    }
}

extension Topic {
    /// The topic's approximate size in memory, including its entries in a listener's tables.
    package var memoryBytes: Int { name.count + 128 }
}

extension SubscriptionQuota.Limits {
    /// Adds `change` to the usage. `isOnlySubscriber` means that the topic gains its first subscriber or loses its
    /// last.
    fileprivate mutating func adjust(_ topic: Topic, _ change: Int, isOnlySubscriber: Bool) {
        if topic.isPattern { patternSubscriptions += change }
        guard isOnlySubscriber else { return }
        topics += change
        guard topic.isPattern else { return }
        patterns += change
        wildcardBytes += change * topic.name.drop { $0 != UInt8(ascii: "*") }.dropFirst().count
    }
}
