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

    @Test(arguments: [1, 100])
    func `a group is listed once if it has a match`(limit: Int) async throws {
        #expect(try await search("*42?", limit: limit, delimiter: "/").found == ["g14/", "g24/", "g34/"])
    }
}
