import KVOperations
import KVRedisCommands
import Testing

@testable import KVRedisExecutor

/// Blocked commands and subscriptions.
@Suite struct EventTests {
    private final class Inbox: Subscriber {
        var messages: [String] = []

        func receive(_ message: Bytes, channel: Bytes, pattern: Bytes?) {
            messages.append(String(decoding: message, as: UTF8.self))
        }

        func disconnectAfterLostEvents() { Issue.record("a subscriber without keyspace events was disconnected") }
    }

    private static let topic = Topic(Array("news".utf8), isPattern: false)

    private let partition = FakePartition()
    private let first: FakeListener
    private let second: FakeListener

    init() {
        first = partition.addListener()
        second = partition.addListener()
    }

    private func block(on listeners: FakeListener..., command: String = "BLPOP queue 0") -> [FakeListener.Result] {
        listeners.map { listener in
            defer { partition.run() }
            return listener.start(command)
        }
    }

    private func jobs(_ results: [FakeListener.Result]) -> [String?] {
        results.map { $0.text.map { "\($0.suffix(1))" } }
    }

    @Test(arguments: [false, true]) func waitersAreServedInOrderOfArrival(afterFailover: Bool) {
        let waiters = block(on: second, first, second, first)
        if afterFailover { partition.failOver() }
        partition.run()
        for job in ["a", "b", "c"] {
            first.run("RPUSH queue \(job)")
            partition.run()
        }
        #expect(jobs(waiters) == ["a", "b", "c", nil])
    }

    @Test func aNewWaiterDoesNotOvertakeAWokenWaiter() {
        let waiters = block(on: first)
        first.fate = .delayed
        second.run("RPUSH queue a")
        let newcomers = block(on: second)
        first.fate = .delivered
        partition.run()
        #expect(jobs(waiters + newcomers) == ["a", nil])
    }

    @Test func theTurnOfACancelledWaiterPassesToTheNext() {
        let waiters = block(on: first, second)
        waiters[0].cancel()
        second.run("RPUSH queue a")
        partition.run()
        #expect(jobs(waiters) == [nil, "a"])
    }

    @Test func anUnreachableWaiterDelaysOtherWaitersForOneSecond() {
        let waiters = block(on: first, second)
        first.fate = .delayed
        second.run("RPUSH queue a")
        partition.run(for: 900)
        #expect(jobs(waiters) == [nil, nil])
        partition.run(for: 200)
        #expect(jobs(waiters) == [nil, "a"])
    }

    @Test func aPushWithAnUnknownOutcomeWakesAWaiter() {
        let waiters = block(on: first)
        partition.losesNextOutcome = true
        #expect(second.run("RPUSH queue a") == ":1")
        partition.run()
        #expect(jobs(waiters) == ["a"])
    }

    @Test func aTimeoutSurvivesAFailover() {
        let waiters = block(on: first, command: "BLPOP queue 1")
        partition.run(for: 400)
        partition.failOver()
        partition.run(for: 450)
        #expect(waiters[0].text == nil)
        partition.run()
        #expect(waiters[0].text == "*-1")
    }

    @Test func aDelayedSubscriptionUpdateDoesNotUndoANewerSubscription() {
        let inbox = Inbox()
        first.nextFates = [.delayed]
        first.client.announce([Self.topic])
        partition.run()
        subscribe(inbox)
        first.deliverDelayed()
        second.run("PUBLISH news a")
        partition.run()
        #expect(inbox.messages == ["a"])
    }

    @Test func aLateAttemptDoesNotUndoASubscriptionOfItsOwnBatch() {
        let listeners = Listeners(seed: 1, now: 0)
        for index in [0, 1, 0] { listeners.subscribe(1, [(Self.topic, index)], at: (7, index), now: 0) }
        #expect(listeners.subscriptions == [[Self.topic: 1]])
    }

    @Test func aDeposedLeaderDoesNotDeliverAMessageAgain() {
        let inbox = Inbox()
        subscribe(inbox)
        second.start("PUBLISH news a")
        // The poll that would acknowledge the message goes to the next leader.
        first.pollFate = .responded(.unknown)
        partition.run()
        let deposed = partition.elect()
        first.pollFate = .delivered
        partition.run()
        partition.elect(deposed)?.stop()
        partition.run()
        second.run("PUBLISH news b")
        partition.run()
        #expect(inbox.messages == ["a", "b"])
    }

    @Test func onlyMatchingMessagesArriveWhenTheLeaderSkipsMatching() {
        let inbox = Inbox()
        let patterns = (0..<20).map {
            Topic(Array("\($0)-\(String(repeating: "*", count: 240))".utf8), isPattern: true)
        }
        for pattern in patterns { first.client.subscriptions.add(inbox, to: pattern) }
        first.client.announce(patterns)
        partition.run()
        let suffix = String(repeating: "x", count: 1_000)
        #expect(second.run("PUBLISH no-\(suffix) a", "PUBLISH 7-\(suffix) b") == ":0 :1")
        partition.run()
        #expect(inbox.messages == ["b"])
    }

    private func subscribe(_ inbox: Inbox) {
        first.client.subscriptions.add(inbox, to: Self.topic)
        first.client.announce([Self.topic])
        partition.run()
    }
}
