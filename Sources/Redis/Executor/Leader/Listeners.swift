import KVOperations
import KVProtocols
import KVRedisCommands

/// The executor's sessions with the Redis listeners: their subscriptions, and the events that they poll for. A listener
/// is the server on a node that accepts Redis clients and forwards their requests. Each listener is identified by its
/// `listenerID`.
final class Listeners {
    /// The position of a request among those that a listener has sent through one `Lane`: the batch number, and the
    /// index in that batch.
    typealias Position = (batch: UInt64, index: Int)

    private final class Session {
        let listenerID: UInt64
        let id: UInt64
        var seenAt: UInt64
        var address: ListenerAddress?
        /// The number of the listener's clients that subscribe to each topic.
        var topics: [Topic: Int] = [:]
        var patterns: [Bytes: Glob] = [:]
        var patternBytes = 0
        /// The position of the last request that changed `topics`.
        var lastReportPosition: Position = (0, 0)
        /// The events that the listener has not acknowledged. `acknowledgedCount` is the number of earlier events.
        var events: [Event] = []
        var acknowledgedCount: UInt64 = 0
        var eventBytes = 0
        /// The poll that awaits a response, and the time at which it gets one even without events.
        var openPoll: (due: UInt64, reply: (ApplicationReply) -> Void)?
        var respondedAt: UInt64?
        /// The end of the previous leadership, if the open poll asks to resume the events from there.
        var requestedResumePoint: EndedLeadership?
        /// The end of the leadership from which the session has actually resumed the events.
        var actualResumePoint: EndedLeadership?
        /// Whether the session gets all keyspace events. True from a resumption until the listener has reported its
        /// subscriptions.
        var receivesAllEvents = false

        var isSubscribed: Bool { receivesAllEvents || !topics.isEmpty }

        init(listenerID: UInt64, id: UInt64, now: UInt64) {
            self.listenerID = listenerID
            self.id = id
            seenAt = now
        }
    }

    /// How long a poll is held open, in milliseconds.
    static let pollMilliseconds: UInt64 = 500
    /// The time without a message from a listener after which its session expires.
    private static let sessionTimeoutMilliseconds: UInt64 = 3_000
    /// The time within which a healthy listener polls again.
    private static let roundTripMilliseconds: UInt64 = 150
    /// The size limit of a session's unacknowledged events. A listener that is further behind loses its session and
    /// these events.
    private static let maximumEventBytes = 32 << 20
    private static let pollReplyBytes = 4 << 20
    /// The maximum number of byte comparisons for matching one group commit's messages against patterns on the event
    /// loop.
    private static let maximumMatchingSteps = 4 << 20

    /// The sessions. There is one for each node, so a linear search is fast.
    private var sessions: [Session] = []
    private var random: SplitMix64
    private var earlyEvents: EarlyEvents
    /// The number of subscribers of each pattern, over all sessions. There are no such totals for channels, so that
    /// ending a session with many channels is fast.
    private(set) var subscriberCountsByPattern: [Bytes: Int] = [:]

    init(seed: UInt64, now: UInt64) {
        random = SplitMix64(seed: seed)
        earlyEvents = EarlyEvents(now: now)
    }

    var isEmpty: Bool { sessions.isEmpty }
    /// For each listener, the number of subscribed clients by topic.
    var subscriptions: [[Topic: Int]] { sessions.map(\.topics) }
    var hasSubscriptions: Bool { sessions.contains(where: \.isSubscribed) }
    /// Whether any listener may want keyspace events, including a listener that has not connected yet.
    var expectsEvents: Bool { earlyEvents.events != nil || hasSubscriptions }
    /// Whether a listener has more events waiting than its next two polls can return.
    var isCongested: Bool { sessions.contains { $0.eventBytes > 2 * Self.pollReplyBytes } }

    /// Whether `stop` could deliver the remaining events: each listener with subscribers has an open poll and no queued
    /// events. A listener that has not polled again within `roundTripMilliseconds` is probably gone, and is ignored.
    func isCaughtUp(now: UInt64) -> Bool {
        sessions.allSatisfy { session in
            guard session.isSubscribed else { return true }
            return session.openPoll == nil
                ? now >= (session.respondedAt ?? session.seenAt) + Self.roundTripMilliseconds : session.events.isEmpty
        }
    }

    /// Keeps the listener's session alive, or starts one, and returns the session's ID.
    @discardableResult
    func refreshSession(_ listenerID: UInt64, now: UInt64) -> UInt64 { session(of: listenerID, now: now).id }

    private func session(of listenerID: UInt64, now: UInt64) -> Session {
        if let session = sessions.first(where: { $0.listenerID == listenerID }) {
            session.seenAt = max(session.seenAt, now)
            return session
        }
        let session = Session(listenerID: listenerID, id: random.next() | 1, now: now)
        sessions.append(session)
        return session
    }

    // MARK: Subscriptions

    /// Applies a listener's report of its subscriptions, unless the report is outdated. A listener may send a batch
    /// more than once, and a delayed attempt must not undo a newer report. The newer report may even be later in the
    /// same batch, because the delayed attempt may not run the whole batch.
    func subscribe(_ listenerID: UInt64, _ changes: [(topic: Topic, clients: Int)], at position: Position, now: UInt64)
    {
        let session = session(of: listenerID, now: now)
        guard position >= session.lastReportPosition else { return }
        session.lastReportPosition = position
        for (topic, clients) in changes { setSubscribers(topic, count: clients, in: session) }
    }

    private func setSubscribers(_ topic: Topic, count: Int, in session: Session) {
        let previous =
            count > 0 ? session.topics.updateValue(count, forKey: topic) : session.topics.removeValue(forKey: topic)
        guard topic.isPattern else { return }
        let (oldPatternCount, total) = (
            session.patterns.count, (subscriberCountsByPattern[topic.name] ?? 0) + count - (previous ?? 0)
        )
        session.patterns[topic.name] = count > 0 ? Glob(topic.name) : nil
        session.patternBytes += (session.patterns.count - oldPatternCount) * (topic.name.count + 16)
        subscriberCountsByPattern[topic.name] = total > 0 ? total : nil
    }

    // MARK: Events

    /// Queues messages for the subscribed listeners. Pattern matching here only saves traffic, because each listener
    /// matches again. When matching could take long, listeners with patterns get every message.
    func publish(_ publications: [(channel: Bytes, message: Bytes)]) {
        var steps = 0
        for (channel, message) in publications {
            let topic = Topic(channel, isPattern: false)
            let event = Event.message(channel: channel, message)
            earlyEvents.add(event)
            for session in sessions {
                if session.topics[topic] == nil, !(session.receivesAllEvents && event.isKeyspaceEvent) {
                    steps += session.patternBytes * (channel.count + 1)
                    guard
                        session.patterns.values.contains(where: {
                            steps > Self.maximumMatchingSteps || $0.matches(channel)
                        })
                    else { continue }
                }
                add(event, to: session)
            }
        }
    }

    /// Notifies the listeners that keyspace events are missing.
    func reportGap() {
        earlyEvents.add(.gap)
        for session in sessions where session.isSubscribed { add(.gap, to: session) }
    }

    func wake(_ waiters: [WaitList.ID]) {
        for waiter in waiters {
            guard let session = sessions.first(where: { $0.listenerID == waiter.listenerID }) else { continue }
            add(.wake(waiter: waiter.number), to: session)
        }
    }

    private func add(_ event: Event, to session: Session) {
        session.events.append(event)
        session.eventBytes += event.bytes
    }

    func receive(
        _ poll: Poll, from listenerID: UInt64, isLocal: Bool, now: UInt64, reply: @escaping (ApplicationReply) -> Void
    ) {
        let session = session(of: listenerID, now: now)
        session.openPoll?.reply(.unknown)
        session.address = ListenerAddress(address: poll.address, isOnLeaderNode: isLocal)
        session.requestedResumePoint = poll.session == session.id ? nil : poll.resumesAfter
        guard poll.session == session.id else { return session.openPoll = (now, reply) }
        if poll.resumesAfter == nil { session.receivesAllEvents = false }
        let count = Int(
            min(
                poll.receivedEventCount - min(poll.receivedEventCount, session.acknowledgedCount),
                UInt64(session.events.count)))
        session.eventBytes -= session.events[..<count].reduce(0) { $0 + $1.bytes }
        session.events.removeFirst(count)
        session.acknowledgedCount += UInt64(count)
        session.openPoll = (now + Self.pollMilliseconds, reply)
    }

    /// Responds to the open polls that have events, or have been held for long enough.
    func respondToPolls(of host: any ApplicationHost) {
        for session in sessions {
            guard let poll = session.openPoll, host.now >= poll.due || !session.events.isEmpty else { continue }
            // Keep the poll open, because a leader that steps down needs an open poll to send its last response.
            if session.events.isEmpty, host.isSteppingDown { continue }
            if let end = session.requestedResumePoint, session.respondedAt == nil {
                let follows = host.directlyFollows(end)
                if follows == nil, host.now < poll.due + Self.pollMilliseconds { continue }
                if follows == true { resume(session, after: end) }
            }
            session.respondedAt = host.now
            respond(session, end: nil)
        }
    }

    /// Continues the previous leadership's event stream in this session. The session starts with the early events,
    /// which are the keyspace events since this executor started. Keyspace events that are already queued in the
    /// session are removed, because the early events include them.
    private func resume(_ session: Session, after end: EndedLeadership) {
        guard let events = earlyEvents.events else { return }
        session.events = events + session.events.filter { !$0.isKeyspaceEvent }
        session.eventBytes = session.events.reduce(0) { $0 + $1.bytes }
        (session.actualResumePoint, session.receivesAllEvents) = (end, true)
    }

    private func respond(_ session: Session, end: EndedLeadership?) {
        var bytes = 0
        let events = session.events.prefix { event in
            defer { bytes += event.bytes }
            return bytes < Self.pollReplyBytes
        }
        let pollReply = PollReply(
            session: session.id, offset: session.acknowledgedCount, events: Array(events),
            listeners: sessions.compactMap(\.address),
            isResumed: session.actualResumePoint != nil && session.actualResumePoint == session.requestedResumePoint,
            leadershipEnd: events.count == session.events.count ? end : nil)
        session.openPoll.take()?.reply(.response(pollReply.encoded))
    }

    /// Ends the sessions of listeners that are inactive or too far behind, and returns the IDs of those listeners.
    func expire(now: UInt64) -> Set<UInt64> {
        earlyEvents.expire(now: now)
        let ended = sessions.filter {
            now >= $0.seenAt + Self.sessionTimeoutMilliseconds || $0.eventBytes > Self.maximumEventBytes
        }
        for session in ended {
            // Discard the early events, because a new session of the same listener would deliver them again.
            if session.actualResumePoint != nil { earlyEvents.discard() }
            for name in session.patterns.keys { setSubscribers(Topic(name, isPattern: true), count: 0, in: session) }
            session.openPoll?.reply(.unknown)
        }
        sessions.removeAll { session in ended.contains { $0 === session } }
        return Set(ended.map(\.listenerID))
    }

    /// Completes all open polls at the end of the leadership.
    /// - Parameter end: the ending leadership, from which the listeners can resume at the next leader; `nil` if the
    ///   sessions may lack some of its events.
    func stop(at end: EndedLeadership?) {
        for session in sessions where end != nil { respond(session, end: end) }
        for session in sessions { session.openPoll.take()?.reply(.rejected(.notLeader(leader: nil))) }
    }
}
