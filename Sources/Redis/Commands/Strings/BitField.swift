/// An integer of up to 64 bits at any bit offset of a string, with its most significant bit first.
struct BitField {
    enum Overflow: String {
        case wrap, fail
        case saturate = "sat"
    }

    let isSigned: Bool
    private let width: Int
    private let offset: Int

    /// Parses a field's arguments.
    /// - Parameters:
    ///   - type: the signedness and width, such as `i16` or `u8`.
    ///   - position: the offset in bits. With the prefix `#`, it is in multiples of the field's width.
    init(type: Bytes, position: Bytes) throws {
        isSigned = type.first == UInt8(ascii: "i")
        guard isSigned || type.first == UInt8(ascii: "u"), let width = Array(type.dropFirst()).asInteger,
            (1...(isSigned ? 64 : 63)).contains(width)
        else {
            throw CommandError(
                "Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
        }
        self.width = Int(width)
        offset =
            position.first == UInt8(ascii: "#")
            ? try BitCommands.parseOffset(Array(position.dropFirst()), unit: self.width)
            : try BitCommands.parseOffset(position)
    }

    /// The indices of the bytes that the field occupies, at most nine.
    var byteRange: Range<Int> { offset / 8..<(offset + width + 7) / 8 }

    private var mask: Int128 { (1 << width) - 1 }
    private var valueRange: ClosedRange<Int128> { isSigned ? (~(mask >> 1))...(mask >> 1) : 0...mask }
    /// The number of bits after the field in its last byte.
    private var shift: Int { 8 * byteRange.upperBound - offset - width }

    /// Reads the field. The string is treated as padded with zeros.
    func value(in string: Bytes) -> Int128 { wrapping(window(in: string) >> shift) }

    /// Writes the field.
    /// - Parameter string: must be long enough to contain `byteRange`.
    func store(_ value: Int128, in string: inout Bytes) {
        var window = window(in: string) & ~(mask << shift) | (value & mask) << shift
        for index in byteRange.reversed() {
            string[index] = UInt8(truncatingIfNeeded: window)
            window >>= 8
        }
    }

    /// Applies the overflow mode to `value`. Returns the value to store, or `nil` if the operation fails.
    func fitting(_ value: Int128, _ overflow: Overflow) -> Int128? {
        switch overflow {
        case .wrap: wrapping(value)
        case .saturate: min(max(value, valueRange.lowerBound), valueRange.upperBound)
        case .fail: valueRange.contains(value) ? value : nil
        }
    }

    private func wrapping(_ value: Int128) -> Int128 {
        ((value - valueRange.lowerBound) & mask) + valueRange.lowerBound
    }

    /// The bytes that the field occupies, as one big-endian integer.
    private func window(in string: Bytes) -> Int128 {
        byteRange.reduce(0) { $0 << 8 | ($1 < string.count ? Int128(string[$1]) : 0) }
    }
}
