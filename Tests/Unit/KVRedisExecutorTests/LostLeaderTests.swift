import KVOperations
import KVRedisCommands
import Testing

@testable import KVRedisExecutor

/// A request cannot follow the leadership from node to node.
@Suite struct LostLeaderTests {
    private let partition = FakePartition()
    private let listener: FakeListener

    init() {
        listener = partition.addListener()
        listener.run("RPUSH list a b")
    }

    @Test(arguments: [("LRANGE list 0 0", "*1 $1 a"), ("LREM list 0 a", ":1")])
    func oneFailoverAndManyLeadershipTransfersAreInvisibleToTheClient(command: String, reply: String) {
        listener.nextFates = [.responded(.unknown), .leaderLost, .responded(.unknown), .responded(.unknown)]
        #expect(listener.run(command) == reply)
    }

    @Test func aReadIsNotRetriedAfterTwoLeaderFailures() {
        listener.nextFates = [.leaderLost, .leaderLost]
        let results = [listener.start("LRANGE list 0 -1"), listener.start("LLEN list")]
        partition.run()
        #expect(results.map(\.text) == ["suspectedOfLeaderFailure", ":2"])
        #expect(attempts(of: "lrange") == 2)
    }

    @Test func anUnappliedWriteSuspectedOfCrashingLeadersIsNeverApplied() {
        listener.nextFates = [.delayed, .leaderLost, .leaderLost]
        let results = [listener.start("LREM list 0 a"), listener.start("INCR count")]
        partition.run()
        listener.deliverDelayed()
        #expect(results.map(\.text) == ["suspectedOfLeaderFailure", ":1"])
        #expect(attempts(of: "lrem") == 3 && listener.run("LLEN list") == ":2")
    }

    @Test func anAppliedWriteSuspectedOfCrashingLeadersGetsItsReply() {
        listener.nextFates = [.leaderLost, .leaderLostAfterCommit]
        #expect(listener.run("LREM list 0 a") == ":1")
        #expect(attempts(of: "lrem") == 2)
    }

    @Test func evenASimpleCommandIsAbandonedAfterThreeLeaderFailures() {
        listener.fate = .leaderLost
        #expect(listener.run("GET a") == "suspectedOfLeaderFailure")
        #expect(attempts(of: "get") == 3)
    }

    @Test(arguments: [true, false]) func oneLeaderFailureMakesACommandSuspectIfTheLeaderWasStuckButAlive(wasAlive: Bool)
    {
        (listener.nextFates, listener.pingFate) = ([.stuck], wasAlive ? .delivered : .stuck)
        let result = listener.start("LRANGE list 0 0")
        partition.run(for: 600)
        listener.loseLeader()
        partition.run()
        #expect(result.text == (wasAlive ? "suspectedOfLeaderFailure" : "*1 $1 a"))
    }

    @Test func aMemoryIntensiveRequestIsNotRetriedAfterALeaderFailure() {
        var settings = RedisApplication.Settings { nil }
        settings.limits.memoryBytes = 80_000
        partition.elect(RedisApplication(host: partition, settings: settings, seed: 99))?.stop()
        partition.store(Bytes(repeating: 49, count: 20_000), at: FakePartition.key("large"))
        listener.nextFates = [.leaderLost]
        let results = [listener.start("APPEND large 1"), listener.start("INCR count")]
        partition.run()
        #expect(results[0].text?.hasPrefix("-BUSY ") == true && results[1].text == ":1")
        #expect(listener.run("APPEND large 1") == ":20001")
    }

    @Test func aBulkWriteSurvivesTheFailureOfAStuckLeader() {
        partition.limits.memoryBytes = 80_000
        partition.failOver()
        let listener = partition.addListener(timeout: 2_000)
        listener.nextFates = [.stuck]
        let result = listener.start("MSET" + (0..<100).map { " key\($0) 1" }.joined())
        partition.run(for: 600)
        listener.loseLeader()
        partition.run()
        #expect(result.text == "+OK")
    }

    @Test func aLargeBatchHasALongerTimeout() {
        listener.run("SET a " + String(repeating: "x", count: 100_000))
        #expect(listener.timeouts.suffix(2) == [5_000, 5_200])
    }

    @Test func withoutAWorkerThreadLongCommandsAreRejected() {
        partition.hasWorker = false
        #expect(listener.run("EVAL return 0") == "unavailable")
        #expect(listener.run("LLEN list") == ":2")
    }

    private func attempts(of name: String) -> Int {
        listener.batches.flatMap(\.requests).flatMap(\.calls).count { $0.command.name == name }
    }
}
