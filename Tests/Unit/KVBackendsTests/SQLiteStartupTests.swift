#if SQLite
import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVSQLiteBackend

@Suite struct SQLiteStartupTests {
    @Test func `the quick check's read failures are distinguished from structural errors`() {
        #expect(SQLiteWriter.isReadFailure("Page 2859: unable to get the page. error code=8458"))
        #expect(SQLiteWriter.isReadFailure("On tree page 2749 cell 7: failed to get page 2781"))
        #expect(!SQLiteWriter.isReadFailure("Page 5: btreeInitPage() returns error code 11"))
        #expect(!SQLiteWriter.isReadFailure("On tree page 2 cell 0: invalid page number 266"))
    }

    @Test(arguments: ["key", "key DESC", "partition, key", "sequence"], [8, 9])
    func `an index that a user added neither counts as corruption nor hides it`(_ columns: String, level: Int) throws {
        let directory = try TestDirectory()
        var context = BackendContext(path: directory.path, partitions: 8)
        context.level = level
        let file = URL(fileURLWithPath: "\(directory.path)/kv.sqlite3")
        let keys = try (10..<70).map { try Key("key-\($0)") }
        var backend = try SQLiteBackend(context)
        try backend.apply(keys.map { .put($0.partition, $0, record($0, [1])) })
        try backend.close()
        let shell = try SQLiteConnection(file.path, .writing)
        try shell.execute("CREATE INDEX extra ON records (\(columns)); ANALYZE")
        shell.close()
        backend = try SQLiteBackend(context)
        for key in keys { #expect(try backend.value(key) == [1]) }
        try backend.close()
        // The table's page comes before the index's.
        var bytes = try Data(contentsOf: file)
        let offset = try #require(bytes.range(of: Data("key-10".utf8))).lowerBound
        bytes[offset] = UInt8(ascii: "z")
        try bytes.write(to: file)
        #expect(code { _ = try SQLiteBackend(context) } == .damaged)
    }
}
#endif
