import KVOperations
package import KVRedisCommands

/// A Redis listener's side of the protocol with its database's executor, which runs the commands at the leader. All
/// connections of the listener share one `DatabaseClient`. It is confined to one thread.
package final class DatabaseClient {
    package struct Settings: Sendable {
        package var database: String
        /// The listener's ID, which identifies its deduplication record. It must be random, and new for each process.
        package var listenerID: UInt64
        /// The `host:port` at which clients reach the listener.
        package var address: String
        /// Milliseconds after which a request without a result fails.
        package var timeout: UInt64
        package var maximumValueBytes: Int
        /// The size above which a message is sent in parts.
        package var maximumUndividedBytes: Int = 40 << 20

        package init(
            database: String, listenerID: UInt64, address: String, timeout: UInt64,
            maximumValueBytes: Int
        ) {
            self.database = database
            self.listenerID = listenerID
            self.address = address
            self.timeout = timeout
            self.maximumValueBytes = maximumValueBytes
        }
    }

    /// A handle with which the caller can cancel or interrupt a submission until it completes.
    package struct Handle {
        /// Stops waiting, so that the completion is never called. Writes may still take effect.
        package let cancel: () -> Void
        /// Makes a blocking command time out now.
        package var interrupt: () -> Void = {}
        fileprivate var submission: Submission?
    }

    /// How many milliseconds a read may wait beyond the timeout. Repeating a read is harmless, so a slow read need not
    /// fail before the client's own timeout.
    private static let extraReadTimeout: UInt64 = 30_000
    private static let pollRetryDelay: UInt64 = 20
    private static let maximumEarlierSessions = 64

    package let subscriptions = Subscriptions()
    package private(set) lazy var census: KeyCensus = KeyCensus(messageSender) { [unowned self] in
        _ = enqueue([$0], from: ClientIdentity(), $1)
    }
    /// All Redis listeners that serve this database, as of the last poll; empty if that poll failed.
    package private(set) var listeners: [ListenerAddress] = []
    /// Called after each poll, when `listeners` is up to date.
    package var onPoll: () -> Void = {}
    private let messageSender: MessageSender
    private let readLane: Lane
    private let writeLane: Lane
    private let barrier: SubscriptionBarrier
    private let blockedCommands: BlockedCommands
    /// The ID of this listener's current session at the executor, from the last successful poll.
    private var session: UInt64 = 0
    private var receivedEventCount: UInt64 = 0
    /// The number of events received in each recent session. A poll may reach a deposed leader again, which then
    /// resends the events that were never acknowledged to it.
    private var earlierSessions: [(id: UInt64, receivedEvents: UInt64)] = []
    /// The point at which the previous leader's leadership ended. Polls ask the leader that succeeds it for all
    /// keyspace events since that point. See `Poll.resumesAfter`.
    private var resumesAfter: EndedLeadership?
    /// When the next poll is due; `nil` while a poll is outstanding.
    private var nextPollAt: UInt64? = 0
    /// The topics to announce to the executor after the next successful poll.
    private var unannouncedTopics: Set<Topic> = []
    /// The size of the topics in `unannouncedTopics`.
    private var unannouncedBytes: Int = 0
    /// The size of the topics whose announcement is being retried.
    private var retriedBytes: Int = 0
    private var isStopped = false

    /// Creates a client.
    /// - Parameter host: must outlive the client.
    package init(host: any ClientHost, settings: Settings) {
        messageSender = MessageSender(host: host, settings: settings)
        readLane = Lane(messageSender, isForWrites: false)
        writeLane = Lane(messageSender, isForWrites: true)
        barrier = SubscriptionBarrier(before: writeLane)
        blockedCommands = BlockedCommands(messageSender) { [readLane, barrier] in
            if $0.requests[0].mayWrite { barrier.add($0) } else { readLane.add($0) }
        }
    }

    /// The size of the subscription changes whose announcement has failed, and has not succeeded since.
    package var announcementBacklogBytes: Int { unannouncedBytes + retriedBytes }
    package var blockedCount: Int { blockedCommands.count }
    package var batchCount: UInt64 { readLane.batchCount + writeLane.batchCount }
    package var resendCount: UInt64 { writeLane.resendCount }
    package var isIdle: Bool { readLane.isIdle && writeLane.isIdle && barrier.isIdle }

    /// Runs requests in order, each at most once. To keep program order, a client must wait for the completion before
    /// it submits more. Writes are durable when their responses arrive.
    /// - Parameter requests: a single request that `mustBeSubmittedAlone`, or any number of other requests.
    package func submit(
        _ requests: [Request], from client: ClientIdentity = ClientIdentity(),
        completion: @escaping (Completion) -> Void
    ) -> Handle {
        if requests.count == 1, case .call(let call) = requests[0].body {
            if call.command.flags.contains(.blocking) {
                let id = blockedCommands.add(requests[0], from: client, completion: completion)
                return Handle(
                    cancel: { [blockedCommands] in blockedCommands.cancel(id) },
                    interrupt: { [blockedCommands] in blockedCommands.interrupt(id) })
            }
            if call.command.flags.contains(.incremental) {
                let command = IncrementalCommand(
                    requests[0], enqueue: { [self] in enqueue($0, from: client, $1) }, completion: completion)
                command.start()
                return Handle(cancel: command.cancel)
            }
        }
        let submission: Submission = enqueue(requests, from: client, completion)
        return Handle(cancel: submission.cancel, submission: submission)
    }

    /// The number of a handle's writes that have never been sent and are queued behind other submissions. Cancelling
    /// the handle prevents these writes from running.
    package func queuedWriteCount(of handle: Handle) -> Int {
        guard let submission = handle.submission, !submission.isSent, !writeLane.isNext(submission) else { return 0 }
        return submission.requests.count
    }

    /// Announces the subscriber counts of these topics to the executor, and keeps trying until that succeeds.
    /// - Parameter precedesWrites: makes later writes wait for the announcement, for at most a third of their timeout.
    /// - Parameter completion: called once the first attempt has succeeded or failed. It does not wait for retries.
    package func announce(_ topics: [Topic], precedesWrites: Bool = false, completion: @escaping () -> Void = {}) {
        guard precedesWrites, !topics.isEmpty, !isStopped else {
            return sendAnnouncement(topics[...], completion: completion)
        }
        let ticket: SubscriptionBarrier.Ticket = barrier.addTicket(
            until: messageSender.host.now + messageSender.settings.timeout / 3)
        sendAnnouncement(topics[...]) { [messageSender] in
            ticket.isAnnounced = true
            messageSender.host.schedule(after: 0)
            completion()
        }
    }

    private func sendAnnouncement(_ topics: ArraySlice<Topic>, completion: @escaping () -> Void) {
        guard !topics.isEmpty, !isStopped else { return completion() }
        let chunk: [Topic] = Array(topics.prefix(1_000))
        _ = enqueue([subscriptions.subscribeRequest(for: chunk)], from: ClientIdentity()) { [self] result in
            guard case .failed = result else {
                return sendAnnouncement(topics.dropFirst(chunk.count), completion: completion)
            }
            subscriptions.disconnectEventSubscribers(of: topics)
            for topic in topics where unannouncedTopics.insert(topic).inserted { unannouncedBytes += topic.memoryBytes }
            completion()
        }
    }

    /// Records that the leader has disappeared. Call this before completing the calls that were waiting for that
    /// leader.
    package func recordLostLeader() {
        readLane.recordLostLeader()
        writeLane.recordLostLeader()
    }

    package func advance() {
        let now = messageSender.host.now
        blockedCommands.advance(now: now)
        if isStopped { census.stop() } else { census.advance(now: now) }
        readLane.advance(now: now)
        barrier.advance(now: now)
        writeLane.advance(now: now)
        guard let dueAt = nextPollAt, !isStopped else { return }
        if now >= dueAt { poll() } else { messageSender.host.schedule(after: dueAt - now) }
    }

    /// Stops polling, and fails the blocked commands. Call this repeatedly until `isIdle` is true.
    package func stop() {
        isStopped = true
        blockedCommands.failWaiting()
    }

    private func enqueue(
        _ requests: [Request], from client: ClientIdentity, _ completion: @escaping (Completion) -> Void
    ) -> Submission {
        let (deadline, isWrite) = (
            messageSender.host.now + messageSender.settings.timeout, requests.contains(where: \.mayWrite)
        )
        let submission = Submission(
            requests, from: client, deadline: deadline, finalDeadline: deadline + (isWrite ? 0 : Self.extraReadTimeout),
            completion: completion)
        if isWrite { barrier.add(submission) } else { readLane.add(submission) }
        return submission
    }

    // MARK: Events

    /// Asks the executor for this listener's next events: published messages, and wake-ups of blocked commands.
    private func poll() {
        nextPollAt = nil
        let poll = Poll(
            session: session, receivedEventCount: receivedEventCount, address: messageSender.settings.address,
            resumesAfter: resumesAfter)
        messageSender.send(.poll(poll), timeout: 4 * Listeners.pollMilliseconds) { [self] reply in
            defer {
                messageSender.host.schedule(after: 0)
                onPoll()
            }
            guard case .response(let bytes) = reply, let pollReply = try? PollReply(decoding: bytes) else {
                nextPollAt = messageSender.host.now + Self.pollRetryDelay
                // `.overloaded` comes from a live leader that is busy with a long request, so keep the list of
                // listeners.
                if reply != .rejected(.overloaded) { listeners = [] }
                return
            }
            (nextPollAt, listeners) = (0, pollReply.listeners)
            receive(pollReply)
        }
    }

    private func receive(_ pollReply: PollReply) {
        var sentResumePoint: EndedLeadership?
        if pollReply.session != session {
            earlierSessions = earlierSessions.suffix(Self.maximumEarlierSessions - 1) + [(session, receivedEventCount)]
            session = pollReply.session
            receivedEventCount = earlierSessions.last { $0.id == pollReply.session }?.receivedEvents ?? 0
            blockedCommands.begin(session: session)
            // Subscribers may have missed keyspace events, unless the new session resumes where the previous one ended.
            // Otherwise it has collected no events so far, and the previous session may have ended with undelivered
            // events.
            if !pollReply.isResumed { subscriptions.disconnectEventSubscribers(of: subscriptions.topics) }
            sentResumePoint = resumesAfter
            // Announce only the current topics, whose number the quotas limit. Earlier unsubscribes need no
            // announcement, because a new session starts without subscribers.
            (unannouncedTopics, unannouncedBytes) = (Set(subscriptions.topics), 0)
        }
        let bytes: Int = exchange(&unannouncedBytes, with: 0)
        retriedBytes += bytes
        announce(Array(exchange(&unannouncedTopics, with: []))) { [self, sentResumePoint] in
            retriedBytes -= bytes
            if resumesAfter == sentResumePoint { resumesAfter = nil }
        }
        if let end = pollReply.leadershipEnd { resumesAfter = end }
        let duplicateCount = Int(clamping: receivedEventCount - min(receivedEventCount, pollReply.offset))
        receivedEventCount = max(receivedEventCount, pollReply.offset + UInt64(pollReply.events.count))
        for event in pollReply.events.dropFirst(duplicateCount) {
            switch event {
            case .gap: subscriptions.disconnectEventSubscribers(of: subscriptions.topics)
            case .wake(let waiter): blockedCommands.wake(waiter)
            case .message(let channel, let message): subscriptions.deliver(message, channel: channel)
            }
        }
    }
}
