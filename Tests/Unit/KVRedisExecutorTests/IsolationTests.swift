import KVOperations
import KVProtocols
import KVRedisCommands
import Testing

@testable import KVRedisExecutor

/// One client's conflicts and slow commands do not fail the commands of other clients.
@Suite struct IsolationTests {
    private static let reader = ClientIdentity(token: "reader", connection: 1)

    private let partition = FakePartition()
    private let first: FakeListener
    private let second: FakeListener

    init() {
        first = partition.addListener()
        second = partition.addListener()
        partition.run()
    }

    @Test func aReadOfKeysThatKeepExpiringFinishes() {
        let names = (0..<200).map { "key\($0)" }
        for (index, name) in names.enumerated() {
            partition.store(
                [49], at: FakePartition.key(name), expiresAt: partition.wallMilliseconds + 4 * UInt64(index + 1))
        }
        let result = first.start("EXISTS " + names.joined(separator: " "))
        partition.run(for: 40)
        // The second attempt runs after 15 ms.
        #expect(result.text == ":197")
        #expect(partition.heldWall == nil)
    }

    @Test func waitingReadsAreSentBeforeEarlierRepliesAreDelivered() {
        first.run("SET b 2")
        let earlierBatches = first.batches.count
        var batchesAtReply: Int?
        _ = first.client.submit([Request(.call(Request.Call(words: "GET a")))]) { [first] _ in
            batchesAtReply = first.batches.count - earlierBatches
        }
        first.client.advance()
        let waiting = first.start("GET b")
        partition.run(for: 40)
        #expect(batchesAtReply == 2 && waiting.text == "$1 2")
    }

    @Test func onlyTheConflictingRequestFails() {
        partition.volatileKeys = [FakePartition.key("hot")]
        let before = (0..<5).map { _ in first.start("INCR a") }
        let conflicting = first.start("INCR hot")
        let others = [first.start("INCR a"), second.start("INCR b")]
        partition.run(for: 400)
        #expect((before + others).map(\.text) == [":1", ":2", ":3", ":4", ":5", ":6", ":1"])
        #expect(conflicting.text?.hasPrefix("-BUSY the command was not applied") == true)
        #expect(partition.records[FakePartition.key("hot")]?.value == [49])
    }

    @Test func queuedReadsDoNotTimeOutWhileTheLeaderMakesProgress() {
        partition.listingTime = 300
        let results = (0..<10).map { _ in first.start("KEYS *") }
        partition.run(for: 300)
        #expect(results.allSatisfy { $0.text == "*0" })
    }

    @Test func queuedReadsFailWithoutALeader() {
        first.fate = .responded(.rejected(.electing))
        #expect(first.run("GET a") == "unavailable")
    }

    @Test func slowReadsLeaveTimeForWrites() {
        partition.listingTime = 400
        let scans = (0..<6).map { _ in first.start("KEYS *") }
        var writes = [second.start("INCR a")]
        partition.run(for: 2_000) {
            writes.append(second.start("INCR a"))
            return scans.allSatisfy { $0.text != nil }
        }
        partition.run()
        #expect(scans.allSatisfy { $0.text?.hasPrefix("*") == true })
        #expect(writes.map(\.text) == writes.indices.map { ":\($0 + 1)" })
    }

    @Test func readsAreScheduledFairlyAcrossTokens() {
        partition.listingTime = 300
        for number in 0..<10 { first.start("KEYS *", from: ClientIdentity(token: "reader", connection: number)) }
        let read = first.start("GET a")
        partition.run(for: 300) { read.text != nil }
        #expect(read.text == "$-1" && partition.listings == 1)
    }

    @Test func scriptsFromAReadOnlyTokenAreBatchedAsReads() {
        let script = Request(.call(Request.Call(words: "EVAL return 0")), isWritePermitted: false)
        _ = first.client.submit([script], from: Self.reader) { _ in }
        partition.run()
        #expect(first.batches.map(\.mode) == [.reads])
    }

    @Test(arguments: [true, false]) func aReadOnlyTokenCannotDelayWritesForLong(isWritePermitted: Bool) {
        partition.listingTime = 1_100
        var reply = ""
        let scan = Request(.call(Request.Call(words: "KEYS *")), isWritePermitted: isWritePermitted)
        _ = first.client.submit([scan]) {
            if case .responses(let responses) = $0, case .reply(let bytes) = responses[0] { reply = bytes.text }
        }
        partition.run()
        #expect(reply.hasPrefix(isWritePermitted ? "*0" : "-BUSY the command was stopped"))
    }

    @Test func aResentReadDoesNotRunAgain() {
        (partition.isWorkerStalled, first.nextFates) = (true, [.timedOut])
        let result = first.start("KEYS *")
        partition.run()
        partition.isWorkerStalled = false
        partition.run()
        #expect(result.text == "*0" && first.batches.count == 2 && partition.listings == 1)
    }

    @Test func aReadWhoseClientHasLeftIsCancelled() {
        partition.isWorkerStalled = true
        let running = first.start("KEYS *")
        partition.run(for: 20)
        let waiting = second.start("KEYS *")
        partition.run(for: 20)
        running.cancel()
        waiting.cancel()
        partition.run(for: 200)
        partition.isWorkerStalled = false
        partition.run()
        #expect(partition.listings == 0 && first.client.isIdle && second.client.isIdle)
        #expect(first.run("KEYS *") == "*0")
    }
}
