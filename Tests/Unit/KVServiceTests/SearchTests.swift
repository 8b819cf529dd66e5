import KVNode
import KVProtocols
import KVSecurity
import KVService
import Testing

@Suite struct SearchTests {
    private let names = (0..<2_500).map { "g\(10 + $0 / 100)/\(10_000 + $0)" }

    private func search(_ text: String, limit: Int, delimiter: String? = nil) async throws -> (found: [String], Int) {
        let fixture = Fixture(.init(records: Dictionary(uniqueKeysWithValues: names.map { (key($0), record()) })))
        var (found, scanned, after): ([String], Int, Key?) = ([], 0, nil)
        repeat {
            var query = ListingQuery(delimiter: delimiter.map { Array($0.utf8) }, limit: limit, after: after)
            query.pattern = KeyPattern(Array(text.utf8))
            let page = try await fixture.service.list(query, as: .everything, lease: fixture.lease)
            #expect(page.entries.count + page.groups.count <= limit)
            found += page.entries.map(\.key.description) + page.groups.map { String(decoding: $0, as: UTF8.self) }
            scanned += try #require(page.scannedCount)
            after = page.next
        } while after != nil
        return (found, scanned)
    }

    @Test(arguments: [("499", 1), ("99", 7), ("g", 1_000), ("none", 100)])
    func `the pages of a search have every match once`(text: String, limit: Int) async throws {
        let (found, scanned) = try await search(text, limit: limit)
        #expect(found == names.filter { $0.contains(text) })
        #expect(scanned == names.count)
    }

    @Test func `a search with a costly pattern loses no key where its matching stops`() async throws {
        let long = (100..<300).map { "\($0)" + String(repeating: "k", count: 470) + ($0 % 7 == 0 ? "x" : "y") }
        let fixture = Fixture(.init(records: Dictionary(uniqueKeysWithValues: long.map { (key($0), record()) })))
        var (found, after): ([String], Key?) = ([], nil)
        repeat {
            var query = ListingQuery(limit: 1_000, after: after)
            query.pattern = KeyPattern(Array(("*" + String(repeating: "?", count: 240) + "x").utf8))
            let page = try await fixture.list(query)
            (found, after) = (found + page.entries.map(\.key.description), page.next)
        } while after != nil
        #expect(found == long.filter { $0.hasSuffix("x") })
    }

    @Test func `a listing requests no page after one that lacks a partition`() async throws {
        let records = Dictionary(uniqueKeysWithValues: names.map { (key($0), record()) })
        let fixture = Fixture(.init(records: records, incomplete: [PartitionID(1)]))
        var query = ListingQuery(delimiter: [47], limit: 10)
        query.acceptsPartial = true
        let page = try await fixture.list(query)
        #expect(page.groups.count == 1 && page.next != nil && page.unavailablePartitions == [PartitionID(1)])
        #expect(fixture.accesses == 1)
    }

    @Test(arguments: [1, 100])
    func `a group is listed once if it has a match`(limit: Int) async throws {
        #expect(try await search("*42?", limit: limit, delimiter: "/").found == ["g14/", "g24/", "g34/"])
    }
}
