/// Austin Appleby's public-domain MurmurHash64A, with which Redis assigns elements to HyperLogLog registers.
enum MurmurHash {
    private static let multiplier: UInt64 = 0xC6A4_A793_5BD1_E995

    static func hash(_ input: Bytes, seed: UInt64) -> UInt64 {
        var state: UInt64 = seed ^ (UInt64(input.count) &* multiplier)
        let tailStart: Int = input.count & ~7
        input.withUnsafeBytes { buffer in
            for offset in stride(from: 0, to: tailStart, by: 8) {
                let word: UInt64 = UInt64(littleEndian: buffer.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                state = (state ^ (fold(word &* multiplier) &* multiplier)) &* multiplier
            }
        }
        if tailStart < input.count {
            let word: UInt64 = input[tailStart...].reversed().reduce(0) { $0 << 8 | UInt64($1) }
            state = (state ^ word) &* multiplier
        }
        return fold(fold(state) &* multiplier)
    }

    private static func fold(_ word: UInt64) -> UInt64 { word ^ (word >> 47) }
}
