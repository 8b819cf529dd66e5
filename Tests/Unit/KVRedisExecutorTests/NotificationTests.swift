import KVOperations
import KVProtocols
import Testing

@testable import KVRedisCommands
@testable import KVRedisExecutor

@Suite struct NotificationTests {
    private final class Inbox: Subscriber {
        var messages: [String] = []

        func receive(_ message: Bytes, channel: Bytes, pattern: Bytes?) {
            messages.append("\(channel.text.replacing("__keyevent@", with: "")) \(message.text)")
        }

        /// It stays subscribed, which shows the events that a client would get if it reconnected immediately.
        func disconnectAfterLostEvents() { messages.append("disconnected") }
    }

    private let partition = FakePartition()
    private let inbox = Inbox()
    private let subscriber: FakeListener
    private let writer: FakeListener

    init() throws {
        subscriber = partition.addListener()
        writer = partition.addListener()
        var root = Root()
        root.eventClasses = try EventClasses(parsing: Array("EA".utf8))
        partition.store(root.encoded, at: FakePartition.layout.rootKey)
        let topic = Topic(Array("*".utf8), isPattern: true)
        subscriber.client.subscriptions.add(inbox, to: topic)
        subscriber.client.announce([topic])
        partition.run(for: Notifier.holdMilliseconds + 100)
    }

    private func received(within milliseconds: UInt64 = 100) -> [String] {
        partition.run(for: milliseconds)
        return exchange(&inbox.messages, with: [])
    }

    private func expireInBackground() {
        partition.expire(partition.records.keys.sorted(), at: partition.wallMilliseconds)
    }

    @Test func eventsFollowTheCommitOnceAndInOrderWithMessages() {
        var attempts = 0
        partition.intercept = { [inbox] transaction in
            guard transaction.isWrite, attempts < 2 else { return nil }
            #expect(inbox.messages == [])
            attempts += 1
            return attempts == 1 ? .transacted(false, []) : nil
        }
        writer.nextFates = [.responseLost]
        writer.run("SET a 1", "PUBLISH news x", "DEL a")
        #expect(received() == ["0__:set a", "news x", "0__:del a"])
    }

    /// Ends the leadership as planned. The subscriber reaches the next leader only after a write there.
    private func handOver(lateBy milliseconds: UInt64 = 100) {
        partition.endedLeadership = EndedLeadership(ballot: Ballot(counter: 1, node: NodeID(1)), epoch: 1)
        partition.run(for: 1_000) { [partition] in !partition.application.delaysLeadershipTransfer }
        subscriber.pollFate = .responded(.rejected(.electing))
        partition.failOver()
        writer.run("SET b 1")
        partition.run(for: milliseconds)
        subscriber.pollFate = .delivered
    }

    @Test func aPlannedLeadershipTransferLosesNoEvent() {
        writer.run("SET a 1 PX 50")
        #expect(received() == ["0__:set a", "0__:expire a"])
        expireInBackground()
        handOver()
        writer.run("SET c 1")
        #expect(received() == ["0__:expired a", "0__:set b", "0__:set c"])
        writer.run("SET d 1")
        #expect(received() == ["0__:set d"])
    }

    @Test func aLeadershipTransferWaitsForACommitAndItsEvents() {
        #expect(!partition.application.delaysLeadershipTransfer)
        writer.start("SET a 1")
        partition.run { [partition] in partition.application.delaysLeadershipTransfer }
        partition.run { [partition] in !partition.application.delaysLeadershipTransfer }
        #expect(inbox.messages == ["0__:set a"])
    }

    @Test(arguments: [(false, 100), (nil, 100), (true, 3_100)] as [(Bool?, UInt64)])
    func aSubscriberIsDisconnectedIfEventsMayBeMissingAfterALeadershipTransfer(isDirect: Bool?, delay: UInt64) {
        writer.run("SET a 1")
        #expect(received() == ["0__:set a"])
        partition.isDirectSuccessor = isDirect
        handOver(lateBy: delay)
        #expect(received(within: 1_000) == ["disconnected"])
    }

    @Test func aRequestThatRollsBackHasNoEvents() {
        let long = String(repeating: "k", count: CommandLimits.maximumKeyBytes + 1)
        #expect(writer.run("SET a 1", "MSET b 1 \(long) 2", "SET c 1")?.contains("-ERR") == true)
        #expect(received() == ["0__:set a", "0__:set c"])
    }

    @Test(arguments: ["SET a 2", "APPEND a 2"]) func theExpiredEventPrecedesTheEventOfTheNextWrite(command: String) {
        writer.run("SET a 1 PX 20")
        #expect(received() == ["0__:set a", "0__:expire a"])
        writer.run(command)
        expireInBackground()
        #expect(received() == ["0__:expired a", "0__:\(command.prefix { $0 != " " }.lowercased()) a"])
    }

    @Test func aKeyOverwrittenBeforeItsExpiryHasNoExpiredEvent() {
        writer.run("SET a 1 PX 5000")
        _ = received()
        partition.intercept = { [unowned partition] transaction in
            if transaction.isWrite {
                partition.expire([FakePartition.key("a")], at: partition.wallMilliseconds + 5_000)
            }
            return nil
        }
        writer.run("SET a 2")
        #expect(received() == ["0__:set a"])
    }

    @Test func onlyKeysOfCurrentDatabasesHaveExpiredEvents() {
        let long = String(repeating: "é%", count: 500)
        writer.run("SET flushed 1 PX 200", "FLUSHDB", "SET \(long) 1 PX 200", "SWAPDB 0 3")
        partition.store([1], at: FakePartition.layout.deduplicationKey(listenerID: 1, part: 0), expiresAt: 1)
        partition.store([1], at: FakePartition.key("flushed"), expiresAt: 1)
        _ = received(within: 300)
        expireInBackground()
        #expect(received() == ["3__:expired \(long)"])
    }

    @Test func aNewLeaderWaitsForSubscriptionsBeforeItReportsExpiry() {
        writer.run("SET a 1 PX 20", "SET b 1 PX 20")
        _ = received()
        partition.failOver()
        expireInBackground()
        #expect(received(within: 500) == ["disconnected"])
        writer.run("SET b 2")
        #expect(received(within: Notifier.holdMilliseconds) == ["0__:expired b", "0__:set b", "0__:expired a"])
    }

    @Test func aRestoreChangesTheNotificationSetting() {
        writer.run("SET a 1 PX 20")
        _ = received()
        partition.store(Root().encoded, at: FakePartition.layout.rootKey)
        partition.run(for: 1_100)
        expireInBackground()
        #expect(received() == [])
    }

    @Test func aLargeCommitReportsEveryKey() {
        (partition.limits.maximumWrittenRecords, partition.largeCommits.stepRecords) = (10, 4)
        partition.failOver()
        partition.run(for: 500)
        let keys = (10..<22).map { "k\($0)" }
        #expect(writer.run("MSET " + keys.map { "\($0) 1" }.joined(separator: " ")) == "+OK")
        #expect(received() == keys.map { "0__:set \($0)" })
    }

    @Test func aFailoverDisconnectsOnlyTheSubscribersToEvents() {
        let topics = [("__keyevent@0__:del", false), ("__keyspace@*", true), ("news", false), ("*news", true)]
        let inboxes = topics.map { name, isPattern in
            let (inbox, topic) = (Inbox(), Topic(Array(name.utf8), isPattern: isPattern))
            subscriber.client.subscriptions.add(inbox, to: topic)
            subscriber.client.announce([topic])
            return inbox
        }
        writer.run("SET a 1")
        #expect(received() == ["0__:set a"])
        partition.failOver()
        #expect(received() == ["disconnected"])
        #expect(inboxes.map(\.messages) == [["disconnected"], ["disconnected"], [], []])
    }

    @Test func aCommitWithAnUnknownOutcomeDisconnectsSubscribers() {
        writer.run("SET a 1")
        partition.losesNextOutcome = true
        #expect(writer.run("SET b 1") == "+OK")
        #expect(received() == ["0__:set a", "disconnected"])
    }

    @Test func aSubscriberIsDisconnectedIfItsSubscriptionDoesNotReachTheLeader() {
        let topic = Topic(Array("__keyevent@0__:set".utf8), isPattern: false)
        subscriber.fate = .responded(.rejected(.electing))
        subscriber.client.subscriptions.add(inbox, to: topic)
        subscriber.client.announce([topic])
        #expect(received(within: 2 * FakeListener.timeout) == ["disconnected"])
    }

    @Test(arguments: ["E$x", "E$"]) func aDroppedExpirationDisconnectsSubscribersIfExpiredEventsAreEnabled(
        classes: String
    ) throws {
        var root = Root()
        root.eventClasses = try EventClasses(parsing: Array(classes.utf8))
        partition.store(root.encoded, at: FakePartition.layout.rootKey)
        writer.run("SET a 1")
        #expect(received() == ["0__:set a"])
        partition.droppedExpirationCount += 1
        #expect(received() == (classes == "E$x" ? ["disconnected"] : []))
    }

    /// A group commit and the backlog each hold about 1,090 of these events.
    @Test(arguments: [([1_000], false), ([1_200], true), ([600, 600], true)])
    func eventsThatDoNotFitAreReportedAsAGap(commits: [Int], hasGap: Bool) throws {
        let (listeners, key) = (Listeners(seed: 1, now: 0), Bytes(repeating: 107, count: 60 << 10))
        listeners.subscribe(1, [(Topic(Array("__keyevent@0__:set".utf8), isPattern: false), 1)], at: (1, 0), now: 0)
        let notifier = Notifier(layout: FakePartition.layout, listeners: listeners, now: 0)
        for count in commits {
            let records = RecordSet(
                source: LeaderSource(partition, scanPolicy: .allowed(wallTime: 0)), now: 0, limits: CommandLimits())
            let keyspace = Keyspace(records: records, layout: FakePartition.layout, seed: 1)
            for _ in 0..<count { keyspace.outbox.add(.event("del", key: key, database: 0, channels: .keyevent)) }
            notifier.publishResults(of: keyspace, now: 0)
        }
        notifier.deliver()
        var response = Bytes()
        listeners.receive(Poll(session: 0, receivedEventCount: 0, address: ""), from: 1, isLocal: true, now: 0) {
            if case .response(let bytes) = $0 { response = bytes }
        }
        listeners.respondToPolls(of: partition)
        #expect(try PollReply(decoding: response).events == (hasGap ? [.gap] : []))
    }

    /// Together the events exceed a session's limit.
    @Test func aBurstWaitsForASlowListener() {
        let (listeners, key) = (Listeners(seed: 1, now: 0), Bytes(repeating: 107, count: 60 << 10))
        listeners.subscribe(1, [(Topic(Array("*".utf8), isPattern: true), 1)], at: (1, 0), now: 0)
        let notifier = Notifier(layout: FakePartition.layout, listeners: listeners, now: 0)
        let records = RecordSet(
            source: LeaderSource(partition, scanPolicy: .allowed(wallTime: 0)), now: 0, limits: CommandLimits())
        let keyspace = Keyspace(records: records, layout: FakePartition.layout, seed: 1)
        for _ in 0..<600 { keyspace.outbox.add(.event("del", key: key, database: 0, channels: .keyevent)) }
        notifier.publishResults(of: keyspace, now: 0)
        notifier.deliver()
        #expect(!listeners.isCongested)
        for _ in 0..<600 { notifier.deliver() }
        #expect(listeners.isCongested)
        #expect(listeners.expire(now: 0) == [])
    }
}
