/// A key in the store: 1 to 480 bytes of UTF-8, ordered bytewise.
///
/// It holds bytes instead of a `String`, because Swift compares strings by canonical equivalence and the store compares
/// them byte by byte. Copying is O(1) (copy-on-write); creating and comparing are O(length).
public struct Key: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The maximum key length in bytes. LMDB's limit is 511 bytes, which must also fit any prefix that a backend adds.
    public static let maximumLength = 480
    /// The highest possible key.
    package static let last = Key(unchecked: Array(String(repeating: "\u{10FFFF}", count: maximumLength / 4).utf8))

    public let bytes: [UInt8]
    /// A hash of the bytes, cached because a key passes through many hash tables. A client can construct two keys with
    /// the same hash, so equal hashes must not be taken to mean equal keys. However, a client cannot construct enough
    /// collisions to slow down a table.
    package let cachedHash: UInt64

    /// Creates a key after checking that the bytes have a valid length, are UTF-8 and contain no NUL.
    /// - Throws: a `KeyError` that identifies the violated rule.
    public init(validating bytes: [UInt8]) throws(KeyError) {
        guard !bytes.isEmpty else { throw .empty }
        guard bytes.count <= Key.maximumLength else { throw .tooLong(bytes.count) }
        guard !bytes.contains(0) else { throw .containsNUL }
        guard isUTF8(bytes) else { throw .notUTF8 }
        self.init(unchecked: bytes)
    }

    /// - Throws: a `KeyError` that identifies the violated rule.
    public init(_ text: String) throws(KeyError) {
        try self.init(validating: Array(text.utf8))
    }

    /// Creates a key without validation, from bytes that this process generated or has already validated.
    public init(unchecked bytes: [UInt8]) {
        self.bytes = bytes
        var hash = SipHash(key0: 0, key1: 0)
        hash.absorb(bytes)
        cachedHash = hash.finish()
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(cachedHash) }

    /// The hash that `Dictionary` and `Set` use. The default implementation would hash `cachedHash` a second time.
    public func _rawHashValue(seed: Int) -> Int { tableHash(of: cachedHash, seed: seed) }

    public static func == (left: Key, right: Key) -> Bool {
        left.cachedHash == right.cachedHash && left.bytes == right.bytes
    }

    public static func < (left: Key, right: Key) -> Bool {
        left.bytes.withUnsafeBytes { left in
            right.bytes.withUnsafeBytes { right in precedes(left, right) }
        }
    }

    /// Compares eight bytes at a time, because this is the inner loop of every sort and merge.
    private static func precedes(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Bool {
        let commonLength = min(left.count, right.count)
        var offset = 0
        while commonLength - offset >= 8 {
            let first = UInt64(bigEndian: left.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            let second = UInt64(bigEndian: right.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            if first != second { return first < second }
            offset += 8
        }
        while offset < commonLength {
            if left[offset] != right[offset] { return left[offset] < right[offset] }
            offset += 1
        }
        return left.count < right.count
    }

    public func hasPrefix(_ prefix: [UInt8]) -> Bool {
        bytes.starts(with: prefix)
    }

    public var description: String { String(decoding: bytes, as: UTF8.self) }
}

/// The reason that a key is invalid. `description` explains how to fix it.
public enum KeyError: Error, Hashable, Sendable, CustomStringConvertible {
    case empty
    case tooLong(Int)
    case containsNUL
    case notUTF8

    public var description: String {
        switch self {
        case .empty: "the key is empty; keys must be 1 to \(Key.maximumLength) bytes long"
        case .tooLong(let count):
            "the key has \(count) bytes; keys must be 1 to \(Key.maximumLength) bytes long"
        case .containsNUL: "the key contains a NUL byte, which is not allowed"
        case .notUTF8: "the key is not valid UTF-8"
        }
    }
}

/// A cheap hash of a number for a hash table. Each table has its own seed, so a client cannot target one bucket.
@inlinable package func tableHash(of number: UInt64, seed: Int) -> Int {
    let product = (number ^ UInt64(truncatingIfNeeded: seed) &* 0xD6E8_FEB8_6659_FD93)
        .multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
    return Int(truncatingIfNeeded: product.high ^ product.low)
}

/// Whether the bytes are valid UTF-8. ASCII, the usual case, is recognised without decoding.
package func isUTF8(_ bytes: [UInt8]) -> Bool {
    var combinedBits: UInt8 = 0
    for byte in bytes { combinedBits |= byte }
    return combinedBits < 0x80 || String(validating: bytes, as: UTF8.self) != nil
}
