import KVOperations
import KVProtocols
import KVRedisCommands

/// The executor's sessions with the listeners: their subscriptions, and the events that they poll for.
final class Listeners {
    /// The place of a request among all those of its lane.
    typealias Position = (batch: UInt64, index: Int)

    private final class Session {
        let sender: UInt64
        let id: UInt64
        var seenAt: UInt64
        var address: ListenerAddress?
        var topics: [Topic: Int] = [:]
        var patterns: [Bytes: Glob] = [:]
        var patternBytes = 0
        /// The last request that changed the topics.
        var lastReport: Position = (0, 0)
        /// Unacknowledged events, and the number of those before them.
        var events: [Event] = []
        var acknowledged: UInt64 = 0
        var eventBytes = 0
        var poll: (due: UInt64, reply: (ApplicationReply) -> Void)?

        init(sender: UInt64, id: UInt64, now: UInt64) { (self.sender, self.id, seenAt) = (sender, id, now) }
    }

    /// In milliseconds: how long a poll is held, and after how long a silent listener is forgotten.
    static let pollMilliseconds: UInt64 = 500
    private static let silenceMilliseconds: UInt64 = 3_000
    /// A listener that is further behind loses its session, and with it these events.
    private static let maximumEventBytes = 32 << 20
    private static let replyBytes = 4 << 20
    /// The most byte comparisons with patterns that one group commit's messages may cause on the event loop.
    private static let matchingSteps = 4 << 20

    /// There is one for each node, so a linear search is fast.
    private var sessions: [Session] = []
    private var random: SplitMix64
    /// The totals over all sessions. Channels have none, so that ending a session with many of them is fast.
    private(set) var patterns: [Bytes: Int] = [:]

    init(seed: UInt64) { random = SplitMix64(seed: seed) }

    var isEmpty: Bool { sessions.isEmpty }
    var subscriptions: [[Topic: Int]] { sessions.map(\.topics) }
    var hasSubscriptions: Bool { sessions.contains { !$0.topics.isEmpty } }
    /// Whether a listener has more events waiting than its next two polls can return.
    var isCongested: Bool { sessions.contains { $0.eventBytes > 2 * Self.replyBytes } }

    /// The ID of the sender's session, which is started if necessary.
    @discardableResult
    func touch(_ sender: UInt64, now: UInt64) -> UInt64 { session(of: sender, now: now).id }

    private func session(of sender: UInt64, now: UInt64) -> Session {
        if let session = sessions.first(where: { $0.sender == sender }) {
            session.seenAt = max(session.seenAt, now)
            return session
        }
        let session = Session(sender: sender, id: random.next() | 1, now: now)
        sessions.append(session)
        return session
    }

    // MARK: Subscriptions

    /// A late attempt must not undo a newer report, even one of its own batch, which it may not run to the end.
    func subscribe(_ sender: UInt64, _ changes: [(topic: Topic, clients: Int)], at position: Position, now: UInt64) {
        let session = session(of: sender, now: now)
        guard position >= session.lastReport else { return }
        session.lastReport = position
        for (topic, clients) in changes { set(topic, clients: clients, in: session) }
    }

    private func set(_ topic: Topic, clients: Int, in session: Session) {
        let previous =
            clients > 0 ? session.topics.updateValue(clients, forKey: topic) : session.topics.removeValue(forKey: topic)
        guard topic.isPattern else { return }
        let (before, total) = (session.patterns.count, (patterns[topic.name] ?? 0) + clients - (previous ?? 0))
        session.patterns[topic.name] = clients > 0 ? Glob(topic.name) : nil
        session.patternBytes += (session.patterns.count - before) * (topic.name.count + 16)
        patterns[topic.name] = total > 0 ? total : nil
    }

    // MARK: Events

    /// Matching here only saves traffic, because each listener matches again. When it could take long, listeners with
    /// patterns get every message.
    func publish(_ publications: [(channel: Bytes, message: Bytes)]) {
        var steps = 0
        for (channel, message) in publications {
            let topic = Topic(channel, isPattern: false)
            for session in sessions {
                if session.topics[topic] == nil {
                    steps += session.patternBytes * (channel.count + 1)
                    guard session.patterns.values.contains(where: { steps > Self.matchingSteps || $0.matches(channel) })
                    else { continue }
                }
                add(.message(channel: channel, message), to: session)
            }
        }
    }

    /// Tells the listeners that keyspace events are missing.
    func reportGap() {
        for session in sessions where !session.topics.isEmpty { add(.gap, to: session) }
    }

    func wake(_ waiters: [WaitList.ID]) {
        for waiter in waiters {
            guard let session = sessions.first(where: { $0.sender == waiter.sender }) else { continue }
            add(.wake(waiter: waiter.number), to: session)
        }
    }

    private func add(_ event: Event, to session: Session) {
        session.events.append(event)
        session.eventBytes += event.bytes
    }

    func receive(
        _ poll: Poll, from sender: UInt64, isLocal: Bool, now: UInt64, reply: @escaping (ApplicationReply) -> Void
    ) {
        let session = session(of: sender, now: now)
        session.poll?.reply(.unknown)
        session.address = ListenerAddress(address: poll.address, isAtLeader: isLocal)
        guard poll.session == session.id else { return session.poll = (now, reply) }
        let count = Int(min(poll.received - min(poll.received, session.acknowledged), UInt64(session.events.count)))
        session.eventBytes -= session.events[..<count].reduce(0) { $0 + $1.bytes }
        session.events.removeFirst(count)
        session.acknowledged += UInt64(count)
        session.poll = (now + Self.pollMilliseconds, reply)
    }

    /// Answers the polls that have events or are due.
    func answerPolls(now: UInt64) {
        for session in sessions {
            guard let poll = session.poll, now >= poll.due || !session.events.isEmpty else { continue }
            var bytes = 0
            let events = session.events.prefix { event in
                defer { bytes += event.bytes }
                return bytes < Self.replyBytes
            }
            session.poll = nil
            let listeners = sessions.compactMap(\.address)
            let news = PollReply(
                session: session.id, offset: session.acknowledged, events: Array(events), listeners: listeners)
            poll.reply(.response(news.encoded))
        }
    }

    /// Ends the sessions of listeners that are silent or too far behind, and returns their senders.
    func expire(now: UInt64) -> Set<UInt64> {
        let ended = sessions.filter {
            now >= $0.seenAt + Self.silenceMilliseconds || $0.eventBytes > Self.maximumEventBytes
        }
        for session in ended {
            for name in session.patterns.keys { set(Topic(name, isPattern: true), clients: 0, in: session) }
            session.poll?.reply(.unknown)
        }
        sessions.removeAll { session in ended.contains { $0 === session } }
        return Set(ended.map(\.sender))
    }

    func stop() {
        for session in sessions { session.poll.take()?.reply(.refused(.notLeader(leader: nil))) }
    }
}
