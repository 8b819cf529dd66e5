import Glibc

/// Encodes and compares the keys that an `OrderedStore` stores: one byte for the key space, two for the partition, and
/// then the original key.
enum StoredKey {
    static let recordKeySpace: UInt8 = 1
    static let metadataKeySpace: UInt8 = 2
    static let mapPrefixLength = 3

    /// Builds the stored key on the stack and passes it to `body`.
    @inline(__always)
    static func withEncoded<Value>(
        _ mapID: RawMapID, _ key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) throws -> Value
    ) rethrows -> Value {
        try withUnsafeTemporaryAllocation(byteCount: mapPrefixLength + key.count, alignment: 1) { bytes in
            bytes[0] = mapID.isMetadata ? metadataKeySpace : recordKeySpace
            bytes.storeBytes(
                of: UInt16(truncatingIfNeeded: mapID.partition).bigEndian, toByteOffset: 1, as: UInt16.self)
            UnsafeMutableRawBufferPointer(rebasing: bytes[mapPrefixLength...]).copyMemory(from: key)
            return try body(UnsafeRawBufferPointer(bytes))
        }
    }

    static func encode(_ mapID: RawMapID, _ key: UnsafeRawBufferPointer = .init(start: nil, count: 0)) -> [UInt8] {
        withEncoded(mapID, key) { Array($0) }
    }

    /// Compares two keys bytewise. Returns a negative number if `left` sorts first, 0 if they are equal, and otherwise
    /// a positive number.
    static func compare(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int {
        guard let first = left.baseAddress, let second = right.baseAddress else { return left.count - right.count }
        let order = memcmp(first, second, min(left.count, right.count))
        return order == 0 ? left.count - right.count : Int(order)
    }
}
