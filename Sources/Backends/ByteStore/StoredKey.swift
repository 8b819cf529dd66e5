import Glibc

/// The keys of an `OrderedStore`.
enum StoredKey {
    static let records: UInt8 = 1
    static let metadata: UInt8 = 2
    static let placeLength = 3

    /// Builds the stored key on the stack and passes it to `body`.
    @inline(__always)
    static func with<Value>(
        _ place: RawMapID, _ key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) throws -> Value
    ) rethrows -> Value {
        try withUnsafeTemporaryAllocation(byteCount: placeLength + key.count, alignment: 1) { bytes in
            bytes[0] = place.isMetadata ? metadata : records
            bytes.storeBytes(
                of: UInt16(truncatingIfNeeded: place.partition).bigEndian, toByteOffset: 1, as: UInt16.self)
            UnsafeMutableRawBufferPointer(rebasing: bytes[placeLength...]).copyMemory(from: key)
            return try body(UnsafeRawBufferPointer(bytes))
        }
    }

    static func bytes(_ place: RawMapID, _ key: UnsafeRawBufferPointer = .init(start: nil, count: 0)) -> [UInt8] {
        with(place, key) { Array($0) }
    }

    /// Negative if `left` comes first, and 0 if both are equal.
    static func compare(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int {
        guard let first = left.baseAddress, let second = right.baseAddress else { return left.count - right.count }
        let order = memcmp(first, second, min(left.count, right.count))
        return order == 0 ? left.count - right.count : Int(order)
    }
}
