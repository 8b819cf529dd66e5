#if SQLite
import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVSQLiteBackend

/// Another program, such as the sqlite3 shell, has the database open with a transaction in progress.
@Suite struct SQLiteSharingTests {
    private func open(_ directory: TestDirectory) throws(StorageError) -> SQLiteBackend {
        try SQLiteBackend(BackendContext(path: directory.path, partitions: 8))
    }

    private func connect(to directory: TestDirectory, _ commands: String) throws -> SQLiteConnection {
        let connection = try SQLiteConnection("\(directory.path)/kv.sqlite3", .writing)
        try connection.execute(commands)
        return connection
    }

    @Test func `a batch is rejected as in use while another process writes, and accepted afterwards`() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        try backend.put(Key("key"), [1])
        let shell = try connect(to: directory, "BEGIN IMMEDIATE")
        #expect(code { try backend.put(Key("key"), [2]) } == .inUse)
        #expect(try backend.value(Key("key")) == [1])
        try shell.execute("ROLLBACK")
        try backend.put(Key("key"), [3])
        #expect(try backend.value(Key("key")) == [3])
        try backend.close()
    }

    /// The last process to close a database removes its log. The locks that show other processes are lost as soon as
    /// this process closes any descriptor of the file.
    @Test(.needs("python3"))
    func `a shell that opens and closes the database leaves the active writer's log intact`() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        try backend.put(Key("key"), [1])
        let look = """
            import sqlite3, sys
            shell = sqlite3.connect(sys.argv[1])
            shell.execute("SELECT COUNT(*) FROM records").fetchone()
            shell.close()
            """
        #expect(output(of: "/usr/bin/env", ["python3", "-c", look, "\(directory.path)/kv.sqlite3"]) != nil)
        try backend.put(Key("key"), [2])
        // The copy is the state after a crash, when only the content of the directory remains.
        let copy = try TestDirectory()
        for name in ["kv.sqlite3", "kv.sqlite3-wal"] {
            try FileManager.default.copyItem(atPath: "\(directory.path)/\(name)", toPath: "\(copy.path)/\(name)")
        }
        let next = try open(copy)
        #expect(try next.value(Key("key")) == [2])
        try next.close()
        try backend.close()
    }

    @Test func `batches are accepted while another process reads`() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        try backend.put(Key("key"), [1])
        let shell = try connect(to: directory, "BEGIN; SELECT COUNT(*) FROM records")
        for number in 2...50 as ClosedRange<UInt8> { try backend.put(Key("key"), [number]) }
        #expect(try backend.value(Key("key")) == [50])
        try shell.execute("COMMIT")
        try backend.close()
    }

    @Test func `a log left by an earlier process is checkpointed before any read`() throws {
        let copy = try leftBehind()
        let backend = try open(copy)
        #expect(try logBytes(backend) == 0)
        #expect(try backend.value(Key("key")) == [1])
        try backend.close()
    }

    @Test func `a directory opens while another process reads from the log, but not while it writes`() throws {
        let copy = try leftBehind()
        let shell = try connect(to: copy, "BEGIN; SELECT COUNT(*) FROM records")
        let log = try Data(contentsOf: URL(fileURLWithPath: "\(copy.path)/kv.sqlite3-wal"))
        let backend = try open(copy)
        // The log was rewritten in place.
        #expect(try Data(contentsOf: URL(fileURLWithPath: "\(copy.path)/kv.sqlite3-wal")) == log)
        #expect(try backend.value(Key("key")) == [1])
        try backend.put(Key("key"), [2])
        #expect(try backend.value(Key("key")) == [2])
        try backend.close()
        try shell.execute("COMMIT; BEGIN IMMEDIATE")
        #expect(code { _ = try open(copy) } == .inUse)
        try shell.execute("ROLLBACK")
        shell.close()
        let again = try open(copy)
        #expect(try again.value(Key("key")) == [2])
        try again.close()
    }

    @Test func `a long-running reader pins the log and is reported, but blocks no batch`() throws {
        let directory = try TestDirectory()
        try open(directory).close()
        let connection = try SQLiteConnection("\(directory.path)/kv.sqlite3", .writing)
        let writer = try SQLiteWriter(connection, checkpointThresholdPages: 4, restartThresholdPages: 16)
        let key = try Key("key")
        func write(_ count: UInt64) throws {
            for number in 1...count {
                try writer.apply([.put(key.partition, key, record(key, [1], number))])
                try writer.checkpointIfLong()
            }
        }
        try write(20)
        #expect(!writer.isLogPinned)
        let shell = try connect(to: directory, "BEGIN; SELECT COUNT(*) FROM records")
        try write(20)
        #expect(writer.isLogPinned)
        try shell.execute("COMMIT")
        try write(20)
        #expect(!writer.isLogPinned)
        connection.close()
    }

    /// The files as a killed process leaves them. The log may not have reached the disk.
    private func leftBehind() throws -> TestDirectory {
        let directory = try TestDirectory()
        let backend = try open(directory)
        try backend.put(Key("key"), [1])
        let copy = try TestDirectory()
        for file in directory.files where !file.hasSuffix("-shm") {
            try FileManager.default.copyItem(
                atPath: file, toPath: "\(copy.path)/\((file as NSString).lastPathComponent)")
        }
        try backend.close()
        return copy
    }

    private func logBytes(_ backend: SQLiteBackend) throws -> UInt64? {
        try backend.statistics().details.first { $0.name == "log_bytes" }?.value
    }
}
#endif
