internal import FoundationEssentials
internal import KVProtocols

/// Reads a snapshot from the bytes that `read` returns, and verifies every frame, every record, and finally the totals
/// in the trailer. Not thread-safe. No input, however malformed, crashes the process.
///
/// It returns each key once. In format 2, later records replace earlier ones, so it first reads the whole input and
/// then revisits its frames. It holds one frame in memory, and the keys of one partition that changed during the save.
public struct SnapshotReader {
    /// How the reader gets a frame for the second time.
    package enum Revisit {
        /// Reads these offsets of the input.
        case input((Range<Int>) throws -> [UInt8])
        /// Copies the input, if it has format 2.
        case copy(any SnapshotStorage)
    }

    private struct Location {
        let range: Range<Int>
        let number: UInt64
        let kind: UInt8
        let checksum: UInt32
    }

    public let head: SnapshotHead
    private var input: FrameReader
    private let revisit: Revisit
    private var revisions = SnapshotRevisions<Location, Key>()
    /// The trailer, once it has been read.
    private var claimedTotals: SnapshotEnd?
    private var totals = SnapshotEnd()
    /// The snapshot's trailer, which holds the totals of its records; `nil` until it has been reached and verified.
    public private(set) var end: SnapshotEnd?
    /// Called for each frame with the number of bytes read so far. Format 2 is read twice.
    package var progress: (Int) -> Void = { _ in }
    private var revisitedBytes = 0

    /// Reads the snapshot's header. A snapshot in format 2 is later copied into memory.
    /// - Parameter read: returns up to the requested number of bytes, and no bytes only at the end of the input.
    /// - Throws: `SnapshotError` if the input is not a snapshot in a known format; the errors of `read`.
    public init(read: @escaping (Int) throws -> [UInt8]) throws {
        try self.init(read: read, revisit: .copy(MemoryStorage()))
    }

    package init(read: @escaping (Int) throws -> [UInt8], revisit: Revisit) throws {
        self.revisit = revisit
        input = FrameReader(read: read)
        guard try input.readExactly(SnapshotFormat.magic.count) == SnapshotFormat.magic else {
            throw SnapshotError(.foreign, "this is not a snapshot")
        }
        let (kind, payload, _) = try input.readFrame()
        guard kind == SnapshotFormat.FrameKind.head else { throw SnapshotReader.corruption("the header is missing") }
        head = try SnapshotReader.decode(SnapshotHead.self, payload, "header")
        guard head.format == SnapshotFormat.version || head.isOneMoment else {
            throw SnapshotError(
                .foreign,
                """
                the snapshot has format \(head.format), but this version of kv supports formats up to \
                \(SnapshotFormat.momentVersion); use the version that wrote it
                """
            )
        }
    }

    /// Returns the next records; `nil` at the end, after everything has been verified.
    /// - Throws: `SnapshotError` for corrupt data; the errors of `read`.
    public mutating func next() throws -> [SnapshotRecord]? {
        guard end == nil else { return nil }
        if let records = try head.isOneMoment ? nextFinalRecords() : nextRecords() {
            for entry in records { totals.addToTotals(entry.key, entry.record) }
            return records
        }
        guard claimedTotals == totals else {
            throw SnapshotReader.corruption(
                "its content (\(totals.records) records) does not match its trailer "
                    + "(\(claimedTotals?.records ?? 0) records)")
        }
        end = totals
        return nil
    }

    /// Reads the snapshot in place of `next`, and sets `end`. It never copies the input, so for a stream in format 2 it
    /// verifies every frame and record, but not the totals.
    /// - Parameter visit: receives records, of which later ones may replace or withdraw earlier ones.
    package mutating func verify(visit: ([SnapshotRecord]) -> Void = { _ in }) throws {
        guard head.isOneMoment, case .copy = revisit else {
            while let records = try next() { visit(records) }
            return
        }
        while let frame = try nextFrame() { visit(try SnapshotReader.decodeRecords(frame.payload.dropFirst(2))) }
        end = claimedTotals
    }

    private mutating func nextRecords() throws -> [SnapshotRecord]? {
        try nextFrame().map { try SnapshotReader.decodeRecords($0.payload[...]) }
    }

    private mutating func nextFinalRecords() throws -> [SnapshotRecord]? {
        while let (kind, payload, checksum) = try nextFrame() {
            let partition: Int = FrameReader.decodeLittleEndian(payload.prefix(2))
            if kind == SnapshotFormat.FrameKind.discard {
                revisions.discard(partition)
                continue
            }
            var range: Range<Int> = input.offset - 4 - payload.count..<input.offset - 4
            if case .copy(let storage) = revisit { range = try storage.append(payload) }
            revisions.add(
                Location(range: range, number: input.frameCount - 1, kind: kind, checksum: checksum), to: partition,
                hasChanges: kind == SnapshotFormat.FrameKind.changes)
        }
        var length = 0
        let records: [SnapshotRecord]? = try revisions.next(identity: \.key) { [revisit] frame in
            length = frame.range.count
            let payload: [UInt8] =
                switch revisit {
                case .input(let read): try read(frame.range)
                case .copy(let storage): try storage.read(frame.range)
                }
            guard SnapshotFormat.checksum(frame.number, frame.kind, payload) == frame.checksum else {
                throw SnapshotReader.corruption("it changed while it was read")
            }
            return try SnapshotReader.decodeRecords(payload.dropFirst(2))
        }
        revisitedBytes += length
        progress(input.offset + revisitedBytes)
        return records?.filter { !$0.record.isTombstone }
    }

    /// Returns `nil` once the trailer has been read.
    private mutating func nextFrame() throws -> (kind: UInt8, payload: [UInt8], checksum: UInt32)? {
        guard claimedTotals == nil else { return nil }
        let frame = try input.readFrame()
        progress(input.offset)
        switch frame.kind {
        case SnapshotFormat.FrameKind.records where !head.isOneMoment:
            return frame
        case SnapshotFormat.FrameKind.keys...SnapshotFormat.FrameKind.discard where head.isOneMoment:
            return frame
        case SnapshotFormat.FrameKind.end:
            let trailer = try SnapshotReader.decode(SnapshotEnd.self, frame.payload, "trailer")
            // The undo file of an interrupted command consists of several snapshots.
            guard try head.undo != nil || input.isAtEnd() else {
                throw SnapshotReader.corruption("unexpected data follows the trailer")
            }
            claimedTotals = trailer
            return nil
        default:
            throw SnapshotReader.corruption("a frame has an unknown type")
        }
    }

    static func decodeRecords(_ payload: ArraySlice<UInt8>) throws -> [SnapshotRecord] {
        try payload.withUnsafeBytes { bytes in
            var (records, remaining): ([SnapshotRecord], UnsafeRawBufferPointer) = ([], bytes)
            func take(_ count: Int) throws -> UnsafeRawBufferPointer {
                guard remaining.count >= count else { throw corruption("a record is truncated") }
                defer { remaining = UnsafeRawBufferPointer(rebasing: remaining[count...]) }
                return UnsafeRawBufferPointer(rebasing: remaining[..<count])
            }
            while !remaining.isEmpty {
                let keyBytes = try take(Int(UInt16(littleEndian: take(2).loadUnaligned(as: UInt16.self))))
                guard let header = RecordHeader(try take(RecordHeader.length)) else {
                    throw corruption("a record header is invalid")
                }
                let record: Record = header.record(value: [UInt8](try take(header.valueLength)))
                let key: Key
                do { key = try Key(validating: [UInt8](keyBytes)) } catch {
                    throw corruption("a key is invalid: \(error)")
                }
                guard record.isIntact(for: key) else { throw corruption("a record does not match its checksum") }
                records.append(SnapshotRecord(key: key, record: record))
            }
            return records
        }
    }

    private static func decode<Value: Decodable>(_ type: Value.Type, _ payload: [UInt8], _ frameName: String) throws
        -> Value
    {
        do {
            return try JSONDecoder().decode(type, from: Data(payload))
        } catch {
            throw corruption("its \(frameName) is invalid")
        }
    }

    fileprivate static func corruption(_ reason: String) -> SnapshotError {
        SnapshotError(.corrupt, "the snapshot is corrupt: \(reason)")
    }
}

/// Reads complete frames from an input that may return fewer bytes than requested.
private struct FrameReader {
    let read: (Int) throws -> [UInt8]
    var offset = 0
    var frameCount: UInt64 = 0

    mutating func readExactly(_ count: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < count {
            let chunk = try read(min(count - bytes.count, 1 << 20))
            guard !chunk.isEmpty else {
                throw SnapshotError(.truncated, "the snapshot is truncated; copy or save it again")
            }
            bytes += chunk
        }
        offset += count
        return bytes
    }

    func isAtEnd() throws -> Bool { try read(1).isEmpty }

    mutating func readFrame() throws -> (kind: UInt8, payload: [UInt8], checksum: UInt32) {
        let head = try readExactly(5)
        let length = FrameReader.decodeLittleEndian(head[1...])
        guard length <= SnapshotFormat.maximumFrameLength else {
            throw SnapshotReader.corruption("a frame has an invalid length of \(length) bytes")
        }
        let payload = try readExactly(length)
        let checksum: UInt32 = SnapshotFormat.checksum(frameCount, head[0], payload)
        guard FrameReader.decodeLittleEndian(try readExactly(4)[...]) == Int(checksum) else {
            throw SnapshotReader.corruption("a checksum does not match")
        }
        frameCount += 1
        return (head[0], payload, checksum)
    }

    static func decodeLittleEndian(_ bytes: ArraySlice<UInt8>) -> Int {
        bytes.reversed().reduce(0) { $0 << 8 | Int($1) }
    }
}
