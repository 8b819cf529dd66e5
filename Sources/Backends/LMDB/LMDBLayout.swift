#if LMDB
import CLMDB
import KVProtocols

/// How records and metadata are laid out as LMDB keys and values.
///
///     entry               LMDB key                                    LMDB value
///     record              partition u16 big-endian, key bytes         record header (38 bytes), value bytes
///     node metadata       0, 0, 0, 0, name                            CRC32C u32 little-endian, bytes
///     partition metadata  0, 0, 0, 1, partition u16 big-endian, name  CRC32C u32 little-endian, bytes
///
/// Numbers in keys are big-endian, so that LMDB's bytewise order sorts by partition and then by key. Metadata sorts
/// before all records, even those of partition 0, because a `Key` never begins with a zero byte. This matters because
/// LMDB fills pages completely when keys arrive in ascending order, but only if no other key follows them.
enum LMDBLayout {
    static let prefixLength = 2
    static let maximumKeyLength = prefixLength + Key.maximumLength
    /// The lowest possible key of a record, without the partition prefix. The records of a partition begin at this key.
    static let lowestKey: [UInt8] = [1]
    private static let checksumLength = 4

    /// Runs `body` with the LMDB key of a record. `keyBytes` is truncated to the maximum key length.
    @inline(__always)
    static func withKey<Result, Failure: Error>(
        _ partition: PartitionID, _ keyBytes: [UInt8], _ body: (inout MDB_val) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try withUnsafeTemporaryAllocation(byteCount: maximumKeyLength, alignment: 8) { buffer throws(Failure) in
            buffer[0] = UInt8(truncatingIfNeeded: partition.rawValue >> 8)
            buffer[1] = UInt8(truncatingIfNeeded: partition.rawValue)
            let count = min(keyBytes.count, Key.maximumLength)
            keyBytes.withUnsafeBytes { bytes in
                guard let source = bytes.baseAddress else { return }
                buffer.baseAddress?.advanced(by: prefixLength).copyMemory(from: source, byteCount: count)
            }
            var value = MDB_val(mv_size: prefixLength + count, mv_data: buffer.baseAddress)
            return try body(&value)
        }
    }

    @inline(__always)
    static func isKey(_ stored: MDB_val, of partition: PartitionID) -> Bool {
        let bytes = stored.bytes
        return bytes.count > prefixLength && bytes[0] == UInt8(truncatingIfNeeded: partition.rawValue >> 8)
            && bytes[1] == UInt8(truncatingIfNeeded: partition.rawValue)
    }

    @inline(__always)
    static func isKey(_ stored: MDB_val, withPrefix prefix: [UInt8]) -> Bool {
        stored.bytes.dropFirst(prefixLength).starts(with: prefix)
    }

    @inline(__always)
    static func decodeKey(_ stored: MDB_val) -> Key {
        // Rebase the buffer, because creating an array from a slice of raw bytes copies one byte at a time.
        Key(unchecked: Array(UnsafeRawBufferPointer(rebasing: stored.bytes[prefixLength...])))
    }

    /// Decodes the record header; `nil` unless the value has the length that the header specifies.
    @inline(__always)
    static func decodeHeader(_ stored: MDB_val) -> RecordHeader? {
        let bytes = stored.bytes
        guard let header = RecordHeader(bytes), bytes.count == RecordHeader.length + header.valueLength else {
            return nil
        }
        return header
    }

    /// Decodes and verifies a record from its LMDB value and its LMDB key. Returns `nil` if verification fails. Copies
    /// the value once.
    @inline(__always)
    static func decodeRecord(_ stored: MDB_val, of lmdbKey: MDB_val) -> Record? {
        kv_prefetch(stored.mv_data, stored.mv_size)
        guard let header = decodeHeader(stored) else { return nil }
        return header.verifiedRecord(
            of: UnsafeRawBufferPointer(rebasing: lmdbKey.bytes[prefixLength...]),
            value: UnsafeRawBufferPointer(rebasing: stored.bytes[RecordHeader.length...]))
    }

    // MARK: Metadata

    /// The prefix of every metadata key.
    static let metadataKeyPrefix: [UInt8] = [0, 0, 0]

    static func metadataKey(_ scope: MetadataScope, _ name: String) -> [UInt8] {
        switch scope {
        case .node: metadataKeyPrefix + [0] + Array(name.utf8)
        case .partition(let partition): partitionMetadataPrefix(partition) + Array(name.utf8)
        }
    }

    static func partitionMetadataPrefix(_ partition: PartitionID) -> [UInt8] {
        metadataKeyPrefix + [
            1, UInt8(truncatingIfNeeded: partition.rawValue >> 8), UInt8(truncatingIfNeeded: partition.rawValue),
        ]
    }

    /// The part of a metadata key that the checksum covers: everything after `metadataKeyPrefix`.
    private static func checksummedPart(_ key: [UInt8]) -> [UInt8] { Array(key.dropFirst(metadataKeyPrefix.count)) }

    static func encodeMetadata(_ value: [UInt8], key: [UInt8]) -> [UInt8] {
        let checksum = CRC32C.checksum(checksummedPart(key) + value)
        return (0..<checksumLength).map { UInt8(truncatingIfNeeded: checksum >> UInt32($0 * 8)) } + value
    }

    /// Decodes a metadata value and verifies its checksum. Returns `nil` if verification fails.
    static func decodeMetadata(_ stored: MDB_val, key: [UInt8]) -> [UInt8]? {
        let bytes = stored.bytes
        guard bytes.count >= checksumLength else { return nil }
        let checksum = UInt32(littleEndian: bytes.loadUnaligned(as: UInt32.self))
        let value = Array(bytes.dropFirst(checksumLength))
        return CRC32C.checksum(checksummedPart(key) + value) == checksum ? value : nil
    }
}

extension MDB_val {
    /// The bytes that this value points to. They are valid until the transaction ends or performs a write.
    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: mv_data, count: mv_size) }
}

extension [UInt8] {
    /// Runs `body` with these bytes as an LMDB value, which must only be read.
    func withMDBValue<Result, Failure: Error>(
        _ body: (inout MDB_val) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try withUnsafeBufferPointer { bytes throws(Failure) in
            var value = MDB_val(mv_size: bytes.count, mv_data: UnsafeMutableRawPointer(mutating: bytes.baseAddress))
            return try body(&value)
        }
    }
}
#endif
