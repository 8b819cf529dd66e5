#if LMDB
import Foundation
import KVLMDBBackend
import KVProtocols
import KVTestSupport
import Testing

@testable import KVStorage

/// Mapped memory beyond the end of a truncated file raises the same signal as a block that the disk cannot read.
@Suite struct UnreadableBlockTests {
    private let directory: TestDirectory
    private let backend: LMDBBackend
    private let keys: [Key]
    private let value = [UInt8](repeating: 1, count: 10_000)

    init() throws {
        directory = try TestDirectory()
        backend = try LMDBBackend(BackendContext(path: directory.path, partitions: 8))
        keys = try (0..<200).map { try Key("k\($0)") }
        for key in keys { try backend.apply([.put(key.partition, key, record(key, value))]) }
    }

    /// Truncates the second half of the file, which holds some of the values.
    private func cutFile() throws {
        let length = try #require(
            try FileManager.default.attributesOfItem(atPath: "\(directory.path)/data.mdb")[.size] as? Int)
        try #require(truncate("\(directory.path)/data.mdb", off_t(length / 2)) == 0)
    }

    @Test func `an unreadable value is reported as corrupt, and readable values are returned`() throws {
        let last = try #require(keys.last)
        // The tree's own pages, which each batch writes after everything else, must stay readable.
        for _ in 0..<2 { try backend.apply([.purge(keys[0].partition, keys[0])]) }
        try cutFile()
        var codes: [StorageError.Code?: Int] = [:]
        for key in keys { codes[code { _ = try backend.read(key.partition, key) }, default: 0] += 1 }
        #expect(codes[.damaged] ?? 0 > 0)
        #expect(codes.keys.allSatisfy { $0 == nil || $0 == .damaged }, "\(codes)")
        #expect(code { _ = try backend.read(last.partition, last) } == .damaged)
        try backend.close()
        #expect(code { _ = try backend.read(last.partition, last) } == .closed)
    }

    @Test func `the startup check leaves partitions that can't be scanned to later reads`() throws {
        let check = try #require(try BackendCheck(backend, seed: 1))
        try #require(truncate("\(directory.path)/data.mdb", off_t(2 * getpagesize())) == 0)
        #expect(try check.findMismatchedPartitions([PartitionDigest?](repeating: PartitionDigest(), count: 8)).isEmpty)
        #expect(code { _ = try backend.value(keys[0]) } == .damaged)
    }

    @Test func `a batch that needs an unreadable block is rejected, as are all later batches`() throws {
        try cutFile()
        let found = Set(keys.map { key in code { try backend.apply([.purge(key.partition, key)]) } })
        #expect(found.contains(.damaged) && found.isSubset(of: [nil, .damaged]), "\(found)")
        #expect(code { try backend.apply([.metadata(.node, "name", [1])]) } == .damaged)
        try backend.close()
        // LMDB can't end the interrupted transaction.
        #expect(code { _ = try LMDBBackend(BackendContext(path: directory.path, partitions: 8)) } == .inUse)
        for name in ["data.mdb", "lock.mdb"] {
            try #require(rename("\(directory.path)/\(name)", "\(directory.path)/old-\(name)") == 0)
        }
        let empty = try LMDBBackend(BackendContext(path: directory.path, partitions: 8))
        try empty.put(keys[0], [2])
        #expect(try empty.value(keys[0]) == [2])
    }
}
#endif
