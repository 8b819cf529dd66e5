import KVOperations
import KVProtocols
import KVRedisCommands
import Testing

@testable import KVRedisExecutor

/// The errors that clients get when a request cannot be served.
@Suite struct FailureTests {
    private let partition = FakePartition()

    @Test func aRejectedWriteIsRetriedUntilItsDeadline() {
        let listener = partition.addListener()
        listener.fate = .responded(.rejected(.electing))
        let result = listener.start("INCR a")
        partition.run(for: FakeListener.timeout - 20)
        #expect(result.text == nil)
        partition.run(for: 40)
        #expect(result.text == "unavailable")
        #expect(listener.batches.count > 10 && listener.client.isIdle)
    }

    @Test func retriesToAnOverloadedLeaderStopEarlyToAvoidAnUncertainOutcome() {
        let listener = partition.addListener()
        listener.fate = .responded(.rejected(.overloaded))
        let result = listener.start("INCR a")
        partition.run(for: FakeListener.timeout * 7 / 8 - 20)
        #expect(result.text == nil)
        partition.run(for: 40)
        // A further attempt would not get a response in time.
        listener.fate = .delayed
        partition.run(for: FakeListener.timeout)
        #expect(result.text == "unavailable")
    }

    @Test(arguments: [.rejected(.electing), .rejected(.full)] as [ApplicationReply])
    func aRejectionAfterAnUnknownOutcomeIsUncertain(reply: ApplicationReply) {
        let listener = partition.addListener()
        (listener.nextFates, listener.fate) = ([.responseLost], .responded(reply))
        #expect(listener.run("INCR a") == "uncertain")
        #expect(Set(listener.batches.map(\.number)) == [1])
    }

    @Test func aWriteThatWasNeverSentIsNotUncertain() {
        let listener = partition.addListener()
        listener.fate = .delayed
        let pop = listener.start("BRPOP queue 0")
        partition.run()
        #expect(listener.run("INCR a") == "unavailable")
        partition.run(for: 29_000)
        #expect(pop.text == nil)
        partition.run(for: 1_000)
        #expect(pop.text == "uncertain")
    }

    @Test func aReadIsNeverUncertain() {
        let listener = partition.addListener()
        listener.fate = .delayed
        let result = listener.start("GET a")
        partition.run(for: 31_000)
        #expect(result.text == "unavailable")
    }

    @Test func aListingWaitsForACompleteReplica() {
        let listener = partition.addListener()
        listener.run("SET a 1")
        partition.isIncomplete = true
        partition.failOver()
        let rejected = listener.start("KEYS *")
        partition.run(for: 1_100)
        #expect(rejected.text?.hasPrefix("-ERR keys cannot be listed") == true)
        partition.failOver()
        let delayed = listener.start("KEYS *")
        partition.run()
        partition.isIncomplete = false
        partition.run()
        #expect(delayed.text == "*1 $1 a")
    }

    @Test func attemptsThatFailQuicklyDoNotExtendTheTimeout() {
        let listener = partition.addListener()
        listener.nextFates = [.responseLost, .responded(.rejected(.electing)), .delayed]
        #expect(listener.run("INCR a") == ":1")
        #expect(listener.timeouts == [5_000, 5_000, 5_000, 5_000])
    }

    @Test func aFullDiskAcceptsReadsAndDeletes() {
        let (listener, other) = (partition.addListener(), partition.addListener())
        listener.run("SET a 1", "RPUSH list " + (0..<100).map(String.init).joined(separator: " "))
        #expect(!partition.stored("!p/").isEmpty)
        partition.isFull = true
        let (read, write) = (other.start("GET a"), other.start("SET b 1"))
        #expect(listener.run("DEL list") == ":1")
        partition.run()
        #expect(read.text == "$1 1" && write.text?.hasPrefix("-OOM ") == true)
        partition.run(for: 3_000)
        #expect(partition.stored("!p/") + partition.stored("!r/") == [])
        #expect(partition.stored("0/").map { "\($0)" } == ["{test}0/a"])
        partition.isFull = false
        #expect(listener.run("SET b 1") == "+OK")
    }

    @Test func aDeleteOnAFullDiskIsNotResent() {
        let listener = partition.addListener()
        listener.run("SET a 1")
        (partition.isFull, listener.nextFates) = (true, [.delivered, .responseLost])
        #expect(listener.run("DEL a") == "uncertain")
        #expect(listener.batches.map(\.mode) == [.writes, .writes, .deletes])
    }

    @Test func readsThatFillEveryGroupCommitDoNotStarveAWrite() {
        let readers = [partition.addListener(), partition.addListener()]
        let read = "EXISTS " + (0..<1_000).map(String.init).joined(separator: " ")
        let write = partition.addListener().start("SET a 1")
        partition.run(for: 100) {
            for reader in readers { reader.start(read) }
            return write.text != nil
        }
        #expect(write.text == "+OK")
    }
}
