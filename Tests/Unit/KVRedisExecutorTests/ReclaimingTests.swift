import KVProtocols
import Testing

@testable import KVRedisCommands
@testable import KVRedisExecutor

/// A restore writes records one by one, in any order, and next to whatever the database holds.
@Suite struct ReclaimingTests {
    private static let elements = (0..<100).map(String.init).joined(separator: " ")

    private let partition = FakePartition()
    private let listener: FakeListener

    init() {
        listener = partition.addListener()
        listener.run("RPUSH list \(Self.elements)")
    }

    private var garbage: [Key] { partition.stored("!p/") + partition.stored("!r/") }

    private func expectWholeList(sourceLocation: SourceLocation = #_sourceLocation) {
        let expected = "*100 " + (0..<100).map { "$\($0 < 10 ? 1 : 2) \($0)" }.joined(separator: " ")
        #expect(listener.run("LRANGE list 0 -1") == expected, sourceLocation: sourceLocation)
    }

    @Test(arguments: ["DEL list", "SET list 1", "PEXPIRE list 500", "FLUSHDB"])
    func pagesAreReclaimed(command: String) {
        listener.run(command)
        #expect(partition.stored("!p/").count > 2)
        partition.failOver()
        partition.run(for: 3_000)
        #expect(garbage == [])
    }

    @Test func anIdleReclaimerNoticesNewTasks() {
        listener.run("RPUSH other \(Self.elements)")
        partition.run(for: 3_000)
        listener.run("PEXPIRE other 5000")
        listener.run("DEL list")
        partition.run(for: 3_000)
        #expect(partition.stored("!r/").count == 1)
        partition.run(for: 4_000)
        #expect(garbage == [])
    }

    @Test func pagesThatAreRestoredBeforeTheirHeadAreKept() {
        let head = partition.stored("0/")[0]
        let record = partition.records.removeValue(forKey: head)
        partition.failOver()
        partition.run(for: 3_000)
        partition.records[head] = record
        expectWholeList()
    }

    @Test(arguments: ["DEL list", "PEXPIRE list 500", "FLUSHDB"])
    func aReclaimTaskDoesNotDeleteARestoredCollection(command: String) {
        let backup = partition.records
        listener.run(command)
        #expect(partition.stored("!r/").count == 1)
        partition.records[FakePartition.layout.rootKey] = nil
        partition.records.merge(backup.filter { !partition.stored("!d/").contains($0.key) }) { $1 }
        partition.run(for: 3_000)
        #expect(partition.stored("!r/") == [])
        expectWholeList()
    }

    private func shiftExpiry(by milliseconds: UInt64) {
        partition.records[partition.stored("0/")[0]]?.expiresAt += milliseconds
    }

    @Test func aReclaimTaskWaitsForAnExpiryThatARestoreHasShifted() {
        listener.run("PEXPIRE list 500")
        shiftExpiry(by: 3_500)
        partition.run(for: 3_000)
        expectWholeList()
        partition.run(for: 3_000)
        #expect(garbage == [])
    }

    @Test func aRestoredCollectionThatIsRenamedAndPersistedOutlivesItsExpiry() {
        listener.run("RENAME list restored")
        listener.run("PEXPIRE restored 2000")
        shiftExpiry(by: 5)
        listener.run("RENAME restored list")
        #expect(listener.run("PERSIST list") == ":1")
        partition.run(for: 5_000)
        expectWholeList()
        #expect(partition.stored("!r/") == [])
    }

    @Test func aTreeThatNeverHadAHeadIsReclaimed() {
        let (task, kept) = (ReclaimTask(.tree, id: 7), garbage)
        partition.store([1], at: FakePartition.layout.pageKey(1, of: 7))
        partition.store(task.encoded.bytes, at: task.key(in: FakePartition.layout))
        partition.run(for: 62_000)
        #expect(garbage == kept)
    }

    @Test func aPageFromAnotherBackupIsReportedAndCanBeDeleted() {
        let pages = partition.records.filter { partition.stored("!p/").contains($0.key) }
        listener.run("LSET list 50 new")
        partition.records.merge(pages) { $1 }
        #expect(listener.run("LINDEX list 50")?.contains("corrupt") == true)
        #expect(listener.run("DEL list") == ":1")
        partition.run(for: 3_000)
        #expect(garbage == [])
    }
}
