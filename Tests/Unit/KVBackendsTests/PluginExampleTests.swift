import Foundation
import KVBackends
import KVPluginBackend
import KVProtocols
import KVTestSupport
import Testing

/// The guarantees of the example backends beyond the conformance suite.
@Suite(.needsExamples) struct PluginExampleTests {
    private func subject(_ name: String) throws -> TestedBackend {
        try #require(
            TestedBackend.all.first { $0.factory.type == "plugin:\(name)" }, "see `PluginLibraryTests.examples`")
    }

    private func log(_ directory: TestDirectory) throws -> Data {
        try Data(contentsOf: URL(filePath: "\(directory.path)/page.log"))
    }

    private func write(_ data: Data, _ directory: TestDirectory) throws {
        try data.write(to: URL(filePath: "\(directory.path)/page.log"))
    }

    @Test("a backend cannot be opened twice concurrently", arguments: ["tiny", "page", "rocksdb"])
    func inUse(name: String) throws {
        let subject = try subject(name)
        let directory = try TestDirectory()
        let backend = try subject.open(directory)
        #expect(code { _ = try subject.open(directory) } == .inUse)
        try backend.close()
        try subject.open(directory).close()
    }

    @Test(
        "descriptors duplicated for a child process do not keep a closed backend locked",
        arguments: TestedBackend.durable)
    func copiedDescriptors(subject: TestedBackend) throws {
        let directory = try TestDirectory()
        let backend = try subject.open(directory)
        let files = FileManager.default
        let copies = try files.contentsOfDirectory(atPath: "/proc/self/fd").filter { name in
            let path = try? files.destinationOfSymbolicLink(atPath: "/proc/self/fd/\(name)")
            return path?.hasPrefix(directory.path) == true
        }.compactMap { Int32($0) }.map { dup($0) }
        defer { for copy in copies { close(copy) } }
        #expect(!copies.isEmpty)
        try backend.close()
        try subject.open(directory).close()
    }

    @Test("an unknown backend option is rejected", arguments: ["memory", "tiny", "page", "rocksdb"])
    func options(name: String) throws {
        let directory = try TestDirectory()
        let error = #expect(throws: StorageError.self) {
            _ = try subject(name).open(directory, options: ["colour": .string("blue")])
        }
        #expect(error?.code == .invalid)
        #expect(error?.message.contains("option") == true)
    }

    @Test("a scan can start after a position that is longer than any key", arguments: TestedBackend.all)
    func longStart(subject: TestedBackend) throws {
        let directory = try TestDirectory()
        let backend = try subject.open(directory)
        let text = "{t}" + String(repeating: "x", count: 477)
        let keys = try [Key("{t}a"), Key(text), Key("{t}y")]
        for key in keys { try backend.put(key, [1]) }
        for length in [481, 2000] {
            let after = Key(unchecked: Array((text + String(repeating: "x", count: length - 480)).utf8))
            let page = try backend.scan(ScanRequest(partition: keys[0].partition, after: after, limit: 10))
            #expect(page.entries.map(\.key) == [keys[2]])
        }
        try backend.close()
    }

    @Test("the page backend keeps batches atomic wherever a crash tears the last one")
    func tornBatch() throws {
        let subject = try subject("page")
        let directory = try TestDirectory()
        let keys = try (0..<3).map { try Key("{t}\($0)") }
        let backend = try subject.open(directory)
        try backend.put(keys[0], [1])
        let before = try log(directory)
        try backend.apply(keys[1...].map { .put($0.partition, $0, record($0, Array("value of \($0)".utf8))) })
        try backend.close()
        let after = try log(directory)
        // The last eight bytes are the mark, which need not have reached the disk.
        let whole = after.count - 8
        for length in before.count...after.count {
            // Both a truncated file, and a full-length file of which only a part was written.
            for tail in [Data(), Data(count: after.count - length)] {
                try write(after.prefix(length) + tail, directory)
                let reopened = try subject.open(directory)
                #expect(try reopened.value(keys[0]) == [1])
                let isThere = length >= whole && length + tail.count == after.count
                for key in keys[1...] {
                    #expect(
                        try (reopened.read(key.partition, key) != nil) == isThere, "\(length) of \(after.count) bytes")
                }
                try reopened.put(keys[0], [2])
                try reopened.close()
                let again = try subject.open(directory)
                #expect(try again.value(keys[0]) == [2])
                #expect(try again.statistics().keys == (isThere ? 3 : 1))
                try again.close()
            }
        }
    }

    private func isRight(_ found: Result<[UInt8]?, StorageError>) -> Bool {
        switch found {
        case .success(let value): value == [3]
        case .failure(let error): error.code == .damaged
        }
    }

    @Test("the page backend never mistakes corruption for a crash")
    func corruptLog() throws {
        let subject = try subject("page")
        let directory = try TestDirectory()
        let key = try Key("k")
        let backend = try subject.open(directory)
        for number in 1...3 { try backend.put(key, [UInt8(number)], UInt64(number)) }
        try backend.close()
        let good = try log(directory)
        for position in good.indices {
            var bad = good
            bad[position] ^= 0x04
            try write(bad, directory)
            let opened = Result { () throws(StorageError) in try subject.open(directory) }
            switch opened {
            case .success(let reopened):
                let found = Result { () throws(StorageError) in try reopened.value(key) }
                #expect(isRight(found), "byte \(position): \(found)")
                try reopened.close()
            case .failure(let error):
                #expect(error.code == (position < 8 ? .foreign : .damaged), "byte \(position): \(error)")
            }
        }
    }

    @Test("RocksDB returns no data from a corrupt block")
    func corruptBlock() throws {
        let subject = try subject("rocksdb")
        let directory = try TestDirectory()
        let key = try Key("k")
        let value = Array("only here: 7a1c90d2-55aa".utf8)
        let backend = try subject.open(directory)
        try backend.put(key, value)
        try backend.close()
        try flipBit(in: directory.path, key, value)
        let reopened = try subject.open(directory)
        #expect(code { _ = try reopened.read(key.partition, key) } == .damaged)
        #expect(code { _ = try reopened.scan(ScanRequest(partition: key.partition, limit: 1)) } == .damaged)
        try reopened.put(key, [1])
        #expect(try reopened.value(key) == [1])
        try reopened.close()
    }

    @Test("RocksDB recovers all applied writes after a kill, and rejects mid-log corruption")
    func killed() throws {
        let subject = try subject("rocksdb")
        let directory = try TestDirectory()
        let keys = try [Key("{t}1"), Key("{t}2")]
        let value = Array("only here: 90d27a1c-aa55".utf8)
        let backend = try subject.open(directory)
        var notes: [Data] = []
        for key in keys {
            try backend.put(key, value + key.bytes)
            notes.append(try Data(contentsOf: URL(filePath: "\(directory.path)/rocksdb/acknowledged")))
        }
        // The files are now in the state that a killed process leaves.
        let copies = try (0..<4).map { _ in try TestDirectory() }
        for copy in copies {
            try FileManager.default.copyItem(atPath: "\(directory.path)/rocksdb", toPath: "\(copy.path)/rocksdb")
        }
        try backend.close()

        let whole = try subject.open(copies[0])
        for key in keys { #expect(try whole.value(key) == value + key.bytes) }
        #expect(try whole.statistics().keys == 2)
        try whole.close()

        try flipBit(in: copies[1].path, keys[0], value + keys[0].bytes)
        #expect(code { _ = try subject.open(copies[1]) } == .damaged)

        let log = try #require(copies[2].files.first { $0.hasSuffix(".log") })
        let content = try Data(contentsOf: URL(filePath: log))
        try content.dropLast(3).write(to: URL(filePath: log))
        #expect(code { _ = try subject.open(copies[2]) } == .damaged, "the second batch was acknowledged")
        try FileManager.default.removeItem(atPath: "\(copies[2].path)/rocksdb")
        try FileManager.default.copyItem(atPath: "\(copies[3].path)/rocksdb", toPath: "\(copies[2].path)/rocksdb")
        try content.dropLast(3).write(to: URL(filePath: log))
        try notes[0].write(to: URL(filePath: "\(copies[2].path)/rocksdb/acknowledged"))
        let torn = try subject.open(copies[2])
        #expect(try torn.value(keys[0]) == value + keys[0].bytes)
        #expect(try torn.value(keys[1]) == nil)
        #expect(try torn.statistics().keys == 1)
        try torn.close()
    }
}
