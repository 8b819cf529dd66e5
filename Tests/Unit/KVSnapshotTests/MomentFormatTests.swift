import Foundation
import KVProtocols
import KVSnapshot
import Testing

/// Format 2, in which later records replace earlier ones.
@Suite struct MomentFormatTests {
    private func reader(_ bytes: [UInt8], isSeekable: Bool) throws -> SnapshotReader {
        var rest = bytes[...]
        return try SnapshotReader(
            read: { count in
                defer { rest = rest.dropFirst(count) }
                return Array(rest.prefix(count))
            }, revisit: isSeekable ? .input { Array(bytes[$0]) } : .copy(MemoryStorage()))
    }

    private func read(_ bytes: [UInt8], isSeekable: Bool) throws -> (records: [SnapshotRecord], end: SnapshotEnd?) {
        var (reader, records) = (try reader(bytes, isSeekable: isSeekable), [SnapshotRecord]())
        while let more = try reader.next() { records += more }
        return (records.sorted { $0.key < $1.key }, reader.end)
    }

    /// Writes random pages, and returns the records that remain.
    private func write(seed: Int, pages: Int, largest: Int) throws -> ([UInt8], [SnapshotRecord], SnapshotEnd) {
        var state = seed
        func below(_ limit: Int) -> Int {
            state = (state * 1_103_515_245 + 12_345) % (1 << 31)
            return (state >> 8) % limit
        }
        var (bytes, expected): ([UInt8], [[Key: SnapshotRecord]]) = ([], [[:], [:], [:]])
        var writer = try MomentWriter(SnapshotHead(source: .cluster, name: "a", createdAt: 1), storage: MemoryStorage())
        {
            bytes += $0
        }
        for _ in 0..<pages {
            let partition = below(3)
            if below(10) == 0 {
                try writer.discard(partition * 200)
                expected[partition] = [:]
            }
            let page: [SnapshotRecord] = try (0..<below(6)).map { _ in
                let key = try Key("\(below(20))/\(partition)")
                let value = below(4) == 0 ? nil : [UInt8](repeating: UInt8(below(256)), count: below(largest))
                return SnapshotRecord(key: key, record: Record(key: key, version: .zero, value: value))
            }
            try writer.add(page, to: partition * 200)
            for entry in page { expected[partition][entry.key] = entry.record.isTombstone ? nil : entry }
        }
        let end = try writer.finish()
        return (bytes, expected.flatMap(\.values).sorted { $0.key < $1.key }, end)
    }

    @Test(arguments: 1...40) func `a reader returns each key once, with the totals of format 1`(seed: Int) throws {
        let (bytes, expected, end) = try write(
            seed: seed, pages: seed % 20 == 0 ? 6 : seed, largest: seed % 20 == 0 ? 200_000 : 9)
        var plain = try SnapshotWriter(SnapshotHead(source: .cluster, name: "a", createdAt: 1)) { _ in }
        for entry in expected { try plain.add(entry.key, entry.record) }
        #expect(try plain.finish() == end)
        for isSeekable in [false, true] {
            #expect(try read(bytes, isSeekable: isSeekable) == (expected, end))
            var reader = try reader(bytes, isSeekable: isSeekable)
            try reader.verify()
            #expect(reader.end == end && reader.head.isOneMoment)
        }
    }

    /// Release 0.7.0 saved this file. It copied both partitions twice, and then replaced one key and deleted another.
    @Test func `a recorded file with withdrawn and replaced records is read`() throws {
        let text = """
            S1ZTTkFQMQoBmAAAAHsicG9pbnRfaW5fdGltZSI6dHJ1ZSwicHJlZml4IjoiIiwiY2x1c3Rlcl9pZCI6IjQyMzA4ODIyMzU0NTk4MTEz
            NjgiLCJuYW1lIjoidGVzdCIsInNvdXJjZSI6ImNsdXN0ZXIiLCJjcmVhdGVkX2F0IjoxNzk5MTcxNjYyODY0LCJmb3JtYXQiOjIsImNv
            dW50ZXIiOjF9UzhgmwSeAAAAAAAKAHtifWNoYW5nZWQBAOpLMu4BAAAAAAAAAAEAAAACAAAAAAAAAAAAAAAAAAAAAwAAAG9sZAoAe2J9
            ZGVsZXRlZAEAQtss0AEAAAAAAAAAAQAAAAMAAAAAAAAAAAAAAAAAAAADAAAAb2xkBwB7Yn1rZXB0AQBwkVLBAQAAAAAAAAABAAAAAQAA
            AAAAAAAAAAAAAAAAAAMAAABvbGRScmvoBDkAAAABAAwAe2F9d2l0aGRyYXduAQB4Se3PAQAAAAAAAAABAAAAAQAAAAAAAAAAAAAAAAAA
            AAMAAABvbGSJeiMsBgIAAAABACFFBTEENgAAAAEACQB7YX1jb3BpZWQBAKsFAQcBAAAAAAAAAAEAAAACAAAAAAAAAAAAAAAAAAAAAwAA
            AG5ld0DmsJQGAgAAAAAArNHRAQSeAAAAAAAKAHtifWNoYW5nZWQBAOpLMu4BAAAAAAAAAAEAAAACAAAAAAAAAAAAAAAAAAAAAwAAAG9s
            ZAoAe2J9ZGVsZXRlZAEAQtss0AEAAAAAAAAAAQAAAAMAAAAAAAAAAAAAAAAAAAADAAAAb2xkBwB7Yn1rZXB0AQBwkVLBAQAAAAAAAAAB
            AAAAAQAAAAAAAAAAAAAAAAAAAAMAAABvbGSWxBMHBWkAAAAAAAoAe2J9Y2hhbmdlZAEA7n5MzgEAAAAAAAAAAQAAAAQAAAAAAAAAAAAA
            AAAAAAADAAAAbmV3CgB7Yn1kZWxldGVkAQEOp41CAQAAAAAAAAABAAAABQAAAAAAAAAAAAAAAAAAAAAAAADn8AjwA0UAAAB7ImNvbnRl
            bnQiOjE4ODM4NTg4NzcxODQ0OTUxNTIsInRvbWJzdG9uZXMiOjAsImJ5dGVzIjozNSwicmVjb3JkcyI6M30ElafW
            """
        let bytes = Array(try #require(Data(base64Encoded: text, options: .ignoreUnknownCharacters)))
        let (records, end) = try read(bytes, isSeekable: true)
        #expect(records.map(\.key.description) == ["{a}copied", "{b}changed", "{b}kept"])
        #expect(records.map(\.record.value) == ["new", "new", "old"].map { Array($0.utf8) })
        #expect(end?.content == 0x1A24_CFAA_ED8C_4E30)
    }

    @Test func `every truncation and changed byte is detected before any record is returned`() throws {
        let bytes: [UInt8] = try write(seed: 7, pages: 5, largest: 4).0
        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 0x10
            for input in [changed, Array(bytes.prefix(index))] {
                #expect(throws: SnapshotError.self) {
                    var reader = try reader(input, isSeekable: true)
                    _ = try reader.next()
                }
                #expect(throws: SnapshotError.self) {
                    var reader = try reader(input, isSeekable: false)
                    try reader.verify()
                }
            }
        }
    }
}
