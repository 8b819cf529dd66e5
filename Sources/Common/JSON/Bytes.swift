import KVProtocols

// The HTTP fast path calls these helpers from another module, so the small functions are inlinable.

/// A buffer for building responses. Appending a few bytes at a time to it is several times cheaper than appending them
/// to an array, and cheaper by an even larger factor than appending them to a network buffer.
@usableFromInline
package struct ByteSink {
    /// The allocated bytes, of which the first `count` are used.
    @usableFromInline var bytes: [UInt8]
    @usableFromInline package internal(set) var count = 0

    /// Creates an empty buffer without allocating.
    @inlinable
    package init() { bytes = [] }

    /// - Parameter capacity: the expected length in bytes, to avoid reallocations. It is not a limit.
    @inlinable
    package init(capacity: Int) {
        // Avoids `Array`'s initializers that take a count, which look up the array's type at run time on every call.
        self.init()
        growCapacity(by: max(32, capacity))
    }

    /// Removes and returns the bytes written.
    @inlinable
    package mutating func finish() -> [UInt8] {
        bytes.removeLast(bytes.count - exchange(&count, with: 0))
        return exchange(&bytes, with: [])
    }

    /// Empties the buffer. Reuses its memory if that has at least `capacity` bytes.
    @inlinable
    package mutating func removeAll(reserving capacity: Int) {
        if bytes.count < capacity { self = ByteSink(capacity: capacity) } else { count = 0 }
    }

    @inlinable
    package func withBytes(_ body: (UnsafeRawBufferPointer) -> Void) {
        bytes.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[..<count])) }
    }

    /// Appends `length` bytes, which `write` fills in.
    @inlinable @inline(__always)
    mutating func extend(by length: Int, _ write: (UnsafeMutableRawBufferPointer) -> Void) {
        if bytes.count - count < length { growCapacity(by: length) }
        bytes.withUnsafeMutableBytes { write(UnsafeMutableRawBufferPointer(rebasing: $0[count..<count + length])) }
        count += length
    }

    @usableFromInline
    mutating func growCapacity(by length: Int) {
        bytes.append(contentsOf: repeatElement(0, count: max(length, bytes.count)))
    }

    @inlinable @inline(__always)
    package mutating func append(_ byte: UInt8) {
        if count == bytes.count { growCapacity(by: 1) }
        bytes[count] = byte
        count += 1
    }

    @inlinable @inline(__always)
    package mutating func append(_ source: UnsafeRawBufferPointer) {
        extend(by: source.count) { $0.copyMemory(from: source) }
    }

    @inlinable @inline(__always)
    package mutating func append(_ text: StaticString) {
        append(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    @inlinable
    package mutating func append(_ source: [UInt8]) {
        source.withUnsafeBytes { append($0) }
    }

    @inlinable
    package mutating func append(text: String) {
        var text = text
        text.withUTF8 { append(UnsafeRawBufferPointer($0)) }
    }

    /// Appends the number's decimal digits.
    @inlinable
    package mutating func append(decimal number: UInt64) {
        guard number >= 10 else { return append(UInt8(ascii: "0") + UInt8(truncatingIfNeeded: number)) }
        var (length, rest) = (1, number / 10)
        while rest > 0 {
            length += 1
            rest /= 10
        }
        extend(by: length) { digits in
            var rest = number
            for position in (0..<length).reversed() {
                digits[position] = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest % 10)
                rest /= 10
            }
        }
    }

    /// Appends the version's text form.
    package mutating func append(_ version: Version) {
        append(decimal: version.ballot.counter)
        append(UInt8(ascii: "."))
        append(decimal: UInt64(version.ballot.node.rawValue))
        append(UInt8(ascii: "."))
        append(decimal: version.sequence)
    }
}

/// Tests eight bytes of text in parallel (SWAR). Each test returns a mask in which the top bit of a byte is set if that
/// byte matches. A match can also set the bit of a later byte that does not match, so a mask only tells whether any
/// byte matches.
@usableFromInline
package struct EightBytes {
    @inlinable static var lowBits: UInt64 { 0x0101_0101_0101_0101 }
    @inlinable static var highBits: UInt64 { 0x8080_8080_8080_8080 }

    @usableFromInline let word: UInt64

    /// Loads eight bytes.
    /// - Parameter offset: the index of the first byte. All eight bytes must be within `bytes`.
    @inlinable @inline(__always)
    package init(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        word = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }

    @inlinable @inline(__always)
    package func maskBelow(_ limit: UInt8) -> UInt64 {
        (word &- EightBytes.lowBits &* UInt64(limit)) & ~word & EightBytes.highBits
    }

    @inlinable @inline(__always)
    package func maskEqual(to byte: UInt8) -> UInt64 {
        let difference = word ^ EightBytes.lowBits &* UInt64(byte)
        return (difference &- EightBytes.lowBits) & ~difference & EightBytes.highBits
    }

    /// The mask of the bytes above 127.
    @inlinable @inline(__always)
    package var nonASCII: UInt64 { word & EightBytes.highBits }

    /// The mask of the bytes that are 127 or above.
    @inlinable @inline(__always)
    package var maskDELOrNonASCII: UInt64 { (word | (word &+ EightBytes.lowBits)) & EightBytes.highBits }
}

/// The value of a hexadecimal digit; `nil` for anything else.
@inlinable
package func hexadecimalValue(_ byte: UInt8) -> UInt8? {
    switch byte {
    case UInt8(ascii: "0")...UInt8(ascii: "9"): byte - UInt8(ascii: "0")
    case UInt8(ascii: "a")...UInt8(ascii: "f"): byte - UInt8(ascii: "a") + 10
    case UInt8(ascii: "A")...UInt8(ascii: "F"): byte - UInt8(ascii: "A") + 10
    default: nil
    }
}
