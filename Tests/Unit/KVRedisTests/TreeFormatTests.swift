import KVProtocols
import Testing

@testable import KVRedisCommands

/// The stored format is permanent, and stored bytes may be garbage.
struct TreeFormatTests {
    private let database = MemoryDatabase()
    private let corrupt = CommandError.corrupt(MemoryDatabase.treeKey).reply

    /// A hash of three levels, with long fields, values and separators.
    private func fillHash() {
        database.limits.pageBytes = 64
        for number in 10..<40 {
            let padding = String(repeating: "p", count: number % 3 == 0 ? 0 : 20)
            database("HSET", "t", padding + String(number), String(repeating: "v", count: number % 25))
        }
    }

    private func overwrite(_ key: Key, with value: Bytes?) {
        database.records[key] = value.map { Record(key: key, version: database.records[key]!.version, value: $0) }
    }

    @Test func smallHeadHasAFixedFormat() throws {
        database("HSET", "t", "b", "22", "a", "1")
        let payload: Bytes = [0, 0, 1, 10, 0, 2, 0x61, 2, 0x31, 2, 0x62, 4, 0x32, 0x32]
        #expect(database.records.values.map(\.value) == [[0xFF] + "kvredis".utf8 + [1, 4, 0, 2, 0, 0] + payload])
    }

    @Test func pagesHaveAFixedFormat() throws {
        database.limits.pageBytes = 32
        let (long, short) = (Bytes(repeating: 0x61, count: 17), Bytes(repeating: 0x76, count: 10))
        var stamp = Bytes()
        try database.editTree(.hash) { tree in
            stamp.appendFixed64(tree.store.keyspace.stamp)
            tree.collection.metadata = [9]
            try tree.upsert(long, long + [0x62])
            try tree.upsert([0x62, 0x63], short)
        }
        let head = try database.head()
        let root: Bytes = [[1], [0, 1, 3], stamp, [2, 0x62, 1, 4], stamp].flatMap { $0 }
        #expect(head.payload == [4, 1, 9, 1, 24] + root)
        #expect((head.count, head.pageCount) == (2, 4))
        let bodies: [[Bytes]] = [
            [[0xFF], long],
            [[0xFF], long, [0x62]],
            [[0], [35, 8], Array(long[..<8]), [1], stamp, [37, 0, 2], stamp],
            [[0], [4, 0x62, 0x63], [20], short],
        ]
        for (number, body) in zip(1..., bodies) {
            let key = try Key(validating: Array("{test}!p/\(String(head.treeID, radix: 16))/\(number)".utf8))
            let parts: [Bytes] = [[0xFF], Array("kvredis".utf8), [1, 16], stamp] + body
            #expect(database.records[key]?.value == parts.flatMap { $0 })
        }
    }

    @Test func missingOrStalePageIsReportedAndCompared() throws {
        fillHash()
        let intact = database.records
        for key in database.treeRecords {
            var stale = intact[key]!.value!
            stale[17] ^= 1
            for replacement in [nil, stale, Array(stale.prefix(12))] {
                overwrite(key, with: replacement)
                let compared = database.commit { context in
                    #expect(throws: CommandError.corrupt(MemoryDatabase.treeKey)) {
                        let entry = try #require(try context.get(MemoryDatabase.treeKey))
                        _ = try TreePages.copy(entry, of: MemoryDatabase.treeKey, context)
                    }
                    return context.keyspace.records.comparisons.map(\.key)
                }
                #expect(compared.contains(key))
                database.records = intact
            }
        }
        overwrite(database.treeRecords[0], with: nil)
        #expect(database("HGETALL", "t") == corrupt)
        #expect(try database.commit { try $0.delete(MemoryDatabase.treeKey) })
        try database.reclaimTrees()
        #expect(database.records.isEmpty)
    }

    @Test func garbageInputNeverCausesACrash() throws {
        fillHash()
        let (intact, keys) = (database.records, database.records.keys.sorted())
        var (random, reported) = (SplitMix64(seed: 1), 0)
        for round in 0..<400 {
            let key = round % 4 == 0 ? keys.last! : keys.randomElement(using: &random)!
            var bytes = intact[key]!.value!
            let position = Int.random(in: (key == keys.last ? 10 : 18)..<bytes.count, using: &random)
            let garbage: [Bytes] = [
                [], [0], [1], [UInt8.random(in: 0...255, using: &random)], [0xFF, 0xFF, 0xFF, 0x7F],
            ]
            bytes.replaceSubrange(position...position, with: garbage.randomElement(using: &random)!)
            overwrite(key, with: bytes)
            if database("HGETALL", "t") == corrupt { reported += 1 }
            database("HSET", "t", "0", "x", "pq", "y", String(repeating: "p", count: 30), "z")
            _ = try? database.editTree(.hash) { try $0.keepOnly(ranks: 3..<6) }
            database.records = intact
        }
        #expect(reported > 200)
    }

    @Test func pageWithTwoParentsIsCorrupt() throws {
        database.limits.pageBytes = 32
        database("RPUSH", "t", "0123456789abcdef", "0123456789abcdef")
        var head = try database.head()
        // The last cell ends with the page number and the stamp.
        head.payload[head.payload.count - 9] = 1
        try database.commit { try $0.put(MemoryDatabase.treeKey, head) }
        #expect(database("LRANGE", "t", 0, -1) == corrupt)
    }

    @Test func copyIsIndependent() throws {
        fillHash()
        let (head, contents) = (try database.head(), database("HGETALL", "t"))
        try database.commit { try $0.put([0x63], try TreePages.copy(head, of: MemoryDatabase.treeKey, $0)) }
        #expect(database.treeRecords.count == 2 * head.pageCount)
        try database.editTree(.hash) { try $0.remove(ranks: $0.ranks) }
        try database.reclaimTrees()
        #expect(database.treeRecords.count == head.pageCount)
        #expect(database("HGETALL", "c") == contents)
    }
}
