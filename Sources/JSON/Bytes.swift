import KVProtocols

// The HTTP fast path uses these from another module, so the small functions are inlinable.

/// A buffer in which answers are assembled. Appending a few bytes at a time is several times cheaper than with an
/// array, and cheaper still than with a network buffer.
@usableFromInline
package struct ByteSink {
    /// The allocated bytes, of which the first `count` are used.
    @usableFromInline var bytes: [UInt8]
    @usableFromInline package internal(set) var count = 0

    /// Allocates nothing.
    @inlinable
    package init() { bytes = [] }

    /// - Parameter capacity: the expected length in bytes, which saves reallocations; it is no limit.
    @inlinable
    package init(capacity: Int) {
        // The array's initializers with a count look up its type at run time in each call.
        self.init()
        grow(by: max(32, capacity))
    }

    /// Removes and returns the bytes written.
    @inlinable
    package mutating func finish() -> [UInt8] {
        bytes.removeLast(bytes.count - exchange(&count, with: 0))
        return exchange(&bytes, with: [])
    }

    /// Starts again, in the same memory if that has this many bytes.
    @inlinable
    package mutating func removeAll(reserving capacity: Int) {
        if bytes.count < capacity { self = ByteSink(capacity: capacity) } else { count = 0 }
    }

    @inlinable
    package func withBytes(_ body: (UnsafeRawBufferPointer) -> Void) {
        bytes.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[..<count])) }
    }

    /// Calls `write` with `length` bytes of room at the end.
    @inlinable @inline(__always)
    mutating func extend(by length: Int, _ write: (UnsafeMutableRawBufferPointer) -> Void) {
        if bytes.count - count < length { grow(by: length) }
        bytes.withUnsafeMutableBytes { write(UnsafeMutableRawBufferPointer(rebasing: $0[count..<count + length])) }
        count += length
    }

    @usableFromInline
    mutating func grow(by length: Int) {
        bytes.append(contentsOf: repeatElement(0, count: max(length, bytes.count)))
    }

    @inlinable @inline(__always)
    package mutating func append(_ byte: UInt8) {
        if count == bytes.count { grow(by: 1) }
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
            for place in (0..<length).reversed() {
                digits[place] = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest % 10)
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

/// Eight bytes of a text, tested together. In each result the highest bit of a byte is set if the test holds for that
/// byte, or for one at a lower address, so a result of zero is always right.
@usableFromInline
package struct EightBytes {
    @inlinable static var ones: UInt64 { 0x0101_0101_0101_0101 }
    @inlinable static var highs: UInt64 { 0x8080_8080_8080_8080 }

    @usableFromInline let word: UInt64

    /// - Parameter offset: this byte and the seven after it must be within `bytes`.
    @inlinable @inline(__always)
    package init(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        word = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }

    @inlinable @inline(__always)
    package func below(_ limit: UInt8) -> UInt64 {
        (word &- EightBytes.ones &* UInt64(limit)) & ~word & EightBytes.highs
    }

    @inlinable @inline(__always)
    package func equal(to byte: UInt8) -> UInt64 {
        let difference = word ^ EightBytes.ones &* UInt64(byte)
        return (difference &- EightBytes.ones) & ~difference & EightBytes.highs
    }

    /// The bytes above 127.
    @inlinable @inline(__always)
    package var high: UInt64 { word & EightBytes.highs }

    /// The bytes from 127 on.
    @inlinable @inline(__always)
    package var deleteOrHigh: UInt64 { (word | (word &+ EightBytes.ones)) & EightBytes.highs }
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
