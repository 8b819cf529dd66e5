/// The bytes are not in the expected format.
package struct MalformedBytes: Error {
    package init() {}
}

extension Bytes {
    /// Appends an unsigned LEB128 number.
    package mutating func appendVarint(_ number: UInt64) {
        var remaining = number
        while remaining >= 0x80 {
            append(UInt8(truncatingIfNeeded: remaining) | 0x80)
            remaining >>= 7
        }
        append(UInt8(remaining))
    }

    package mutating func appendCount(_ count: Int) { appendVarint(UInt64(clamping: count)) }

    /// Appends eight bytes, big-endian.
    package mutating func appendFixed64(_ number: UInt64) {
        Swift.withUnsafeBytes(of: number.bigEndian) { append(contentsOf: $0) }
    }

    package mutating func appendLengthPrefixed(_ bytes: Bytes) {
        appendCount(bytes.count)
        append(contentsOf: bytes)
    }
}

/// Reads the output of the `append` methods of `Bytes`. Malformed input throws `MalformedBytes` and never crashes.
package struct ByteReader {
    private let bytes: Bytes
    package private(set) var offset: Int

    package init(_ bytes: Bytes, offset: Int = 0) {
        self.bytes = bytes
        self.offset = min(offset, bytes.count)
    }

    package var remaining: Int { bytes.count - offset }

    package mutating func byte() throws -> UInt8 {
        guard offset < bytes.count else { throw MalformedBytes() }
        defer { offset += 1 }
        return bytes[offset]
    }

    package mutating func varint() throws -> UInt64 {
        var (number, shift): (UInt64, UInt64) = (0, 0)
        while shift < 64 {
            let next = try byte()
            number |= UInt64(next & 0x7F) << shift
            if next < 0x80 { return number }
            shift += 7
        }
        throw MalformedBytes()
    }

    /// Reads a number below 2^48, so that sums of counts cannot overflow.
    package mutating func count() throws -> Int {
        let number = try varint()
        guard number < 1 << 48 else { throw MalformedBytes() }
        return Int(number)
    }

    /// Reads the number of items or bytes that follow. Unlike `count()`, it rejects a number that exceeds the remaining
    /// input. Each item has at least one byte, so it is safe to allocate that many items.
    package mutating func length() throws -> Int {
        let number = try count()
        guard number <= remaining else { throw MalformedBytes() }
        return number
    }

    /// Reads eight bytes, big-endian.
    package mutating func fixed64() throws -> UInt64 {
        let start = try skip(8).lowerBound
        return bytes.withUnsafeBytes { UInt64(bigEndian: $0.loadUnaligned(fromByteOffset: start, as: UInt64.self)) }
    }

    package mutating func lengthPrefixed() throws -> Bytes { try take(length()) }

    package mutating func take(_ length: Int) throws -> Bytes {
        let range = try skip(length)
        return bytes.withUnsafeBufferPointer { Array(UnsafeBufferPointer(rebasing: $0[range])) }
    }

    /// Skips `length` bytes, and returns their offsets.
    @discardableResult
    package mutating func skip(_ length: Int) throws -> Range<Int> {
        guard length >= 0, length <= remaining else { throw MalformedBytes() }
        defer { offset += length }
        return offset..<offset + length
    }

    /// Reads a number of items, and then each item by calling `item`.
    package mutating func list<Item>(_ item: (inout ByteReader) throws -> Item) throws -> [Item] {
        let length = try length()
        var items: [Item] = []
        items.reserveCapacity(min(length, 1_024))
        for _ in 0..<length { items.append(try item(&self)) }
        return items
    }
}
