internal import FoundationEssentials
public import KVProtocols

/// Writes a snapshot, frame by frame, through `write`. Not thread-safe. Holds one frame in memory.
///
/// The caller is responsible for durability: a snapshot is valid once `finish` has returned and its bytes are on disk.
public struct SnapshotWriter {
    private let write: ([UInt8]) throws -> Void
    private var frameNumber: UInt64 = 0
    private var pendingPayload: [UInt8] = []
    private var totals = SnapshotEnd()

    /// Writes the snapshot's header.
    /// - Throws: the errors of `write`.
    public init(_ head: SnapshotHead, write: @escaping ([UInt8]) throws -> Void) throws {
        self.write = write
        try write(SnapshotFormat.magic)
        try writeFrame(SnapshotFormat.FrameKind.head, Array(JSONEncoder().encode(head)))
    }

    /// The counts of everything written so far.
    public var counts: SnapshotEnd { totals }

    /// Adds a record. Keys may come in any order, each only once.
    /// - Throws: the errors of `write`.
    public mutating func add(_ key: Key, _ record: Record) throws {
        let value = record.value ?? []
        if !pendingPayload.isEmpty,
            pendingPayload.count + key.bytes.count + value.count > SnapshotFormat.targetFrameBytes
        {
            try flush()
        }
        SnapshotFormat.append(key, record, to: &pendingPayload)
        totals.addToTotals(key, record)
    }

    /// Writes the remaining records and the trailer, and returns the totals that the trailer holds.
    /// - Throws: the errors of `write`.
    public mutating func finish() throws -> SnapshotEnd {
        try flush()
        try writeTrailer(totals)
        return totals
    }

    mutating func writeTrailer(_ totals: SnapshotEnd) throws {
        try writeFrame(SnapshotFormat.FrameKind.end, Array(JSONEncoder().encode(totals)))
    }

    private mutating func flush() throws {
        guard !pendingPayload.isEmpty else { return }
        try writeFrame(SnapshotFormat.FrameKind.records, pendingPayload)
        pendingPayload.removeAll(keepingCapacity: true)
    }

    mutating func writeFrame(_ kind: UInt8, _ payload: [UInt8]) throws {
        var bytes: [UInt8] = [kind]
        bytes.reserveCapacity(payload.count + 9)
        SnapshotWriter.append(UInt32(payload.count), to: &bytes)
        bytes += payload
        SnapshotWriter.append(SnapshotFormat.checksum(frameNumber, kind, payload), to: &bytes)
        frameNumber += 1
        try write(bytes)
    }

    private static func append(_ number: UInt32, to bytes: inout [UInt8]) {
        for shift in stride(from: 0, to: 32, by: 8) { bytes.append(UInt8(truncatingIfNeeded: number >> UInt32(shift))) }
    }
}
