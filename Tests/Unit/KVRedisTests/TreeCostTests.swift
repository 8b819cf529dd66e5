import KVProtocols
import Testing

@testable import KVRedisCommands

/// The records that operations read and write.
struct TreeCostTests {
    private let database = MemoryDatabase()

    private func numbers(_ range: Range<Int>) -> [Bytes] { range.map { Bytes(integer: Int64($0)) } }

    private func push(_ elements: [Bytes], with command: String = "RPUSH") {
        let reply = database.run([Array(command.utf8), MemoryDatabase.treeKey] + elements)
        if case .error = reply { Issue.record("\(reply)") }
    }

    @Test func smallCollectionIsOneRecordBeforeAndAfterGrowing() throws {
        push(numbers(0..<100))
        #expect(database.records.count == 1)
        push(numbers(100..<3_000))
        #expect(database.records.count > 5)
        database("LTRIM", "t", 1_500, 1_599)
        #expect(database.records.count == 1)
        #expect(database("LRANGE", "t", 0, -1) == .array(numbers(1_500..<1_600).map(Reply.bulk)))
    }

    @Test func accessingOneElementTouchesOnePagePerTreeLevel() throws {
        database.limits.pageBytes = 256
        let height = try database.editTree(.hash) { tree in
            for number in 0..<10_000 { try tree.append(Array(String(100_000 + number).utf8), [1]) }
            return tree.root.height
        }
        #expect(height == 3)
        // The pages are full, so the first change may split one.
        database("HSET", "t", 105_000, "\u{1}")
        // The database's root record, the head, and a page on each level.
        #expect(database("HGET", "t", 105_000) == .bulk([1]))
        #expect((database.reads, database.writes) == (2 + height, 0))
        database("HSET", "t", 105_000, "x")
        #expect((database.reads, database.writes) == (2 + height, 1 + height))
        database("HDEL", "t", 105_000)
        #expect((database.reads, database.writes) == (2 + height, 1 + height))
        database("HLEN", "t")
        #expect(database.reads == 2)
        let compared = try database.commit { context in
            _ = try TreeCollection.open(MemoryDatabase.treeKey, as: .hash, context)?.tree().item(at: 7_000)
            return context.keyspace.records.comparisons.count
        }
        #expect(compared == 2)
    }

    @Test(arguments: ["LPUSH", "RPUSH"])
    func pushesFillPages(command: String) throws {
        // Twenty cells of 102 bytes fit in a page.
        for _ in 0..<400 { push([Bytes(repeating: 1, count: 99)], with: command) }
        #expect(try database.head(ofTree: MemoryDatabase.treeKey).pageCount == 20)
    }

    @Test func queueOfJobsWritesFewBytes() throws {
        let job = Bytes(repeating: 7, count: 1_500)
        push(Array(repeating: job, count: 1_000))
        var (records, bytes) = (0, 0)
        for _ in 0..<300 {
            for command in [[Array("LPUSH".utf8), [0x74], job], [Array("RPOP".utf8), [0x74]]] {
                bytes += try database.commit { context in
                    _ = try context.call(CommandTable.resolve(command), command)
                    return context.keyspace.records.writtenBytes
                }
                records += database.writes
            }
        }
        #expect(records < 600 * 31 / 10)
        #expect(bytes < 300 * (job.count + 2_600))
        try database.checkTreeStructure()
    }

    @Test func removingNearAnEndReadsLittle() throws {
        push(numbers(0..<20_000))
        #expect(database("LREM", "t", 1, 5) == .integer(1))
        #expect(database.reads == 3)
        #expect(database("LREM", "t", -1, 19_000) == .integer(1))
        // The element is in the fifth page from the end, and prefetching at most doubles that.
        #expect(database.reads <= 2 + 2 * 5)
    }

    @Test func longValuesAreReadOnlyWhenNeeded() throws {
        for number in 0..<20 { database("HSET", "t", number, String(repeating: "v", count: 600)) }
        for command in [["HKEYS", "t"], ["HSTRLEN", "t", "3"], ["HEXISTS", "t", "3"], ["HDEL", "t", "3"]] {
            database.run(command.map { Array($0.utf8) })
            #expect(database.reads == 2)
        }
    }

    @Test func hugeRemovalRebuildsTheTree() throws {
        database.limits.pageBytes = 64
        push(numbers(0..<3_000))
        var head = try database.head()
        head.expiresAt = database.now + 5_000
        try database.commit { try $0.put(MemoryDatabase.treeKey, head) }
        database.limits.maximumWrittenRecords = 40

        let before = database.records
        #expect(database("LTRIM", "t", 0, 1_999) == CommandAbort.overLimit("writes more than 40 records").error.reply)
        #expect(database.records == before)

        #expect(database("LTRIM", "t", 1_000, 1_049) == .ok)
        #expect(database("LRANGE", "t", 0, -1) == .array(numbers(1_000..<1_050).map(Reply.bulk)))
        #expect(try database.head().treeID != head.treeID)
        #expect(try database.head().expiresAt == head.expiresAt)
        try database.checkTreeStructure()
    }

    @Test func rebuildingAnUnsavedTreeLeaksNothing() throws {
        try database.editTree(.list) { tree in
            for _ in 0..<30 { try tree.append([], Bytes(repeating: 1, count: 600)) }
            try tree.remove(ranks: tree.ranks)
            try tree.append([], Bytes(repeating: 2, count: 600))
        }
        try database.checkTreeStructure()
        #expect(database.treeRecords.count == 1)
    }

    @Test func longestElementsFitTheirRecords() throws {
        database.limits.valueBytes = 1_000
        let long = { (last: Int) in String(repeating: "k", count: 997) + String(100 + last) }
        for number in 0..<60 { #expect(database("HSET", "t", long(number), long(number)) == .integer(1)) }
        #expect(database.records.values.allSatisfy { $0.value!.count <= 1_019 })
        try database.checkTreeStructure()
    }
}
