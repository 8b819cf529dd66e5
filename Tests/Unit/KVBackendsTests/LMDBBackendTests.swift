#if LMDB
import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVLMDBBackend

@Suite struct LMDBBackendTests {
    private func open(_ directory: TestDirectory, mapBytes: Int64 = 1 << 30) throws(StorageError) -> LMDBBackend {
        try LMDBBackend(BackendContext(path: directory.path, partitions: 8, options: ["map_bytes": .integer(mapBytes)]))
    }

    /// The code decides whether a node waits for space, stops writing or has the replica rebuilt.
    @Test(
        arguments: [
            (ENOSPC, .full, "free some space"), (EDQUOT, .full, "free some space"), (EFBIG, .full, "ulimit -f"),
            (EROFS, .readOnly, "mount options"), (EACCES, .readOnly, "owner"), (ENOMEM, .io, "ulimit -v"),
            (EIO, .io, "cannot write"),
        ] as [(Int32, StorageError.Code, String)])
    func systemErrorsKeepTheirMeaning(number: Int32, code: StorageError.Code, advice: String) {
        let error = LMDBError(code: number).storageError("cannot write", path: "/data")
        #expect(error.code == code && error.path == "/data" && error.message.contains(advice), "\(error)")
    }

    private func mapBytes(_ backend: LMDBBackend) throws -> UInt64? {
        try backend.statistics().details.first { $0.name == "map_bytes" }?.value
    }

    @Test("a small map grows until a batch fits, and stays readable throughout")
    func growth() async throws {
        let directory = try TestDirectory()
        let backend = try open(directory, mapBytes: 64 << 10)
        #expect(try mapBytes(backend) == 64 << 10)
        let first = try Key("first")
        try backend.put(first, [1])
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                for _ in 0..<2000 {
                    let value = try backend.value(first)
                    #expect(value == [1])
                }
            }
            for round in 0..<4 {
                let keys = try (0..<100).map { try Key("\(round)-\($0)") }
                try backend.apply(keys.map { .put($0.partition, $0, record($0, [UInt8](repeating: 1, count: 8000))) })
            }
            try await group.waitForAll()
        }
        #expect(try backend.statistics().keys == 401)
        #expect(try mapBytes(backend) ?? 0 >= 4 << 20)
        try backend.close()
        let reopened = try open(directory, mapBytes: 64 << 10)
        #expect(try reopened.statistics().keys == 401)
        #expect(try reopened.value(Key("3-99"))?.count == 8000)
    }

    @Test("keys in ascending order fill their pages, with metadata in the store")
    func ascending() throws {
        let directory = try TestDirectory()
        defer { withExtendedLifetime(directory) {} }
        let backend = try open(directory)
        try backend.apply([.metadata(.node, "identity", [1]), .metadata(.partition(PartitionID(7)), "digest", [2])])
        let keys = try (0..<10_000).map { try Key("key\(100_000 + $0)") }
            .sorted { ($0.partition, $0) < ($1.partition, $1) }
        let value = [UInt8](repeating: 1, count: 100)
        for start in stride(from: 0, to: keys.count, by: 1_000) {
            try backend.apply(keys[start..<start + 1_000].map { .put($0.partition, $0, record($0, value)) })
        }
        let statistics = try backend.statistics()
        #expect(statistics.keys == 10_000)
        // A record takes 160 bytes, including its entry in the page. Half-filled pages would double that.
        #expect(statistics.bytesOnDisk < 10_000 * 160 * 5 / 4)
        try backend.close()
    }

    @Test("a scan for a prefix that matches no key returns nothing, not even metadata")
    func prefixOfMetadata() throws {
        let directory = try TestDirectory()
        defer { withExtendedLifetime(directory) {} }
        let backend = try open(directory)
        try backend.apply([.metadata(.node, "identity", [1]), .metadata(.partition(PartitionID(0)), "digest", [2])])
        for prefix in [[], [0], [0, 0], [0, 1]] as [[UInt8]] {
            for after in [nil, Key(unchecked: [0])] {
                let request = ScanRequest(partition: PartitionID(0), after: after, prefix: prefix, limit: 10)
                #expect(try backend.scan(request) == ScanPage(entries: [], isLast: true))
            }
        }
        try backend.close()
    }

    @Test("an idle reader does not prevent page reuse")
    func idleReaders() throws {
        let directory = try TestDirectory()
        defer { withExtendedLifetime(directory) {} }
        let backend = try open(directory)
        let keys = try (0..<100).map { try Key("k\($0)") }
        func write(_ number: UInt8) throws {
            try backend.apply(keys.map { .put($0.partition, $0, record($0, [UInt8](repeating: number, count: 1_000))) })
        }
        func pages() throws -> UInt64 {
            try #require(try backend.statistics().details.first { $0.name == "pages" }?.value)
        }
        for number in UInt8(0)..<10 { try write(number) }
        let before = try pages()
        // There are no readers from here on.
        for number in UInt8(10)..<200 { try write(number) }
        #expect(try pages() < 2 * before)
        #expect(try backend.value(keys[0]) == [UInt8](repeating: 199, count: 1_000))
        try backend.close()
    }

    @Test("an empty data.mdb is corruption, not a new store")
    func emptyFile() throws {
        let directory = try TestDirectory()
        let file = "\(directory.path)/data.mdb"
        #expect(FileManager.default.createFile(atPath: file, contents: nil))
        #expect(code { _ = try open(directory) } == .damaged)
        #expect(try FileManager.default.attributesOfItem(atPath: file)[.size] as? Int == 0)
    }

    @Test("a link to a data.mdb that is gone is an error, and not replaced")
    func danglingLink() throws {
        let directory = try TestDirectory()
        let file = "\(directory.path)/data.mdb"
        try FileManager.default.createSymbolicLink(atPath: file, withDestinationPath: "\(directory.path)/gone/data.mdb")
        #expect(code { _ = try open(directory) } == .io)
        #expect(try FileManager.default.destinationOfSymbolicLink(atPath: file) == "\(directory.path)/gone/data.mdb")
    }

    @Test("a process cannot open the same directory twice concurrently")
    func inUse() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        #expect(code { _ = try open(directory) } == .inUse)
        try backend.close()
        try open(directory).close()
    }

    @Test("a truncated database is rejected instead of crashing later")
    func truncated() throws {
        let directory = try TestDirectory()
        let backend = try open(directory)
        let keys = try (0..<100).map { try Key("k\($0)") }
        try backend.apply(keys.map { .put($0.partition, $0, record($0, [UInt8](repeating: 1, count: 9000))) })
        try backend.close()
        let file = "\(directory.path)/data.mdb"
        // Truncates the file until not even the roots of the trees are left.
        for length in [64 << 10, 8_823, 8_192] {
            #expect(truncate(file, length) == 0)
            #expect(code { _ = try open(directory) } == .damaged)
        }
        try Data("no database".utf8).write(to: URL(fileURLWithPath: file))
        #expect(code { _ = try open(directory) } == .foreign)
    }

    @Test("the file covers every page after wipes and large batches")
    func wipes() throws {
        let directory = try TestDirectory()
        for round in 0..<3 {
            let backend = try open(directory)
            let keys = try (0..<500).map { try Key("k\($0)") }
            var batch = keys.map {
                StorageOperation.put($0.partition, $0, record($0, [UInt8](repeating: 1, count: 3000)))
            }
            if round > 0 { batch += (0..<8).map { .wipe(PartitionID($0)) } }
            try backend.apply(batch)
            #expect(try backend.statistics().keys == (round > 0 ? 0 : 500))
            try backend.close()
        }
    }
}
#endif
