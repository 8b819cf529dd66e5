/// A value or a tombstone, with its version, its expiry time, and a checksum that also covers the key.
///
/// The checksum is computed once, when the record is created, and travels with it to peers and backends. Code that
/// reads a record from disk must verify it with `isIntact(for:)`, and never return a record that fails.
public struct Record: Hashable, Sendable {
    public var version: Version
    /// The value; `nil` for a tombstone, which marks the key as deleted at this version.
    public var value: [UInt8]?
    /// The time after which the value is treated as deleted, in milliseconds since 1970; 0 if it never expires.
    public var expiresAt: UInt64
    public var checksum: UInt32

    public var isTombstone: Bool { value == nil }

    /// Creates a record from stored or received fields, without verifying the checksum.
    public init(version: Version, value: [UInt8]?, expiresAt: UInt64, checksum: UInt32) {
        self.version = version
        self.value = value
        self.expiresAt = expiresAt
        self.checksum = checksum
    }

    /// Creates a new record for `key` and computes its checksum. O(value length).
    public init(key: Key, version: Version, value: [UInt8]?, expiresAt: UInt64 = 0) {
        self.init(
            version: version, value: value, expiresAt: expiresAt,
            checksum: Record.checksum(key: key, version: version, value: value, expiresAt: expiresAt))
    }

    /// Whether the checksum matches the content and the key. O(value length).
    public func isIntact(for key: Key) -> Bool {
        checksum == Record.checksum(key: key, version: version, value: value, expiresAt: expiresAt)
    }

    /// Computes a record's CRC-32C. The input is five little-endian `UInt64` values, then the key, then the value. The
    /// five numbers are the ballot's counter, the ballot's node, the sequence, the expiry, and
    /// `2 * keyLength + (isTombstone ? 1 : 0)`.
    public static func checksum(key: Key, version: Version, value: [UInt8]?, expiresAt: UInt64) -> UInt32 {
        var crc = key.bytes.withUnsafeBytes { checksumBeforeValue($0, version, isTombstone: value == nil, expiresAt) }
        if let value { crc.update(value) }
        return crc.value
    }

    /// The checksum state after all fields that precede the value.
    @inline(__always)
    fileprivate static func checksumBeforeValue(
        _ key: UnsafeRawBufferPointer, _ version: Version, isTombstone: Bool, _ expiresAt: UInt64
    ) -> CRC32C {
        var crc = CRC32C()
        // Pass all five numbers in one call, because most records are so short that the cost of each call matters.
        let numbers = (
            version.ballot.counter.littleEndian, UInt64(version.ballot.node.rawValue).littleEndian,
            version.sequence.littleEndian, expiresAt.littleEndian,
            (UInt64(key.count) << 1 | (isTombstone ? 1 : 0)).littleEndian
        )
        withUnsafeBytes(of: numbers) { crc.update($0) }
        crc.update(key)
        return crc
    }
}

/// The fixed-size part of a record: 38 bytes, little-endian. The journal and the peer protocol use this encoding, and
/// any backend may store it in front of the value.
///
///     0  format (1)   1  flags (1: tombstone)   2  checksum u32   6  ballot counter u64   14  ballot node u32
///     18 sequence u64   26 expiry u64   34 value length u32
public struct RecordHeader: Hashable, Sendable {
    public static let length = 38
    public static let format: UInt8 = 1

    public var version: Version
    public var isTombstone: Bool
    public var expiresAt: UInt64
    public var checksum: UInt32
    public var valueLength: Int

    public init(_ record: Record) {
        version = record.version
        isTombstone = record.isTombstone
        expiresAt = record.expiresAt
        checksum = record.checksum
        valueLength = record.value?.count ?? 0
    }

    /// Parses a header from the start of `bytes`. Returns `nil` if there are too few bytes or the format is unknown.
    public init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count >= RecordHeader.length, bytes[0] == RecordHeader.format, bytes[1] <= 1 else { return nil }
        isTombstone = bytes[1] == 1
        checksum = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 2, as: UInt32.self))
        version = Version(
            ballot: Ballot(
                counter: UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 6, as: UInt64.self)),
                node: NodeID(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 14, as: UInt32.self)))),
            sequence: UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 18, as: UInt64.self)))
        expiresAt = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 26, as: UInt64.self))
        valueLength = Int(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 34, as: UInt32.self)))
    }

    /// Writes the header to the start of `bytes`, which must be at least 38 bytes long.
    public func write(to bytes: UnsafeMutableRawBufferPointer) {
        precondition(bytes.count >= RecordHeader.length, "a record header needs \(RecordHeader.length) bytes")
        bytes[0] = RecordHeader.format
        bytes[1] = isTombstone ? 1 : 0
        bytes.storeBytes(of: checksum.littleEndian, toByteOffset: 2, as: UInt32.self)
        bytes.storeBytes(of: version.ballot.counter.littleEndian, toByteOffset: 6, as: UInt64.self)
        bytes.storeBytes(of: version.ballot.node.rawValue.littleEndian, toByteOffset: 14, as: UInt32.self)
        bytes.storeBytes(of: version.sequence.littleEndian, toByteOffset: 18, as: UInt64.self)
        bytes.storeBytes(of: expiresAt.littleEndian, toByteOffset: 26, as: UInt64.self)
        bytes.storeBytes(of: UInt32(valueLength).littleEndian, toByteOffset: 34, as: UInt32.self)
    }

    /// The 38 bytes as an array.
    public var bytes: [UInt8] {
        var result = [UInt8](repeating: 0, count: RecordHeader.length)
        result.withUnsafeMutableBytes { write(to: $0) }
        return result
    }

    /// Combines this header with `value`, which is ignored for a tombstone. Does not verify the checksum.
    public func record(value: [UInt8]) -> Record {
        Record(version: version, value: isTombstone ? nil : value, expiresAt: expiresAt, checksum: checksum)
    }

    /// Combines this header with a copy of `value`. Returns `nil` if the checksum does not match the record and `key`.
    ///
    /// Backends should prefer this method to copying and then calling `isIntact`, because it verifies a long value in
    /// the same pass that copies it. The checksum is computed over the copy, so `value` may point to memory that is
    /// modified concurrently. O(value length).
    public func verifiedRecord(of key: Key, value: UnsafeRawBufferPointer) -> Record? {
        key.bytes.withUnsafeBytes { verifiedRecord(of: $0, value: value) }
    }

    /// Like `verifiedRecord(of:value:)` with a `Key`, for a backend that already has the key as raw bytes. It avoids
    /// reference counting on the key's array.
    public func verifiedRecord(of key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) -> Record? {
        var crc = Record.checksumBeforeValue(key, version, isTombstone: isTombstone, expiresAt)
        guard !isTombstone else { return crc.value == checksum ? record(value: []) : nil }
        guard value.count > RecordHeader.singlePassThreshold else {
            // `Array(value)` costs a third as much as `Array(unsafeUninitializedCapacity:)` below, which looks up the
            // array's type at run time.
            let copy = Array(value)
            crc.update(copy)
            return crc.value == checksum ? record(value: copy) : nil
        }
        let copy = [UInt8](unsafeUninitializedCapacity: value.count) { buffer, filled in
            crc.copy(value, to: UnsafeMutableRawBufferPointer(buffer))
            filled = value.count
        }
        return crc.value == checksum ? record(value: copy) : nil
    }

    /// The length above which a value is copied and verified in one pass. For shorter values, the array initializer's
    /// closure costs more than the single pass saves.
    private static let singlePassThreshold = 2 << 10
}
