import KVProtocols
import KVRedisCommands
import Testing

struct CollectionPreviewTests {
    private let database = MemoryDatabase()

    private func preview(limit: Int) throws -> (rows: [[String]], fetched: Int) {
        var preview = CollectionPreview(key: [0x74], head: try database.head(), layout: database.layout, limit: limit)
        for fetched in 0..<100 {
            switch try preview.next() {
            case .needs(let key): preview.supply(database.records[key]?.value, for: key)
            case .elements(let rows): return (rows.map { $0.map(\.text) }, fetched)
            }
        }
        throw MalformedBytes()
    }

    @Test func smallHashNeedsNoPage() throws {
        database("HSET", "t", "b", 2, "a", 1)
        #expect(try preview(limit: 10) == ([["a", "1"], ["b", "2"]], 0))
    }

    @Test func longListNeedsItsFirstPages() throws {
        let long = String(repeating: "x", count: 600)
        database("RPUSH", "t", long)
        database.run([Array("RPUSH".utf8), [0x74]] + (0..<2_000).map { Bytes(integer: $0) })
        #expect(try preview(limit: 3) == ([[long], ["0"], ["1"]], 2))
        for key in database.treeRecords { database.records[key] = nil }
        #expect(throws: CommandError.corrupt([0x74])) { try preview(limit: 3) }
    }

    @Test func setPreviewListsItsFirstMembers() throws {
        database("SADD", "t", "b", "a", "c")
        #expect(try preview(limit: 2).rows == [["a"], ["b"]])
    }

    @Test func sortedSetIsInScoreOrder() throws {
        database("ZADD", "t", 2, "a", -1.5, "b")
        #expect(try preview(limit: 10).rows == [["b", "-1.5"], ["a", "2"]])
    }

    @Test func streamPreviewListsIDsFieldsAndValues() throws {
        database("XADD", "t", "5-1", "f", "v", "g", "w")
        #expect(try preview(limit: 10).rows == [["5-1", "f", "v", "g", "w"]])
    }
}
