#if SQLite
import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVSQLiteBackend

@Suite struct SQLiteBackendTests {
    private func shell(_ arguments: [String]) -> String? { output(of: "/usr/bin/env", ["sqlite3"] + arguments) }

    private func open(_ directory: TestDirectory) throws(StorageError) -> SQLiteBackend {
        try SQLiteBackend(BackendContext(path: directory.path, partitions: 8))
    }

    @Test("the sqlite3 shell reads the table while the backend is open", .needs("sqlite3"))
    func readableWithShell() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        try backend.put(Key("mykey"), Array("myvalue".utf8), 42)
        try backend.put(Key("gone"), nil, 43)
        let file = "\(directory.path)/kv.sqlite3"
        let query = "SELECT key, CAST(value AS TEXT), sequence FROM records ORDER BY sequence"
        #expect(shell(["-readonly", file, query]) == "mykey|myvalue|42\ngone||43\n")
        #expect(shell(["-readonly", file, "PRAGMA integrity_check"]) == "ok\n")
        #expect(shell([file, "UPDATE records SET key = 'other' WHERE key = 'mykey'"]) != nil)
        let other = try Key("other")
        let entries = try backend.scan(ScanRequest(partition: Key("mykey").partition, limit: 5)).entries
        #expect(entries.contains { $0.key == other && $0.record == nil }, "a row under another key must not be served")
    }

    @Test("a small batch is appended to the log without a checkpoint")
    func logGrows() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        for number in 1...50 as ClosedRange<UInt64> { try backend.put(Key("key"), [1], number) }
        let log = try #require(try backend.statistics().details.first { $0.name == "log_bytes" })
        // A batch adds at least one page of 4 KiB; a log that is checkpointed each time restarts each time.
        #expect(log.value >= 50 * 4096)
        try backend.close()
        #expect(directory.files.map { ($0 as NSString).lastPathComponent } == ["kv.sqlite3"])
    }

    @Test(
        "a system error outside SQLite maps to the matching storage error",
        arguments: [
            (ENOSPC, .full), (EDQUOT, .full), (EROFS, .readOnly), (EACCES, .readOnly), (EPERM, .readOnly),
            (ELOOP, .foreign), (EIO, .io), (EMFILE, .io),
        ] as [(Int32, StorageError.Code)])
    func systemErrors(number: Int32, code: StorageError.Code) {
        let error = SQLiteFiles.systemError(number, "the folder can't be synced", path: "/data")
        #expect(error.code == code && error.path == "/data")
        #expect(error.cause == String(cString: strerror(number)))
    }

    @Test("a failed directory sync reports its cause")
    func unsynced() throws {
        let directory = try TestDirectory()
        try FileManager.default.createSymbolicLink(
            atPath: "\(directory.path)/kv.sqlite3-wal", withDestinationPath: directory.path)
        #expect(code { try SQLiteFiles.syncLogAndDirectory(directory.path) } == .foreign)
        #expect(code { try SQLiteFiles.syncLogAndDirectory("\(directory.path)/nothing") } == .io)
    }

    @Test(
        "an SQLite error maps to the matching storage error",
        arguments: [
            (SQLiteCode.full, .full), (SQLiteCode.inputOutput | 19 << 8, .full), (SQLiteCode.inputOutput, .io),
            (SQLiteCode.inputOutput | 4 << 8, .io), (SQLiteCode.readOnly, .readOnly), (SQLiteCode.corrupt, .damaged),
            (SQLiteCode.busy, .inUse), (SQLiteCode.busy | 1 << 8, .inUse), (SQLiteCode.tooBig, .invalid),
        ] as [(Int32, StorageError.Code)])
    func codes(number: Int32, code: StorageError.Code) {
        let error = SQLiteError(code: number, connection: nil).storageError("the batch can't be written", path: "/data")
        #expect(error.code == code && error.path == "/data")
        #expect(error.cause.contains("(\(number))"))
    }

    /// The extended codes as in sqlite3.h; their low byte is the primary code.
    private enum SQLiteCode {
        static let (busy, readOnly, inputOutput, corrupt, full, tooBig): (Int32, Int32, Int32, Int32, Int32, Int32) =
            (5, 8, 10, 11, 13, 18)
    }

    @Test("another application's database is rejected", .needs("sqlite3"))
    func foreign() throws {
        let directory = try TestDirectory()
        let file = "\(directory.path)/kv.sqlite3"
        try #require(shell([file, "CREATE TABLE t(x)"]) != nil)
        #expect(code { _ = try open(directory) } == .foreign)
        try Data(repeating: 7, count: 10_000).write(to: URL(fileURLWithPath: file))
        #expect(code { _ = try open(directory) } == .damaged)
    }

    @Test("the log is checkpointed before it grows without bound")
    func checkpoints() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        let keys = try (0..<64).map { try Key("k\($0)") }
        for round in 0..<20 as Range<UInt64> {
            try backend.apply(
                keys.map {
                    .put($0.partition, $0, record($0, [UInt8](repeating: UInt8(round), count: 64 << 10), round))
                })
        }
        let log = try #require(try backend.statistics().details.first { $0.name == "log_bytes" })
        #expect(log.value < 64 << 20)
        try backend.close()
        #expect(directory.files.map { ($0 as NSString).lastPathComponent } == ["kv.sqlite3"])
    }
}
#endif
