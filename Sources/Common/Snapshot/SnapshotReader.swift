internal import FoundationEssentials
internal import KVProtocols

/// Reads a snapshot from the bytes that `read` returns, and verifies every frame, every record, and finally the counts.
/// Not thread-safe. Holds one frame in memory. No input, however malformed, crashes the process.
public struct SnapshotReader {
    public let head: SnapshotHead
    private let source: Source
    private var frameNumber: UInt64 = 1
    private var counts = SnapshotEnd()
    /// The summary at the snapshot's end; `nil` until it has been reached and verified.
    public private(set) var end: SnapshotEnd?

    /// Reads the snapshot's header.
    /// - Parameter read: returns up to the requested number of bytes, and no bytes only at the end of the input.
    /// - Throws: `SnapshotError` if the input is not a snapshot in a known format; the errors of `read`.
    public init(read: @escaping (Int) throws -> [UInt8]) throws {
        source = Source(read: read)
        guard try source.exactly(SnapshotFormat.magic.count) == SnapshotFormat.magic else {
            throw SnapshotError(.foreign, "this is not a snapshot")
        }
        let (kind, payload) = try source.frame(0)
        guard kind == SnapshotFormat.Kind.head else { throw SnapshotReader.corruption("the header is missing") }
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
        let (kind, payload) = try source.frame(frameNumber)
        frameNumber += 1
        switch kind {
        case SnapshotFormat.Kind.records:
            let records = try SnapshotReader.records(payload)
            for entry in records { counts.count(entry.key, entry.record) }
            return records
        case SnapshotFormat.Kind.end:
            let trailer = try SnapshotReader.decode(SnapshotEnd.self, payload, "trailer")
            guard trailer == counts else {
                throw SnapshotReader.corruption(
                    "its content (\(counts.records) records) does not match its trailer (\(trailer.records) records)")
            }
            guard try source.isAtEnd() else { throw SnapshotReader.corruption("unexpected data follows the trailer") }
            end = trailer
            return nil
        default:
            throw SnapshotReader.corruption("a frame has an unknown type")
        }
    }

    static func records(_ payload: [UInt8]) throws -> [SnapshotRecord] {
        var records: [SnapshotRecord] = []
        var rest = payload[...]
        while !rest.isEmpty {
            guard rest.count >= 2 else { throw corruption("a record is truncated") }
            let keyLength = Int(rest[rest.startIndex]) | Int(rest[rest.startIndex + 1]) << 8
            rest = rest.dropFirst(2)
            guard rest.count >= keyLength + RecordHeader.length else { throw corruption("a record is truncated") }
            let keyBytes = Array(rest.prefix(keyLength))
            rest = rest.dropFirst(keyLength)
            guard let header = Array(rest.prefix(RecordHeader.length)).withUnsafeBytes({ RecordHeader($0) }) else {
                throw corruption("a record header is invalid")
            }
            rest = rest.dropFirst(RecordHeader.length)
            guard rest.count >= header.valueLength else { throw corruption("a record is truncated") }
            let record = header.record(value: Array(rest.prefix(header.valueLength)))
            rest = rest.dropFirst(header.valueLength)
            let key: Key
            do { key = try Key(validating: keyBytes) } catch { throw corruption("a key is invalid: \(error)") }
            guard record.isIntact(for: key) else { throw corruption("a record does not match its checksum") }
            records.append(SnapshotRecord(key: key, record: record))
        }
        return records
    }

    private static func decode<Value: Decodable>(_ type: Value.Type, _ payload: [UInt8], _ what: String) throws -> Value
    {
        do {
            return try JSONDecoder().decode(type, from: Data(payload))
        } catch {
            throw corruption("its \(what) is invalid")
        }
    }

    fileprivate static func corruption(_ what: String) -> SnapshotError {
        SnapshotError(.corrupt, "the snapshot is corrupt: \(what)")
    }
}

/// Reads complete frames from an input that may return fewer bytes than requested.
private struct Source {
    let read: (Int) throws -> [UInt8]

    func exactly(_ count: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < count {
            let more = try read(min(count - bytes.count, 1 << 20))
            guard !more.isEmpty else {
                throw SnapshotError(.truncated, "the snapshot is truncated; copy or save it again")
            }
            bytes += more
        }
        return bytes
    }

    func isAtEnd() throws -> Bool { try read(1).isEmpty }

    func frame(_ frameNumber: UInt64) throws -> (kind: UInt8, payload: [UInt8]) {
        let head = try exactly(5)
        let length = Source.integer(head[1...])
        guard length <= SnapshotFormat.maximumFrameLength else {
            throw SnapshotReader.corruption("a frame has an invalid length of \(length) bytes")
        }
        let payload = try exactly(length)
        guard Source.integer(try exactly(4)[...]) == Int(SnapshotFormat.checksum(frameNumber, head[0], payload)) else {
            throw SnapshotReader.corruption("a checksum does not match")
        }
        return (head[0], payload)
    }

    private static func integer(_ bytes: ArraySlice<UInt8>) -> Int {
        bytes.reversed().reduce(0) { $0 << 8 | Int($1) }
    }
}
