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
        (settings.limits.pageBytes, settings.limits.writtenRecords) = (64, 520)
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

    @Test func aCommandAboveOneTransactionBlamesTheDisk() {
        let keys = (0..<600).map { "k\($0)" }
        let set = "MSET " + keys.map { "\($0) 1" }.joined(separator: " ")
        #expect(listener.run(set) == "+OK")
        partition.isFull = true
        #expect(listener.run(set)?.hasPrefix("-OOM the disk is full and the command was not applied") == true)
        let delete = listener.run("DEL " + keys.joined(separator: " "))
        #expect(delete?.hasPrefix("-OOM the disk is full, so a command can delete at most 520 records") == true)
        #expect(listener.run("DEL " + keys[..<500].joined(separator: " ")) == ":500")
    }

    @Test func theTaskIsStoredOnceThereIsSpaceAndThenSurvivesAFailover() {
        partition.isFull = true
        #expect(listener.run("UNLINK list") == ":1")
        partition.isFull = false
        partition.run(for: 3_000) {
            partition.records.keys.contains { $0.hasPrefix(FakePartition.layout.reclaimQueue) }
        }
        #expect(!partition.stored("!p/").isEmpty)
        partition.failOver()
        partition.run(for: 3_000)
        #expect(garbage == [])
    }

    @Test(arguments: ["DEL list", "UNLINK list", "FLUSHDB", "FLUSHALL"])
    func withReclaimNotesAFailoverLeavesNoGarbage(command: String) {
        (partition.isFull, partition.acceptsReclaimNotes) = (true, true)
        #expect(listener.run("SET other 1")?.hasPrefix("-OOM ") == true)
        #expect(listener.run(command) == (command.hasPrefix("FLUSH") ? "+OK" : ":1"))
        #expect(!garbage.isEmpty)
        partition.failOver()
        partition.run(for: 5_000)
        #expect(garbage + partition.stored("0/") == [])
    }

    @Test func aRejectedReplacementLeavesTheCollectionWhole() {
        let pages = garbage
        partition.isFull = true
        #expect(listener.run("SET list 1", "DEL absent")?.hasPrefix("-OOM ") == true)
        partition.isFull = false
        #expect(listener.run("RENAME list renamed") == "+OK")
        partition.run(for: 3_000)
        #expect(garbage == pages)
    }

    @Test func aDatabaseThatWasFlushedEarlierIsReclaimed() {
        #expect(listener.run("FLUSHDB") == "+OK")
        partition.isFull = true
        #expect(!partition.stored("0/").isEmpty)
        partition.run(for: 5_000)
        #expect(garbage + partition.stored("0/") == [])
    }
}
