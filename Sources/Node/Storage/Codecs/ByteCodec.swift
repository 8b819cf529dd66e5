import KVProtocols

/// Reads little-endian numbers and byte sequences from untrusted data on disk. Every method may return `nil`, and none
/// traps.
struct ByteReader {
    private let bytes: UnsafeRawBufferPointer
    private var offset = 0

    init(_ bytes: UnsafeRawBufferPointer) {
        self.bytes = bytes
    }

    var isAtEnd: Bool { offset == bytes.count }
    var remainingBytes: Int { bytes.count - offset }

    mutating func readInteger<Number: FixedWidthInteger>(_ type: Number.Type = Number.self) -> Number? {
        let width = MemoryLayout<Number>.size
        guard bytes.count - offset >= width else { return nil }
        defer { offset += width }
        return Number(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: Number.self))
    }

    mutating func readBytes(_ count: Int) -> UnsafeRawBufferPointer? {
        guard count >= 0, bytes.count - offset >= count else { return nil }
        defer { offset += count }
        return UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + count])
    }
}

/// Writes a sequence of little-endian numbers.
struct ByteWriter {
    private(set) var bytes: [UInt8] = []

    mutating func writeInteger(_ number: some FixedWidthInteger) {
        withUnsafeBytes(of: number.littleEndian) { bytes.append(contentsOf: $0) }
    }

    mutating func writeBytes(_ more: [UInt8]) { bytes += more }
}

/// Fills memory of a known length from front to back.
struct FixedWriter {
    private let buffer: UnsafeMutableRawBufferPointer
    private var offset: Int = 0

    /// Passes a writer for `buffer` to `write`. Traps unless `write` fills the buffer exactly, because a gap would make
    /// the encoding unreadable.
    @inline(__always)
    static func fill(_ buffer: UnsafeMutableRawBufferPointer, _ write: (inout FixedWriter) -> Void) {
        var writer = FixedWriter(buffer)
        write(&writer)
        precondition(writer.offset == buffer.count, "an encoding is shorter than its computed length")
    }

    /// Returns a new array of `length` bytes, which `write` must fill exactly.
    static func makeBytes(_ length: Int, _ write: (inout FixedWriter) -> Void) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: length)
        bytes.withUnsafeMutableBytes { fill($0, write) }
        return bytes
    }

    private init(_ buffer: UnsafeMutableRawBufferPointer) { self.buffer = buffer }

    mutating func writeInteger<Number: FixedWidthInteger>(_ number: Number) {
        takeNextBytes(MemoryLayout<Number>.size).storeBytes(of: number.littleEndian, as: Number.self)
    }

    mutating func writeBytes(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { takeNextBytes($0.count).copyMemory(from: $0) }
    }

    mutating func writeHeader(_ header: RecordHeader) { header.write(to: takeNextBytes(RecordHeader.length)) }

    private mutating func takeNextBytes(_ length: Int) -> UnsafeMutableRawBufferPointer {
        precondition(length <= buffer.count - offset, "an encoding exceeds its computed length")
        defer { offset += length }
        return UnsafeMutableRawBufferPointer(rebasing: buffer[offset..<offset + length])
    }
}

/// Formats `number` as 16 hexadecimal digits.
func hexadecimal(_ number: UInt64) -> String {
    let digits = String(number, radix: 16)
    return String(repeating: "0", count: 16 - digits.count) + digits
}
