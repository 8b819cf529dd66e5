import KVProtocols
import Testing

@testable import kv

@Suite struct RedisRecordNameTests {
    private static let id = "8f00000000000001"

    @Test(arguments: [
        "{a}!p/\(id)/1a", "{a-_9}!d/\(id)/0", "{a}!r/0000000000000000-0-\(id)",
        "{a}!s/0/" + String(repeating: "e", count: 40),
    ])
    func `generated names are hidden, and a cursor skips their section`(key: String) throws {
        #expect(InternalRecordFilter.isInternalRecord(key, value: nil))
        let next = try #require(
            TransferContext.key(
                ofCursor: InternalRecordFilter.skippingInternalRecords(TransferContext.cursor(after: key))))
        #expect(next == Array((key.prefix { $0 != "/" } + "/g").utf8))
    }

    @Test(arguments: [
        "", "{", "{}!root", "{a}!root", "{a}!p/1/2", "{a}!r/2024-01-01", "{A}!p/\(id)/1", "x{a}!p/\(id)/1",
        "{a}0/!p/\(id)/1", "{a}!p/\(id)/1/x",
    ])
    func `an application's keys are not hidden or skipped`(key: String) {
        #expect(!InternalRecordFilter.isInternalRecord(key, value: Array("text".utf8)))
        #expect(
            InternalRecordFilter.skippingInternalRecords(TransferContext.cursor(after: key))
                == TransferContext.cursor(after: key))
    }

    @Test(arguments: [
        ("", "all"), ("{", "all"), ("{jo", "all"), ("{jobs}", "all"), ("{jobs}!", "internal"),
        ("{jobs}!ro", "internal"),
        ("{jobs}!p/8f", "internal"), ("{jobs}!x", ""), ("{jobs}1", "values"), ("{jobs}15/a", "values"),
        ("{jobs}\(id)/", "values"), ("{jobs}16/", ""), ("{cart7}items", ""), ("{Jobs", ""), ("jobs", ""),
    ])
    func `a prefix selects one part of a database`(prefix: String, part: String) {
        let name = RedisRecordName(prefix)
        #expect(RedisRecordName.mayCoverDatabases(prefix) == (part == "all"))
        #expect((name?.selectsInternalRecords == true) == (part == "internal"))
        #expect((name?.selectsRedisKeys == true) == (part == "values"))
    }
}
