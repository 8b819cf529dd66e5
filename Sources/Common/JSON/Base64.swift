/// Base64 (RFC 4648) in two variants: standard with padding, for values, and URL-safe without padding, for cursors.
/// Decoding is strict: it rejects spaces, missing padding and nonzero trailing bits.
///
/// Foundation has no URL-safe variant, and would store bytes that no client sent: it turns `====` into a zero byte, and
/// appends one for `Zg=A`. Use Foundation to encode, and this type in pure modules and to decode a user's input.
package enum Base64 {
    private static let standardAlphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    private static let urlSafeAlphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)
    private static let standardDecodingTable = decodingTable(for: standardAlphabet)
    private static let urlSafeDecodingTable = decodingTable(for: urlSafeAlphabet)
    private static let padding = UInt8(ascii: "=")

    package static func encode(_ bytes: [UInt8]) -> [UInt8] {
        encode(bytes, standardAlphabet, padded: true)
    }

    package static func encodeURLSafe(_ bytes: [UInt8]) -> [UInt8] {
        encode(bytes, urlSafeAlphabet, padded: false)
    }

    /// Returns `nil` when the text is not base64.
    package static func decode(_ text: [UInt8]) -> [UInt8]? {
        guard text.count % 4 == 0 else { return nil }
        var end = text.count
        while end > 0, text.count - end < 2, text[end - 1] == padding { end -= 1 }
        return decode(text[..<end], standardDecodingTable)
    }

    /// Returns `nil` when the text is not URL-safe base64 without padding.
    package static func decodeURLSafe(_ text: [UInt8]) -> [UInt8]? {
        decode(text[...], urlSafeDecodingTable)
    }

    private static func encode(_ bytes: [UInt8], _ alphabet: [UInt8], padded: Bool) -> [UInt8] {
        var result = [UInt8]()
        result.reserveCapacity((bytes.count + 2) / 3 * 4)
        var index = 0
        while index < bytes.count {
            let count = min(3, bytes.count - index)
            var group = UInt32(bytes[index]) << 16
            if count > 1 { group |= UInt32(bytes[index + 1]) << 8 }
            if count > 2 { group |= UInt32(bytes[index + 2]) }
            for position in 0...count { result.append(alphabet[Int(group >> (18 - 6 * UInt32(position)) & 0x3F)]) }
            if padded, count < 3 { result.append(contentsOf: repeatElement(padding, count: 3 - count)) }
            index += 3
        }
        return result
    }

    private static func decode(_ text: ArraySlice<UInt8>, _ table: [UInt8]) -> [UInt8]? {
        guard text.count % 4 != 1 else { return nil }
        var result = [UInt8]()
        result.reserveCapacity(text.count / 4 * 3 + 2)
        var group: UInt32 = 0
        var bitCount: UInt32 = 0
        for byte in text {
            let value = table[Int(byte)]
            guard value < 64 else { return nil }
            group = (group << 6 | UInt32(value)) & 0xFFFF
            bitCount += 6
            if bitCount >= 8 {
                bitCount -= 8
                result.append(UInt8(truncatingIfNeeded: group >> bitCount))
            }
        }
        guard group & (1 << bitCount - 1) == 0 else { return nil }
        return result
    }

    /// Maps each byte to its 6-bit value in `alphabet`, or to 0xFF if it is not in the alphabet.
    private static func decodingTable(for alphabet: [UInt8]) -> [UInt8] {
        var table = [UInt8](repeating: 0xFF, count: 256)
        for (value, byte) in alphabet.enumerated() { table[Int(byte)] = UInt8(value) }
        return table
    }
}
