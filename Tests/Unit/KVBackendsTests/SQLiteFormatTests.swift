#if SQLite
import Foundation
import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVSQLiteBackend

@Suite struct SQLiteFormatTests {
    private let directory: TestDirectory
    private var file: String { "\(directory.path)/kv.sqlite3" }

    init() throws { directory = try TestDirectory() }

    private func open(level: Int) throws(StorageError) -> SQLiteBackend {
        var context = BackendContext(path: directory.path, partitions: 8)
        context.level = level
        return try SQLiteBackend(context)
    }

    private func shell(_ query: String) throws -> String? { try SQLiteConnection(file, .reading).queryText(query) }
    private func format() throws -> String? { try shell("PRAGMA user_version") }

    @discardableResult
    private func fill(_ backend: SQLiteBackend, count: Int, length: Int) throws -> [Key] {
        let keys = try (0..<count).map { try Key("key-\(length)-\($0 * 7_919 % count)") }
        let value = [UInt8](repeating: 7, count: length)
        try backend.apply(keys.map { .put($0.partition, $0, record($0, value)) })
        return keys
    }

    @Test(arguments: [(5, "1"), (8, "1"), (9, "2")])
    func `the level selects the format of a new store, but not of an existing one`(level: Int, wanted: String) throws {
        try open(level: level).close()
        for later in [8, 9] {
            let backend = try open(level: later)
            try backend.permitFormats(of: 8)
            try backend.put(Key("key"), [1])
            #expect(try format() == wanted)
            try backend.close()
        }
    }

    @Test func `a newer format is rejected`() throws {
        try open(level: 9).close()
        try SQLiteConnection(file, .writing).execute("PRAGMA user_version = 3")
        #expect(code { _ = try open(level: 9) } == .foreign)
    }

    @Test func `a value of 1 KiB takes at most 1.6 KiB`() throws {
        let backend = try open(level: 9)
        try fill(backend, count: 2_000, length: 1_024)
        try backend.close()
        #expect(try Data(contentsOf: URL(fileURLWithPath: file)).count <= 2_000 * 1_638)
    }

    @Test func `lookups and scans of keys do not read the large values of other keys`() throws {
        var backend = try open(level: 9)
        let (small, large) = try (Key("{t}b"), [Key("{t}a"), Key("{t}c")])
        try backend.put(small, [1])
        for key in large { try backend.put(key, [UInt8](repeating: 0xAB, count: 1 << 20)) }
        try backend.close()
        backend = try open(level: 9)
        // Breaks the link from each overflow page to the next, so that following one is an error.
        var bytes = try Data(contentsOf: URL(fileURLWithPath: file))
        for page in stride(from: 0, to: bytes.count, by: 4_096)
        where bytes[page + 4..<page + 8].allSatisfy({ $0 == 0xAB }) {
            bytes[page] = 0x7F
        }
        try FileHandle(forWritingTo: URL(fileURLWithPath: file)).write(contentsOf: bytes)
        #expect(code { _ = try backend.value(large[0]) } == .damaged)
        #expect(try backend.value(small) == [1])
        #expect(try backend.version(large[1].partition, large[1]) != nil)
        let page = try backend.scan(ScanRequest(partition: small.partition, limit: 9, values: false))
        #expect(page.entries.map { $0.record?.isTombstone } == [false, false, false])
    }

    // MARK: Migration

    @Test func `a small store migrates in place while readers run`() throws {
        let backend = try open(level: 8)
        let keys = try fill(backend, count: 500, length: 1_024)
        try backend.put(Key("deleted"), nil)
        try backend.apply([.metadata(.node, "name", [3])])
        try SQLiteConnection(file, .writing).execute("CREATE VIEW mine AS SELECT key FROM records")
        let isDone = Atomic(false)
        let failures = Atomic(0)
        let (started, ended) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        for key in keys.prefix(2) {
            Thread.detachNewThread {
                for round in 0... {
                    let isLastRound = isDone.load(ordering: .acquiring)
                    if (try? backend.value(key))?.count != 1_024 || (try? backend.version(key.partition, key)) == nil {
                        failures.add(1, ordering: .relaxed)
                    }
                    if round == 0 { started.signal() }
                    if isLastRound { break }
                }
                ended.signal()
            }
            started.wait()
        }
        #expect(code { try backend.permitFormats(of: 9) } == nil)
        isDone.store(true, ordering: .releasing)
        for _ in 0..<2 { ended.wait() }
        let failed = failures.load(ordering: .relaxed)
        #expect(failed == 0)
        #expect(try format() == "2" && !backend.gainsFromMigration)
        try backend.put(keys[0], [9], 2)
        try backend.close()
        let again = try open(level: 9)
        #expect(try again.value(keys[0]) == [9] && again.metadata(.node, "name") == [3])
        for key in keys.dropFirst() { #expect(try again.value(key)?.count == 1_024) }
        #expect(try again.read(Key("deleted").partition, Key("deleted"))?.isTombstone == true)
        #expect(try again.statistics().keys == 501 && shell("SELECT count(*) FROM mine") == "501")
    }

    @Test(arguments: [(2_000, 1_024, true), (10_000, 800, false)])
    func `a large store keeps its format, and benefits from migration only if rows overflow`(
        count: Int, length: Int, gains: Bool
    ) throws {
        let backend = try open(level: 8)
        try fill(backend, count: count, length: length)
        #expect(!backend.gainsFromMigration)
        try backend.permitFormats(of: 9)
        #expect(try format() == "1" && backend.gainsFromMigration == gains)
        try backend.close()
        #expect(try open(level: 9).gainsFromMigration == gains)
    }

    @Test func `a migration that runs out of space leaves the first format working`() throws {
        var backend = try open(level: 8)
        let keys = try fill(backend, count: 200, length: 1_024)
        try backend.close()
        let writer = try SQLiteWriter(SQLiteConnection(file, .writing))
        try writer.connection.execute(
            "PRAGMA max_page_count = \(writer.connection.queryInteger("PRAGMA page_count") + 20)")
        let failure = #expect(throws: SQLiteWriter.Failure.self) { try writer.migrate(to: .rowids) }
        guard case .rolledBack(let error)? = failure else { throw StorageError(.io, "the outcome is unknown") }
        #expect(error.isDiskFull)
        try writer.apply([.put(keys[0].partition, keys[0], record(keys[0], [9], 2))])
        writer.connection.close()
        backend = try open(level: 9)
        #expect(try format() == "1" && backend.value(keys[0]) == [9])
        for key in keys.dropFirst() { #expect(try backend.value(key)?.count == 1_024) }
    }

    // MARK: An index that disagrees with the table

    /// Opens a store with `{t}a`, `{t}b` and `{t}d` in the rows 2 to 4, then overwrites the end of the index entry of
    /// `{t}b`: the last byte of its key, and its rowid.
    private func corrupted(to ending: [UInt8]) throws -> SQLiteBackend {
        var backend = try open(level: 9)
        for (number, text) in ["first", "{t}a", "{t}b", "{t}d"].enumerated() {
            try backend.put(Key(text), [UInt8(number)], UInt64(number) + 10)
        }
        try backend.close()
        backend = try open(level: 9)
        var bytes = try Data(contentsOf: URL(fileURLWithPath: file))
        let entry = try #require(bytes.range(of: Data("{t}b".utf8) + [3]))
        bytes.replaceSubrange(entry.suffix(2), with: ending)
        try FileHandle(forWritingTo: URL(fileURLWithPath: file)).write(contentsOf: bytes)
        return backend
    }

    @Test(arguments: [4, 99] as [UInt8])
    func `an index entry that points to the wrong row or a missing row is corrupt`(rowid: UInt8) throws {
        let backend = try corrupted(to: [UInt8(ascii: "b"), rowid])
        let key = try Key("{t}b")
        #expect(code { _ = try backend.value(key) } == .damaged)
        #expect(code { _ = try backend.version(key.partition, key) } == .damaged)
        var request = ScanRequest(partition: key.partition, prefix: Array("{t}".utf8), limit: 9, values: false)
        #expect(try backend.scan(request).entries.map { $0.record?.version.sequence } == [11, nil, 13])
        request.values = true
        if rowid == 4 {
            #expect(try backend.scan(request).entries.map { $0.record?.value } == [[1], nil, [3]])
        } else {
            #expect(code { _ = try backend.scan(request) } == .damaged)
        }
    }

    @Test(arguments: [false, true])
    func `a put does not overwrite the row of another key`(afterOverwrite: Bool) throws {
        let backend = try corrupted(to: [UInt8(ascii: "b"), 4])
        // A commit by another connection makes the writer drop the pages that it has cached.
        try SQLiteConnection(file, .writing).execute("CREATE TABLE other (x)")
        if afterOverwrite { try backend.put(Key("{t}a"), [8]) }
        #expect(code { try backend.put(Key("{t}b"), [9]) } == .damaged)
        #expect(try backend.value(Key("{t}d")) == [3])
    }

    @Test func `a purge that hits the row of another key does not make that key absent`() throws {
        let backend = try corrupted(to: [UInt8(ascii: "b"), 4])
        try SQLiteConnection(file, .writing).execute("CREATE TABLE other (x)")
        try backend.apply([.purge(Key("{t}b").partition, Key("{t}b"))])
        #expect(code { _ = try backend.value(Key("{t}d")) } == .damaged)
    }

    @Test(arguments: [("b", 4), ("b", 99), ("c", 3)] as [(String, UInt8)])
    func `a wrong index entry is detected at startup, even if the keys are in order`(letter: String, rowid: UInt8)
        throws
    {
        try corrupted(to: letter.utf8 + [rowid]).close()
        #expect(code { _ = try open(level: 9) } == .damaged)
    }
}
#endif
