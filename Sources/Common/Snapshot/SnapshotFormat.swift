public import KVProtocols

/// The snapshot file format. It does not depend on the backend or cluster that the records come from, and is written
/// and read as a stream.
///
///     snapshot  "KVSNAP1\n", frames
///     frame     u8 kind, u32 length, payload, u32 CRC32C over the frame's number (u64), kind, length and payload
///     head      kind 1, the first frame: JSON of `SnapshotHead`
///     records   kind 2: (u16 length of key, key, record header (38), value)*; each record keeps its own checksum
///     end       kind 3, the last frame: JSON of `SnapshotEnd`; nothing follows
///
/// Format 2 has these frames in place of `records`. Each begins with a u16 partition.
///
///     keys      kind 4: records of keys that the partition did not have before
///     changes   kind 5: records that replace any earlier ones of their keys; a tombstone deletes its key
///     discard   kind 6: withdraws all earlier records of the partition
///
/// Integers are little-endian. Missing or reordered frames are detected, because each checksum covers its frame's
/// number. A snapshot without its end frame is incomplete.
enum SnapshotFormat {
    static let magic = Array("KVSNAP1\n".utf8)
    static let version = 1
    static let momentVersion = 2
    /// The target size of a frame of records. A frame is larger if a single record exceeds this size.
    static let targetFrameBytes = 256 << 10
    /// The maximum frame length in a valid snapshot: enough for the longest value with its key and headers.
    static let maximumFrameLength = (64 << 20) + 4096

    enum FrameKind {
        static let head: UInt8 = 1
        static let records: UInt8 = 2
        static let end: UInt8 = 3
        static let keys: UInt8 = 4
        static let changes: UInt8 = 5
        static let discard: UInt8 = 6
    }

    static func append(_ key: Key, _ record: Record, to bytes: inout [UInt8]) {
        bytes.append(UInt8(key.bytes.count & 0xFF))
        bytes.append(UInt8(key.bytes.count >> 8))
        bytes += key.bytes
        withUnsafeTemporaryAllocation(byteCount: RecordHeader.length, alignment: 8) { header in
            RecordHeader(record).write(to: header)
            bytes += header
        }
        bytes += record.value ?? []
    }

    static func checksum(_ frameNumber: UInt64, _ kind: UInt8, _ payload: [UInt8]) -> UInt32 {
        var crc = CRC32C()
        crc.update(frameNumber)
        crc.update(UInt64(kind) << 32 | UInt64(payload.count))
        crc.update(payload)
        return crc.value
    }
}

/// The header at the beginning of a snapshot.
public struct SnapshotHead: Hashable, Sendable, Codable {
    public enum Source: String, Hashable, Sendable, Codable {
        /// Committed values from the leaders. See `isPointInTime`.
        case cluster
        /// The content of one running node.
        case node
        /// The content of a stopped node's data directory, including tombstones.
        case folder
    }

    public var format = SnapshotFormat.version
    public var source: Source
    /// The display name of the cluster or the node.
    public var name: String
    /// The creation time, in milliseconds since 1970.
    public var createdAt: UInt64
    /// The prefix of the saved keys; empty if all keys were saved.
    public var prefix: String
    /// Whether each partition was read at a single point in time. Older releases neither write nor read the optional
    /// fields, including this one.
    public var isPointInTime: Bool?
    /// The ballot counter (first component) of the versions that partition 0 was assigning when the snapshot was taken.
    /// If the snapshot's prefix has a hash tag, it is that partition's instead. It can be higher than the counter of
    /// every saved record.
    public var counter: UInt64?
    /// The cluster's token hashes and revocations. Present if an administrator saved all of the cluster's keys.
    package var tokens: TokenLedger?
    /// The ID of the cluster, in decimal. Since 0.6.0.
    package var clusterID: String?
    /// The partitions whose keys the snapshot lacks, because a recovery had lost them and they were not yet restored.
    package var lostPartitions: [Int]?
    /// Present if the records are those that a command has replaced.
    package var undo: UndoHead?

    /// Whether all partitions are from the same moment.
    public var isOneMoment: Bool { format == SnapshotFormat.momentVersion }

    public init(source: Source, name: String, createdAt: UInt64, prefix: String = "") {
        self.source = source
        self.name = name
        self.createdAt = createdAt
        self.prefix = prefix
    }

    private enum CodingKeys: String, CodingKey {
        case format, source, name, prefix, counter, tokens, undo
        case clusterID = "cluster_id"
        case lostPartitions = "lost_partitions"
        case isPointInTime = "point_in_time"
        case createdAt = "created_at"
    }
}

/// The trailer of a snapshot: totals over the snapshot's records, without those that later ones replace.
public struct SnapshotEnd: Hashable, Sendable, Codable {
    /// The number of records, including tombstones.
    public var records: UInt64 = 0
    public var tombstones: UInt64 = 0
    /// The total length of all keys and values, in bytes.
    public var bytes: UInt64 = 0
    /// An order-independent checksum of only the keys and values. Snapshots with the same keys and values have the same
    /// checksum, even if the records' versions differ.
    public var content: UInt64 = 0

    public init() {}

    mutating func addToTotals(_ key: Key, _ record: Record) {
        records += 1
        bytes += UInt64(key.bytes.count + (record.value?.count ?? 0))
        guard let value = record.value else { return tombstones += 1 }
        content &+= SnapshotEnd.hash(key, value)
    }

    /// The 64-bit FNV-1a hash of the key's length, the key and the value. The result is mixed with MurmurHash3's
    /// finalizer, because the hashes are summed.
    static func hash(_ key: Key, _ value: [UInt8]) -> UInt64 {
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        func absorb(_ bytes: [UInt8]) {
            for byte in bytes { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01B3 }
        }
        absorb([UInt8(key.bytes.count & 0xFF), UInt8(key.bytes.count >> 8)])
        absorb(key.bytes)
        absorb(value)
        hash ^= hash >> 33
        hash &*= 0xFF51_AFD7_ED55_8CCD
        hash ^= hash >> 33
        hash &*= 0xC4CE_B9FE_1A85_EC53
        return hash ^ hash >> 33
    }
}

/// A record with its key.
public struct SnapshotRecord: Hashable, Sendable {
    public var key: Key
    public var record: Record

    public init(key: Key, record: Record) {
        self.key = key
        self.record = record
    }

    /// Appends the record in the encoding of snapshot files.
    package func encode(to bytes: inout [UInt8]) { SnapshotFormat.append(key, record, to: &bytes) }

    /// Parses and verifies encoded records.
    package static func decode(_ bytes: [UInt8]) throws -> [SnapshotRecord] {
        try SnapshotReader.decodeRecords(bytes[...])
    }
}

/// Why a snapshot can't be used.
public struct SnapshotError: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Code: Hashable, Sendable {
        /// The file is not a snapshot, or has a newer format.
        case foreign
        /// The snapshot is truncated.
        case truncated
        /// A checksum or a count doesn't match.
        case corrupt
    }

    public var code: Code
    public var description: String

    init(_ code: Code, _ description: String) {
        self.code = code
        self.description = description
    }
}
