internal import FoundationEssentials
internal import KVProtocols

/// Reads a snapshot from the bytes that `read` returns, and verifies every frame, every record, and finally the totals
/// in the trailer. Not thread-safe. Holds one frame in memory. No input, however malformed, crashes the process.
public struct SnapshotReader {
    public let head: SnapshotHead
    private let input: FrameReader
    private var frameNumber: UInt64 = 1
    private var totals = SnapshotEnd()
    /// The snapshot's trailer, which holds the totals of its records; `nil` until it has been reached and verified.
    public private(set) var end: SnapshotEnd?

    /// Reads the snapshot's header.
    /// - Parameter read: returns up to the requested number of bytes, and no bytes only at the end of the input.
    /// - Throws: `SnapshotError` if the input is not a snapshot in a known format; the errors of `read`.
    public init(read: @escaping (Int) throws -> [UInt8]) throws {
        input = FrameReader(read: read)
        guard try input.readExactly(SnapshotFormat.magic.count) == SnapshotFormat.magic else {
            throw SnapshotError(.foreign, "this is not a snapshot")
        }
        let (kind, payload) = try input.readFrame(0)
        guard kind == SnapshotFormat.FrameKind.head else { throw SnapshotReader.corruption("the header is missing") }
        head = try SnapshotReader.decode(SnapshotHead.self, payload, "header")
        guard head.format == SnapshotFormat.version else {
            throw SnapshotError(
                .foreign,
                """
                the snapshot has format \(head.format), but this version of kv supports format \
                \(SnapshotFormat.version); use the version that wrote it
                """
            )
        }
    }

    /// Returns the next records; `nil` at the end, after everything has been verified.
    /// - Throws: `SnapshotError` for corrupt data; the errors of `read`.
    public mutating func next() throws -> [SnapshotRecord]? {
        guard end == nil else { return nil }
        let (kind, payload) = try input.readFrame(frameNumber)
        frameNumber += 1
        switch kind {
        case SnapshotFormat.FrameKind.records:
            let records = try SnapshotReader.decodeRecords(payload)
            for entry in records { totals.addToTotals(entry.key, entry.record) }
            return records
        case SnapshotFormat.FrameKind.end:
            let trailer = try SnapshotReader.decode(SnapshotEnd.self, payload, "trailer")
            guard trailer == totals else {
                throw SnapshotReader.corruption(
                    "its content (\(totals.records) records) does not match its trailer (\(trailer.records) records)")
            }
            guard try input.isAtEnd() else { throw SnapshotReader.corruption("unexpected data follows the trailer") }
            end = trailer
            return nil
        default:
            throw SnapshotReader.corruption("a frame has an unknown type")
        }
    }

    static func decodeRecords(_ payload: [UInt8]) throws -> [SnapshotRecord] {
        var records: [SnapshotRecord] = []
        var remaining = payload[...]
        while !remaining.isEmpty {
            guard remaining.count >= 2 else { throw corruption("a record is truncated") }
            let keyLength = Int(remaining[remaining.startIndex]) | Int(remaining[remaining.startIndex + 1]) << 8
            remaining = remaining.dropFirst(2)
            guard remaining.count >= keyLength + RecordHeader.length else { throw corruption("a record is truncated") }
            let keyBytes = Array(remaining.prefix(keyLength))
            remaining = remaining.dropFirst(keyLength)
            guard let header = Array(remaining.prefix(RecordHeader.length)).withUnsafeBytes({ RecordHeader($0) }) else {
                throw corruption("a record header is invalid")
            }
            remaining = remaining.dropFirst(RecordHeader.length)
            guard remaining.count >= header.valueLength else { throw corruption("a record is truncated") }
            let record = header.record(value: Array(remaining.prefix(header.valueLength)))
            remaining = remaining.dropFirst(header.valueLength)
            let key: Key
            do { key = try Key(validating: keyBytes) } catch { throw corruption("a key is invalid: \(error)") }
            guard record.isIntact(for: key) else { throw corruption("a record does not match its checksum") }
            records.append(SnapshotRecord(key: key, record: record))
        }
        return records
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

    func readExactly(_ count: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < count {
            let chunk = try read(min(count - bytes.count, 1 << 20))
            guard !chunk.isEmpty else {
                throw SnapshotError(.truncated, "the snapshot is truncated; copy or save it again")
            }
            bytes += chunk
        }
        return bytes
    }

    func isAtEnd() throws -> Bool { try read(1).isEmpty }

    func readFrame(_ frameNumber: UInt64) throws -> (kind: UInt8, payload: [UInt8]) {
        let head = try readExactly(5)
        let length = FrameReader.decodeLittleEndian(head[1...])
        guard length <= SnapshotFormat.maximumFrameLength else {
            throw SnapshotReader.corruption("a frame has an invalid length of \(length) bytes")
        }
        let payload = try readExactly(length)
        guard
            FrameReader.decodeLittleEndian(try readExactly(4)[...])
                == Int(SnapshotFormat.checksum(frameNumber, head[0], payload))
        else {
            throw SnapshotReader.corruption("a checksum does not match")
        }
        return (head[0], payload)
    }

    private static func decodeLittleEndian(_ bytes: ArraySlice<UInt8>) -> Int {
        bytes.reversed().reduce(0) { $0 << 8 | Int($1) }
    }
}
