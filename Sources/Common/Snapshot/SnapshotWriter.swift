internal import FoundationEssentials
public import KVProtocols

/// Writes a snapshot, frame by frame, through `write`. Not thread-safe. Holds one frame in memory.
///
/// The caller is responsible for durability: a snapshot is valid once `finish` has returned and its bytes are on disk.
public struct SnapshotWriter {
    private let write: ([UInt8]) throws -> Void
    private var number: UInt64 = 0
    private var pending: [UInt8] = []
    private var end = SnapshotEnd()

    /// Writes the snapshot's header.
    /// - Throws: the errors of `write`.
    public init(_ head: SnapshotHead, write: @escaping ([UInt8]) throws -> Void) throws {
        self.write = write
        try write(SnapshotFormat.magic)
        try frame(SnapshotFormat.Kind.head, Array(JSONEncoder().encode(head)))
    }

    /// The counts of everything written so far.
    public var counts: SnapshotEnd { end }

    /// Adds a record. Keys may come in any order, each only once.
    /// - Throws: the errors of `write`.
    public mutating func add(_ key: Key, _ record: Record) throws {
        let value = record.value ?? []
        if !pending.isEmpty, pending.count + key.bytes.count + value.count > SnapshotFormat.frameBytes { try flush() }
        SnapshotFormat.append(key, record, to: &pending)
        end.count(key, record)
    }

    /// Writes the remaining records and the end frame, and returns the summary.
    /// - Throws: the errors of `write`.
    public mutating func finish() throws -> SnapshotEnd {
        try flush()
        try frame(SnapshotFormat.Kind.end, Array(JSONEncoder().encode(end)))
        return end
    }

    private mutating func flush() throws {
        guard !pending.isEmpty else { return }
        try frame(SnapshotFormat.Kind.records, pending)
        pending.removeAll(keepingCapacity: true)
    }

    private mutating func frame(_ kind: UInt8, _ payload: [UInt8]) throws {
        var bytes: [UInt8] = [kind]
        bytes.reserveCapacity(payload.count + 9)
        SnapshotWriter.append(UInt32(payload.count), to: &bytes)
        bytes += payload
        SnapshotWriter.append(SnapshotFormat.checksum(number, kind, payload), to: &bytes)
        number += 1
        try write(bytes)
    }

    private static func append(_ number: UInt32, to bytes: inout [UInt8]) {
        for shift in stride(from: 0, to: 32, by: 8) { bytes.append(UInt8(truncatingIfNeeded: number >> UInt32(shift))) }
    }
}
