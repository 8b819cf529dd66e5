#if LMDB
import Foundation
import KVLMDBBackend
import KVProtocols
import KVTestSupport
import Testing

@Suite struct LMDBCorruptionTests {
    private let pageSize = Int(getpagesize())
    private let directory: TestDirectory
    private let keys: [Key]
    private var file: String { "\(directory.path)/data.mdb" }

    init() throws {
        directory = try TestDirectory()
        keys = try (0..<200).map { try Key("key-\($0)") }
    }

    private func open() throws -> LMDBBackend { try LMDBBackend(BackendContext(path: directory.path, partitions: 8)) }

    private func filled(valueLength: Int) throws -> LMDBBackend {
        let backend = try open()
        try backend.apply(keys.map { .put($0.partition, $0, record($0, [UInt8](repeating: 7, count: valueLength))) })
        return backend
    }

    private func content() throws -> Data { try Data(contentsOf: URL(fileURLWithPath: file)) }

    /// The offsets of the pages with these flags.
    private func pages(flags: UInt8) throws -> [Int] {
        let bytes = try content()
        return stride(from: 0, to: bytes.count, by: pageSize).filter { bytes[$0 + 10] == flags && bytes[$0 + 11] == 0 }
    }

    private func withFlip(_ mask: UInt8, at offset: Int, _ body: () throws -> Void) throws {
        let handle = try #require(FileHandle(forUpdatingAtPath: file))
        var byte: UInt8 = 0
        try #require(pread(handle.fileDescriptor, &byte, 1, off_t(offset)) == 1)
        try #require(pwrite(handle.fileDescriptor, [byte ^ mask], 1, off_t(offset)) == 1)
        try body()
        try #require(pwrite(handle.fileDescriptor, [byte], 1, off_t(offset)) == 1)
        try handle.close()
    }

    @Test func `a flipped bit in an overflow header is found at startup`() throws {
        try filled(valueLength: pageSize * 3 / 4).close()
        let page = try #require(try pages(flags: 4).first)
        // Bytes 8 and 9 are padding.
        for offset in 0..<16 where !(8...9).contains(offset) {
            for mask: UInt8 in [1, 16] {
                try withFlip(mask, at: page + offset) { #expect(code { _ = try open() } == .damaged, "\(offset)") }
            }
        }
        try open().close()
    }

    @Test func `a corrupt meta page is reported at startup`() throws {
        try filled(valueLength: 100).close()
        // The magic number, the page size (to 0, odd and huge), the free list's flags, the last page's number.
        let flips: [(Int, UInt8)] = [
            (16, 1), (41, UInt8(pageSize >> 8)), (40, 1), (43, 1), (44, 4), (137, 1), (143, 128),
        ]
        for (offset, mask) in flips {
            try withFlip(mask, at: pageSize + offset) { #expect(code { _ = try open() } == .damaged, "\(offset)") }
        }
        try open().close()
    }

    @Test(arguments: [0, 1]) func `a flipped byte in a meta page is never reported as anything but corruption`(
        page: Int
    )
        throws
    {
        let backend = try filled(valueLength: 100)
        try backend.put(keys[0], [8])
        try backend.close()
        for offset in 16..<152 {
            // Byte 144 is the lowest of the commit number.
            for mask: UInt8 in offset == 144 ? [1, 16, 128] : [offset % 2 == 0 ? 128 : 4] {
                try withFlip(mask, at: page * pageSize + offset) {
                    let found = code {
                        let backend = try open()
                        #expect(try backend.value(keys[0]) == [8], "\(offset)")
                        try backend.close()
                    }
                    #expect(found == nil || found == .damaged, "\(offset)")
                }
            }
        }
    }

    @Test func `a file that lacks only free pages is extended and stays readable`() throws {
        var backend = try filled(valueLength: 100)
        for _ in 0..<3 {
            try backend.apply(keys.map { .put($0.partition, $0, record($0, [7])) })
        }
        let large = try Key("large")
        try backend.put(large, [UInt8](repeating: 9, count: 100 * pageSize))
        try backend.apply([.purge(large.partition, large)])
        for _ in 0..<4 { try backend.put(keys[0], [7]) }
        try backend.close()
        let length = try content().count
        try #require(truncate(file, off_t(length - 10 * pageSize)) == 0)
        backend = try open()
        #expect(try content().count == length)
        for key in keys { #expect(try backend.value(key) == [7]) }
    }

    @Test func `pages that change while in use cause errors, not crashes`() throws {
        let backend = try filled(valueLength: 100)
        let bytes = try content()
        var failures = 0
        for page in try pages(flags: 1) + pages(flags: 2).suffix(1) {
            let node = page + Int(bytes[page + 16]) + Int(bytes[page + 17]) << 8
            for offset in Array(page + 10..<page + 20) + Array(node..<node + 8) {
                for bit in 0..<8 {
                    try withFlip(1 << bit, at: offset) {
                        for partition in UInt16(0)..<8 {
                            let request = ScanRequest(partition: PartitionID(partition), limit: 100)
                            guard let found = code({ _ = try backend.scan(request) }) else { continue }
                            #expect(found == .damaged)
                            failures += 1
                        }
                    }
                }
            }
        }
        #expect(failures > 0)
        for key in keys { #expect(try backend.value(key)?.count == 100) }
    }

    @Test func `a failed assertion in a write is an error`() throws {
        let backend = try filled(valueLength: 100)
        let branch = try #require(try pages(flags: 1).first)
        // Leaves the branch with one key; LMDB asserts that it has two.
        try withFlip(content()[branch + 12] ^ 18, at: branch + 12) {
            #expect(code { try backend.put(keys[0], [1]) } == .damaged)
        }
        #expect(try backend.value(keys[0])?.count == 100)
    }
}
#endif
