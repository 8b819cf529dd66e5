import KVProtocols
import Testing

@testable import KVRedisCommands

struct RecordSetTests {
    private let store = MemoryDatabase()
    private let a = Key(unchecked: [0x61])
    private let b = Key(unchecked: [0x62])
    private let c = Key(unchecked: [0x63])
    private let version = Version(ballot: .zero, sequence: 7)

    init() { store.records[a] = Record(key: a, version: version, value: [1, 1], expiresAt: 0) }

    private func open(_ configure: (inout CommandLimits) -> Void = { _ in }) -> RecordSet {
        var limits = CommandLimits()
        configure(&limits)
        return RecordSet(source: store, now: 100, limits: limits)
    }

    @Test func onlyReadsOfStoredRecordsAreCompared() throws {
        let records = open()
        try records.prefetch([a, b, b])
        #expect(try records.get(a) { $0 == [1, 1] } == [1, 1])
        try records.put(c, .init([3]))
        #expect(try records.get(c)?.bytes == [3])
        #expect(records.comparisons.isEmpty)
        #expect(try records.get(a) { _ in false } == nil)
        #expect(try records.get(b) == nil)
        #expect(records.comparisons.map(\.version) == [version, nil])
        #expect(store.reads == 3)
    }

    @Test func expiredRecordsAndTombstonesAreAbsent() throws {
        store.records[b] = Record(key: b, version: version, value: [2], expiresAt: 100)
        store.records[c] = Record(key: c, version: version, value: nil, expiresAt: 0)
        let records = open()
        #expect(try [b, c].map { try records.get($0) } == [nil, nil])
        #expect(records.comparisons.map(\.version) == [nil, nil])
    }

    @Test func rollbacksKeepEarlierWritesAndAllReads() throws {
        let records = open()
        try records.put(b, .init([1]))
        records.beginNextRequest()
        try records.put(b, .init([2]))
        records.beginCommand()
        _ = try records.get(a)
        try records.put(a, nil)
        try records.put(b, .init([3, 3]))
        records.rollBackCommand()
        #expect(records.writes.map(\.value?.bytes) == [[2]])
        records.rollBackRequest()
        #expect(records.writes.map(\.value?.bytes) == [[1]])
        #expect(!records.hasRequestWritten && records.writtenBytes == 1)
        #expect(records.comparisons.map(\.key) == [a])
    }

    @Test func aRolledBackBlindWriteRevealsTheStoredRecord() throws {
        let records = open()
        try records.put(a, nil)
        records.rollBackRequest()
        #expect(try records.get(a)?.bytes == [1, 1])
        #expect(records.comparisons.map(\.version) == [version])
    }

    @Test func rollbacksSurviveCompactionOfTheUndoLog() throws {
        let records = open { $0.maximumReadBytes = 3 }
        for number: UInt8 in 0..<10 { try records.put(b, .init([number])) }
        records.beginCommand()
        for number: UInt8 in 10..<20 { try records.put(b, .init([number])) }
        records.rollBackCommand()
        #expect(records.writes.map(\.value?.bytes) == [[9]])
        records.rollBackRequest()
        #expect(records.writes.isEmpty)
    }

    @Test func limitsApplyToEachRequestSeparately() throws {
        let records = open { ($0.maximumWrittenRecords, $0.maximumWrittenBytes, $0.maximumReadKeys) = (1, 2, 1) }
        _ = try records.get(a)
        #expect(throws: CommandAbort.overLimit("reads more than 1 keys")) { try records.get(b) }
        for _ in 0..<3 { try records.put(a, .init([1, 2])) }
        #expect(throws: CommandAbort.overWriteLimit("1 records")) { try records.put(b, nil) }
        records.rollBackRequest()
        #expect(throws: CommandAbort.overWriteLimit("2 bytes")) { try records.put(a, .init([1, 2, 3])) }
        records.rollBackRequest()
        try records.put(a, nil)
        records.beginNextRequest()
        _ = try records.get(b)
        try records.put(b, nil)
        #expect(records.writes.map(\.key) == [a, b])
        #expect(throws: CommandAbort.overLimit("reads more than 1 bytes")) {
            try open { $0.maximumReadBytes = 1 }.get(a)
        }
    }

    @Test func scansSeeWritesWithinTheirPageOnly() throws {
        store.records[b] = Record(key: b, version: version, value: [2], expiresAt: 0)
        let records = open()
        try records.put(a, nil)
        try records.put(c, .init([]))
        #expect(try records.scan(prefix: [], after: nil, limit: 1) == ([], a))
        #expect(try records.scan(prefix: [], after: a, limit: 1) == ([b, c], nil))
        #expect(try records.scan(prefix: [], after: c, limit: 1) == ([], nil))
        #expect(try records.scan(prefix: b.bytes, after: nil, limit: 1) == ([b], nil))
    }
}
