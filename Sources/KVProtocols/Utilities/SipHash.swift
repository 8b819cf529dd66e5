/// SipHash-2-4, which takes its input in 64-bit words.
@usableFromInline
package struct SipHash {
    @usableFromInline var v0: UInt64
    @usableFromInline var v1: UInt64
    @usableFromInline var v2: UInt64
    @usableFromInline var v3: UInt64

    @inlinable
    package init(key0: UInt64, key1: UInt64) {
        v0 = key0 ^ 0x736f_6d65_7073_6575
        v1 = key1 ^ 0x646f_7261_6e64_6f6d
        v2 = key0 ^ 0x6c79_6765_6e65_7261
        v3 = key1 ^ 0x7465_6462_7974_6573
    }

    @inlinable @inline(__always)
    package mutating func absorb(_ word: UInt64) {
        v3 ^= word
        round()
        round()
        v0 ^= word
    }

    @inlinable @inline(__always)
    package mutating func finish() -> UInt64 {
        v2 ^= 0xff
        for _ in 0..<4 { round() }
        return v0 ^ v1 ^ v2 ^ v3
    }

    @inlinable @inline(__always)
    mutating func round() {
        v0 = v0 &+ v1
        v1 = SipHash.rotateLeft(v1, 13) ^ v0
        v0 = SipHash.rotateLeft(v0, 32)
        v2 = v2 &+ v3
        v3 = SipHash.rotateLeft(v3, 16) ^ v2
        v0 = v0 &+ v3
        v3 = SipHash.rotateLeft(v3, 21) ^ v0
        v2 = v2 &+ v1
        v1 = SipHash.rotateLeft(v1, 17) ^ v2
        v2 = SipHash.rotateLeft(v2, 32)
    }

    @inlinable @inline(__always)
    static func rotateLeft(_ word: UInt64, _ bits: UInt64) -> UInt64 {
        word &<< bits | word &>> (64 &- bits)
    }
}

extension SipHash {
    /// Absorbs the bytes and their length.
    @inlinable @inline(__always)
    package mutating func absorb(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { bytes in
            var offset = 0
            while bytes.count - offset >= 8 {
                absorb(UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)))
                offset += 8
            }
            var last = UInt64(bytes.count) << 56
            var shift: UInt64 = 0
            while offset < bytes.count {
                last |= UInt64(bytes[offset]) &<< shift
                shift += 8
                offset += 1
            }
            absorb(last)
        }
    }
}
