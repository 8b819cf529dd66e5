import KVProtocols
import KVRedisCommands
import Testing

@testable import KVRedisExecutor

/// The list has more records than one transaction may delete.
@Suite struct FullDiskTests {
    private let partition = FakePartition()
    private let listener: FakeListener

    init() {
        var settings = RedisApplication.Settings { nil }
        settings.limits.pageBytes = 64
        settings.limits.maximumWrittenRecords = 520
        partition.elect(RedisApplication(host: partition, settings: settings, seed: 99))?.stop()
        listener = partition.addListener()
        for _ in 0..<3 { listener.run("RPUSH list" + String(repeating: " an-element-with-a-record", count: 160)) }
    }

    private var garbage: [Key] { partition.stored("!p/") + partition.stored("!r/") }

    @Test func aLargeCollectionIsDeletedWhileTheDiskStaysFull() {
        partition.isFull = true
        #expect(listener.run("DEL list") == ":1")
        #expect(!garbage.isEmpty)
        #expect(listener.run("EXISTS list") == ":0")
        partition.run(for: 3_000)
        #expect(garbage == [])
    }

    @Test func aCommandLargerThanOneTransactionReportsTheFullDisk() {
        let keys = (0..<600).map { "k\($0)" }
        let set = "MSET " + keys.map { "\($0) 1" }.joined(separator: " ")
        #expect(listener.run(set) == "+OK")
        partition.isFull = true
        #expect(listener.run(set)?.hasPrefix("-OOM the disk is full and the command was not applied") == true)
        let delete = listener.run("DEL " + keys.joined(separator: " "))
        #expect(delete?.hasPrefix("-OOM the disk is full, so a command can delete at most 520 records") == true)
        #expect(listener.run("DEL " + keys[..<500].joined(separator: " ")) == ":500")
    }

    @Test(arguments: ["DEL list", "UNLINK list", "FLUSHDB", "FLUSHALL"])
    func aFailoverLeavesNoGarbage(command: String) {
        partition.isFull = true
        #expect(listener.run("SET other 1")?.hasPrefix("-OOM ") == true)
        #expect(listener.run(command) == (command.hasPrefix("FLUSH") ? "+OK" : ":1"))
        #expect(!garbage.isEmpty)
        partition.failOver()
        partition.run(for: 5_000)
        #expect(garbage + partition.stored("0/") == [])
    }

    @Test func aRejectedOverwriteLeavesTheCollectionIntact() {
        let pages = garbage
        partition.isFull = true
        #expect(listener.run("SET list 1", "DEL absent")?.hasPrefix("-OOM ") == true)
        partition.isFull = false
        #expect(listener.run("RENAME list renamed") == "+OK")
        partition.run(for: 3_000)
        #expect(garbage == pages)
    }

    @Test(arguments: [
        "LPOP list", "RPOP list 3", "BLPOP list 0", "BRPOP list 0", "LMPOP 1 list LEFT", "BLMPOP 0 1 list RIGHT",
        "LTRIM list 0 400", "LTRIM list 0 3", "LREM list 2 an-element-with-a-record", "SPOP set", "SREM set a",
        "HDEL hash a", "ZREM zset a", "ZPOPMIN zset", "ZPOPMAX zset", "BZPOPMIN zset 0", "BZPOPMAX zset 0",
        "ZMPOP 1 zset MIN", "BZMPOP 0 1 zset MAX", "ZREMRANGEBYRANK zset 0 0", "ZREMRANGEBYSCORE zset 1 1",
        "ZREMRANGEBYLEX zset - [a", "XACK stream group 1-0", "XDEL stream 1-0", "XTRIM stream MAXLEN 1",
        "LMOVE list taken LEFT LEFT", "BRPOPLPUSH list taken 0", "XREADGROUP GROUP group worker STREAMS stream >",
    ])
    func removingElementsNeedsOnlyTheReservedSpace(command: String) {
        listener.run("SADD set a b", "HSET hash a 1 b 2", "ZADD zset 1 a 2 b", "XADD stream 1 a 1", "XADD stream 2 a 2")
        listener.run("XGROUP CREATE stream group 0", "XREADGROUP GROUP group worker COUNT 1 STREAMS stream >")
        let before = partition.records
        partition.isFull = true
        #expect(listener.run(command)?.hasPrefix("-OOM ") == true)
        #expect(partition.records == before)
        partition.takesRemovals = true
        #expect(listener.run(command).map { !$0.hasPrefix("-") } == true)
        #expect(partition.records != before)
    }

    @Test func writesBatchedWithARemovalAreStillRejected() {
        (partition.isFull, partition.takesRemovals) = (true, true)
        let replies = [
            listener.start("LPOP list"), listener.start("RPUSH list a"), listener.start("COPY list b"),
        ]
        partition.run()
        #expect(replies.map { $0.text?.hasPrefix("-OOM ") } == [false, true, true])
        #expect(listener.run("LLEN list") == ":479")
    }

    @Test func aDeleteBatchedWithARejectedRemovalSucceeds() {
        listener.run("SET other 1")
        partition.isFull = true
        let (pop, delete) = (listener.start("LPOP list"), listener.start("DEL other"))
        partition.run()
        #expect(pop.text?.hasPrefix("-OOM ") == true)
        #expect(delete.text == ":1")
        #expect(listener.run("LLEN list") == ":480")
    }

    @Test func aResentBatchGetsADefiniteResponse() {
        (partition.isFull, partition.takesRemovals) = (true, true)
        // The first response, and that of the first resend.
        listener.nextFates = [.responseLost, .responseLost]
        let replies = [listener.start("LPOP list"), listener.start("RPUSH list a")]
        partition.run(for: 2 * FakeListener.timeout) { replies.allSatisfy { $0.text != nil } }
        #expect(replies.map { $0.text?.prefix(4) } == ["$24 ", "-OOM"])
        #expect(listener.run("LLEN list") == ":479")
    }

    /// After an uncertain write, each batch first tries to store a deduplication record.
    @Test func aBlockedClientWaitsWithoutPollingAfterItsFirstAttemptIsRejected() {
        listener.run("SET a 1")
        (partition.isFull, listener.nextFates) = (true, [.delivered, .responseLost])
        #expect(listener.run("DEL a") == "uncertain")
        let pop = listener.start("BLPOP queue 0")
        partition.run(for: 200)
        let batches = listener.batches.count
        partition.run(for: 1_000)
        #expect(listener.batches.count == batches)
        partition.isFull = false
        listener.run("RPUSH queue job")
        partition.run()
        #expect(pop.text?.contains("job") == true)
    }

    @Test func aDatabaseThatWasFlushedEarlierIsReclaimed() {
        #expect(listener.run("FLUSHDB") == "+OK")
        partition.isFull = true
        #expect(!partition.stored("0/").isEmpty)
        partition.run(for: 5_000)
        #expect(garbage + partition.stored("0/") == [])
    }
}
