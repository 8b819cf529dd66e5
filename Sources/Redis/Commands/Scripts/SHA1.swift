/// SHA-1 (RFC 3174), which Redis uses to identify scripts. Not for security.
package enum SHA1 {
    private typealias State = (UInt32, UInt32, UInt32, UInt32, UInt32)

    /// The digest as 40 lower-case hexadecimal digits.
    package static func hexDigest(_ message: Bytes) -> Bytes {
        var state: State = (0x6745_2301, 0xEFCD_AB89, 0x98BA_DCFE, 0x1032_5476, 0xC3D2_E1F0)
        let fullBlockBytes = message.count / 64 * 64
        var tail = Bytes(repeating: 0, count: message.count - fullBlockBytes < 56 ? 64 : 128)
        tail.replaceSubrange(0..<message.count - fullBlockBytes, with: message[fullBlockBytes...])
        tail[message.count - fullBlockBytes] = 0x80
        for index in 0..<8 {
            tail[tail.count - 1 - index] = UInt8(truncatingIfNeeded: (message.count * 8) >> (8 * index))
        }

        var words = [UInt32](repeating: 0, count: 80)
        for start in stride(from: 0, to: fullBlockBytes, by: 64) { processBlock(message, at: start, &words, &state) }
        for start in stride(from: 0, to: tail.count, by: 64) { processBlock(tail, at: start, &words, &state) }

        var digits = Bytes()
        digits.reserveCapacity(40)
        for word in [state.0, state.1, state.2, state.3, state.4] {
            for shift in stride(from: 28, through: 0, by: -4) {
                let digit = UInt8(word >> shift & 15)
                digits.append(digit + (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10))
            }
        }
        return digits
    }

    private static func processBlock(_ bytes: Bytes, at start: Int, _ words: inout [UInt32], _ state: inout State) {
        bytes.withUnsafeBytes { block in
            for index in 0..<16 {
                words[index] = block.loadUnaligned(fromByteOffset: start + 4 * index, as: UInt32.self).bigEndian
            }
        }
        for index in 16..<80 {
            words[index] = rotated(words[index - 3] ^ words[index - 8] ^ words[index - 14] ^ words[index - 16], by: 1)
        }
        var (a, b, c, d, e) = state
        for index in 0..<80 {
            let mixed: UInt32 =
                switch index / 20 {
                case 0: (d ^ (b & (c ^ d))) &+ 0x5A82_7999
                case 1: (b ^ c ^ d) &+ 0x6ED9_EBA1
                case 2: ((b & c) | (d & (b | c))) &+ 0x8F1B_BCDC
                default: (b ^ c ^ d) &+ 0xCA62_C1D6
                }
            let next = rotated(a, by: 5) &+ mixed &+ e &+ words[index]
            (a, b, c, d, e) = (next, a, rotated(b, by: 30), c, d)
        }
        state = (state.0 &+ a, state.1 &+ b, state.2 &+ c, state.3 &+ d, state.4 &+ e)
    }

    private static func rotated(_ word: UInt32, by count: UInt32) -> UInt32 { word &<< count | word &>> (32 - count) }
}
