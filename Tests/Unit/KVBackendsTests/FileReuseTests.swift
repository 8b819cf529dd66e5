import Foundation
import KVConformance
import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVFileBackend

/// The file of a replaced record is later reused for another record.
@Suite struct FileReuseTests {
    private let directory: TestDirectory
    private let backend: FileBackend

    init() throws {
        directory = try TestDirectory()
        backend = try FileBackend(BackendContext(path: directory.path, partitions: 8))
    }

    private func inode(_ name: String) throws -> UInt64 {
        let attributes = try FileManager.default.attributesOfItem(atPath: "\(directory.path)/\(name)")
        return try #require(attributes[.systemFileNumber] as? UInt64)
    }

    private func spares() throws -> UInt64? {
        try backend.statistics().details.first { $0.name == "spare_files" }?.value
    }

    private func content(_ name: String) throws -> String {
        String(decoding: try Data(contentsOf: URL(fileURLWithPath: "\(directory.path)/\(name)")), as: UTF8.self)
    }

    @Test func `a replaced file is reused for the next record, of any key and length`() throws {
        try backend.put(Key("a"), Array("a long value".utf8), 1)
        let first = try inode("a")
        try backend.put(Key("a"), Array("second".utf8), 2)
        #expect(try spares() == 1)
        #expect(try inode("a") != first)
        try backend.put(Key("b"), Array("short".utf8), 3)
        #expect(try inode("b") == first)
        #expect(try content("b") == "short")
        #expect(try content("a") == "second")
        #expect(try backend.value(Key("b")) == Array("short".utf8))
        #expect(try spares() == 0)
        try backend.put(Key("b"), Array("a value that is longer again".utf8), 4)
        try backend.put(Key("b"), [], 5)
        #expect(try inode("b") == first)
        #expect(try content("b").isEmpty)
        #expect(try backend.value(Key("b")) == [])
    }

    @Test func `metadata writes also reuse replaced files`() throws {
        for number in UInt8(1)...4 {
            try backend.apply([.metadata(.node, "m", [UInt8](repeating: number, count: 10 - Int(number)))])
            #expect(try backend.metadata(.node, "m") == [UInt8](repeating: number, count: 10 - Int(number)))
        }
        #expect(try spares() == 1)
    }

    @Test func `a hard-linked file is never overwritten, regardless of when it was linked`() throws {
        let outside = try TestDirectory()
        try backend.put(Key("a"), Array("first".utf8), 1)
        try FileManager.default.linkItem(atPath: "\(directory.path)/a", toPath: "\(outside.path)/before")
        try backend.put(Key("a"), Array("second".utf8), 2)
        #expect(try spares() == 0)
        try backend.put(Key("a"), Array("third".utf8), 3)
        #expect(try spares() == 1)
        let spare = try #require(directory.files.first { $0.contains(".backend-temporary/") })
        try FileManager.default.linkItem(atPath: spare, toPath: "\(outside.path)/meanwhile")
        try backend.put(Key("b"), Array("fourth".utf8), 4)
        for (name, text) in [("before", "first"), ("meanwhile", "second")] {
            #expect(try Data(contentsOf: URL(fileURLWithPath: "\(outside.path)/\(name)")) == Data(text.utf8))
        }
        #expect(try content("b") == "fourth")
    }

    @Test func `a reader that keeps a file open gets the value that it opened`() throws {
        try backend.put(Key("a"), Array("first".utf8), 1)
        let reader = try #require(FileHandle(forReadingAtPath: "\(directory.path)/a"))
        try backend.put(Key("a"), Array("second".utf8), 2)
        try backend.put(Key("b"), Array("another key".utf8), 3)
        #expect(try reader.readToEnd() == Data("first".utf8))
        #expect(try content("b") == "another key")
    }

    @Test func `externally modified files, large files and files of hashed keys are not reused`() throws {
        try backend.put(Key("a"), [1], 1)
        try FileManager.default.setAttributes([.posixPermissions: 0o644], ofItemAtPath: "\(directory.path)/a")
        try backend.put(Key("a"), [2], 2)
        try backend.put(Key("long"), [UInt8](repeating: 1, count: SpareFiles.maximumFileBytes + 1), 1)
        try backend.put(Key("long"), [2], 2)
        let hashed = try Key(String(repeating: "k", count: 300))
        try backend.put(hashed, [1], 1)
        try backend.put(hashed, [2], 2)
        #expect(try spares() == 0)
        #expect(!directory.files.contains { $0.contains(".backend-temporary/") })
    }

    @Test func `a spare file that is missing or is a symbolic link is recreated`() throws {
        let outside = try TestDirectory()
        try Data("theirs".utf8).write(to: URL(fileURLWithPath: "\(outside.path)/file"))
        for isLink in [false, true] {
            let key = try Key("k\(isLink)")
            try backend.put(key, [1], 1)
            try backend.put(key, [2], 2)
            let spare = try #require(directory.files.first { $0.contains(".backend-temporary/") })
            try FileManager.default.removeItem(atPath: spare)
            if isLink {
                try FileManager.default.createSymbolicLink(
                    atPath: spare, withDestinationPath: "\(outside.path)/file")
            }
            try backend.put(key, [3], 3)
            #expect(try backend.value(key) == [3])
            try backend.put(key, [4], 4)
            try FileManager.default.removeItem(
                atPath: try #require(directory.files.first { $0.contains(".backend-temporary/") }))
            try backend.put(key, [5], 5)
            try backend.put(Key("taker\(isLink)"), [6], 6)
        }
        #expect(try Data(contentsOf: URL(fileURLWithPath: "\(outside.path)/file")) == Data("theirs".utf8))
    }

    @Test func `a read that overlaps with file reuse is retried`() throws {
        let key = try Key("a")
        var reads = 0
        let value = try backend.retryingOnReuse { () throws(StorageError) -> [UInt8]? in
            reads += 1
            if reads == 1 {
                // The record is replaced, and its old file is then overwritten.
                try backend.put(key, [1], 1)
                try backend.put(key, [2], 2)
                try backend.put(key, [3], 3)
                throw StorageError(.damaged, "half of one record and half of another")
            }
            return try backend.value(key)
        }
        #expect(value == [3])
        #expect(reads == 2)
        // If no file was reused, an error is reported as usual.
        let corruption = StorageError(.damaged, "one that stays")
        #expect(code { try backend.retryingOnReuse { () throws(StorageError) in throw corruption } } == .damaged)
    }

    @Test func `a read that always overlaps with file reuse completes, and makes the next batch wait`() throws {
        var blockedBatches: [Bool] = []
        let key = try Key("a")
        try backend.put(key, [1], 1)
        let value = try backend.retryingOnReuse { [backend] () throws(StorageError) -> [UInt8]? in
            // A batch starts by taking this lock, on another thread.
            let results = try Threads.collectResults(1) { _ throws(StorageError) -> Bool in
                backend.writerState.withLockIfAvailable { _ in false } ?? true
            }
            blockedBatches.append(try results[0].get())
            backend.reuseCount.add(1, ordering: .relaxed)
            return try backend.value(key)
        }
        #expect(value == [1])
        #expect(blockedBatches.count > 1 && blockedBatches.firstIndex(of: true) == blockedBatches.count - 1)
    }

    /// Each value contains its key and version. The versions that a reader sees never decrease.
    @Test func `readers see complete records of their own key while files are reused`() throws {
        let keys = try (0..<8).map { try Key("key\($0)") }
        let backend = backend
        for key in keys { try backend.put(key, text(key, 1), 1) }
        let problems = try Threads.collectResults(4) { thread throws(StorageError) -> String? in
            if thread > 0 { return Self.read(backend, keys, versionsOnly: thread == 1) }
            for number in UInt64(2)...1_500 {
                let key = keys[Int(number % 8)]
                try backend.put(key, text(key, number), number)
            }
            return nil
        }
        for problem in problems { #expect(try problem.get() == nil) }
        #expect(backend.reuseCount.load(ordering: .relaxed) > 1_000)
    }

    private static func read(_ backend: FileBackend, _ keys: [Key], versionsOnly: Bool) -> String? {
        var last = [UInt64](repeating: 0, count: keys.count)
        // The last put of each key ends the round.
        while last.contains(where: { $0 <= 1_492 }) {
            for (index, key) in keys.enumerated() {
                do {
                    let number: UInt64
                    if versionsOnly {
                        number = try backend.version(key.partition, key)?.sequence ?? 0
                        guard number == 1 || number % 8 == index else { return "version \(number) is of another key" }
                    } else {
                        guard let found = try backend.read(key.partition, key) else { return "\(key) is gone" }
                        number = found.version.sequence
                        guard found.value == text(key, number) else { return "another value at \(number)" }
                    }
                    guard number >= last[index] else { return "\(number) after \(last[index])" }
                    last[index] = number
                } catch {
                    return "\(error)"
                }
            }
        }
        return nil
    }
}

private func text(_ key: Key, _ number: UInt64) -> [UInt8] {
    key.bytes + Array(repeating: UInt8(truncatingIfNeeded: number), count: Int(number % 50))
}
