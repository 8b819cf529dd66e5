import KVProtocols

/// The encoding of values in a `RawStore`. A record is stored as its header followed by its value, and metadata as a
/// checksum followed by the value. Decoding returns `nil` for bytes that fail verification.
enum StoredEncoding {
    static let checksumLength = 4

    /// Decodes a record's header.
    /// - Parameter bytes: a stored record, or a prefix of it that includes the header.
    static func decodeHeader(_ bytes: UnsafeRawBufferPointer, maximumRecordLength: Int) -> RecordHeader? {
        bytes.count <= maximumRecordLength ? RecordHeader(bytes) : nil
    }

    /// Decodes and verifies a record. Copies the value once.
    static func decodeRecord(_ bytes: UnsafeRawBufferPointer, of key: Key, maximumRecordLength: Int) -> Record? {
        guard let header = decodeHeader(bytes, maximumRecordLength: maximumRecordLength),
            bytes.count - RecordHeader.length == header.valueLength
        else { return nil }
        return header.verifiedRecord(of: key, value: UnsafeRawBufferPointer(rebasing: bytes[RecordHeader.length...]))
    }

    /// Encodes metadata as a checksum followed by the value. The checksum is a little-endian CRC-32C of the partition,
    /// the name and the value.
    static func encodeMetadata(_ value: [UInt8], _ scope: MetadataScope, _ name: String) -> [UInt8] {
        withUnsafeBytes(of: checksum(scope, name, value).littleEndian) { Array($0) } + value
    }

    static func decodeMetadata(stored: UnsafeRawBufferPointer, _ scope: MetadataScope, _ name: String) -> [UInt8]? {
        guard 0...MetadataScope.maximumValueLength ~= stored.count - checksumLength else { return nil }
        let value = Array(stored.dropFirst(checksumLength))
        let checksum = UInt32(littleEndian: stored.loadUnaligned(as: UInt32.self))
        return checksum == self.checksum(scope, name, value) ? value : nil
    }

    private static func checksum(_ scope: MetadataScope, _ name: String, _ value: [UInt8]) -> UInt32 {
        var crc = CRC32C()
        crc.update(UInt64(RawMapID(scope).partition) << 32 | UInt64(name.utf8.count))
        crc.update(Array(name.utf8))
        crc.update(value)
        return crc.value
    }
}
