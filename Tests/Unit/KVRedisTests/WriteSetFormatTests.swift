import KVProtocols
import Testing

@testable import KVRedisCommands

/// The records of a large commit, as release 0.3.0 writes them. Data directories and backups contain them.
@Suite struct WriteSetFormatTests {
    private let redis = MemoryDatabase()
    private let header: Bytes = [0xFF, 0x6B, 0x76, 0x72, 0x65, 0x64, 0x69, 0x73, 1]

    private func check(_ marker: WriteSetMarker, is fields: Bytes) {
        let stored: Bytes = header + [17, 1] + fields
        #expect(marker.encoded == stored)
        #expect(WriteSetMarker(encoded: stored) == marker)
    }

    /// Checks that the last step is stored as these parts, and that reading them gives its writes.
    private func check(_ writes: [WriteSet.Write], step: Int, parts: KeyValuePairs<String, Bytes>) throws {
        var set = WriteSet(id: 0xAB, writes, in: redis.layout, stepRecords: 2, stepBytes: 1 << 20)
        try #require(set.stepNumbers == 0..<step + 1)
        let staged = set.stage(step: step, partBytes: 4_096)
        #expect(staged.map(\.key.description) == parts.map(\.key))
        #expect(staged.map(\.value) == parts.map { RecordSet.Value(header + [20] + $0.value) })

        for (name, fields) in parts {
            let key = try Key(name)
            redis.records[key] = Record(key: key, version: .zero, value: header + [20] + fields)
        }
        let marker = WriteSetMarker(id: 0xAB, steps: step..<step + 1, root: nil)
        let read = try WriteSet(marker, in: redis.layout, from: redis).writes(of: step)
        #expect(read.map(\.key) == writes.suffix(2).map(\.key))
        #expect(read.map(\.value) == writes.suffix(2).map(\.value))
    }

    @Test func `an uncommitted marker has no steps`() {
        check(WriteSetMarker(id: 300, root: nil), is: [0xAC, 2, 0, 0, 0])
    }

    @Test func `a committed marker ends with the root`() {
        let root: Bytes = header + [17, 16] + Bytes(0...15) + [7]
        check(WriteSetMarker(id: 5, steps: 2..<130, root: root), is: [5, 2, 0x80, 1, 0] + root)
    }

    @Test func `a marker lists superseded writes and steps that were applied early`() {
        var marker = WriteSetMarker(id: 5, steps: 0..<5, root: [0xEE])
        marker.markApplied(3)
        marker.supersede(write: 0, of: 2)
        marker.supersede(write: 9, of: 2)
        marker.markApplied(0)
        check(marker, is: [5, 1, 4, 2, 2, 2, 0b01, 0b10, 3, 0, 0xEE])
    }

    @Test func `a part holds deletes`() throws {
        let writes: [WriteSet.Write] = [(try Key("{test}0/a"), nil), (try Key("{test}0/b"), nil)]
        try check(writes, step: 0, parts: ["{test}!w/ab/0/0": [1, 3, 0x30, 0x2F, 0x61, 0, 3, 0x30, 0x2F, 0x62, 0]])
    }

    @Test func `a part holds values with their expiry times`() throws {
        let writes: [WriteSet.Write] = [
            (try Key("{test}0/a"), RecordSet.Value([7, 8], expiresAt: 300)),
            (try Key("{test}0/b"), RecordSet.Value([])),
        ]
        let fields: Bytes = [1, 3, 0x30, 0x2F, 0x61, 1, 0xAC, 2, 2, 7, 8, 3, 0x30, 0x2F, 0x62, 1, 0, 0]
        try check(writes, step: 0, parts: ["{test}!w/ab/0/0": fields])
    }

    @Test func `a long step continues in the next part`() throws {
        var writes: [WriteSet.Write] = try (0..<20).map { (try Key("{test}0/\($0)"), nil) }
        writes.append((try Key("{test}0/a"), RecordSet.Value(Bytes(repeating: 7, count: 4_026))))
        writes.append((try Key("{test}0/b"), RecordSet.Value([8])))
        let first: Bytes = [2, 3, 0x30, 0x2F, 0x61, 1, 0, 0xBA, 0x1F] + Bytes(repeating: 7, count: 4_024)
        let second: Bytes = [2, 7, 7, 3, 0x30, 0x2F, 0x62, 1, 0, 1, 8]
        try check(writes, step: 10, parts: ["{test}!w/ab/a/0": first, "{test}!w/ab/a/1": second])
    }

    @Test func `the reclaim task of an aborted write set names its parts`() throws {
        let (key, value) = WriteSet.reclaimTask(id: 0xAB, in: redis.layout)
        let stored: Bytes = header + [19, 3, 0xAB, 1, 0, 0]
        #expect(key.description == "{test}!r/0000000000000000-3-ab")
        #expect(value == RecordSet.Value(stored))
        #expect(try ReclaimTask(encoded: stored).prefix(in: redis.layout).text == "{test}!w/ab/")
    }
}
