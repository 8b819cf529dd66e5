/// An unsigned integer of any size, with the operations that exact conversion between binary and decimal needs.
struct BigNatural {
    /// The exponent of the largest power of ten in a word.
    private static let wordDigits = 19

    /// The base-2^64 digits, least significant first. The last word is not zero.
    private var words: [UInt64]

    init(_ number: UInt64) { words = number == 0 ? [] : [number] }

    var isZero: Bool { words.isEmpty }
    var lowWord: UInt64 { words.first ?? 0 }
    var bitWidth: Int { 64 * words.count - (words.last?.leadingZeroBitCount ?? 0) }

    /// Multiplies by `factor`, and then adds `addend`.
    /// - Parameter factor: must not be zero.
    mutating func multiply(by factor: UInt64, adding addend: UInt64 = 0) {
        var carry = addend
        for index in words.indices {
            let (high, low) = words[index].multipliedFullWidth(by: factor)
            let (sum, overflow) = low.addingReportingOverflow(carry)
            (words[index], carry) = (sum, high + (overflow ? 1 : 0))
        }
        if carry != 0 { words.append(carry) }
    }

    mutating func multiply(byPowerOfTen power: Int) {
        for remaining in stride(from: power, to: 0, by: -Self.wordDigits) {
            multiply(by: Self.powerOfTen(upTo: remaining))
        }
    }

    /// Divides by 10^`power`, and sets the lowest bit if there is a remainder, so that later rounding does not mistake
    /// the quotient for a tie.
    mutating func divideMarkingRemainder(byPowerOfTen power: Int) {
        var remainders: UInt64 = 0
        for remaining in stride(from: power, to: 0, by: -Self.wordDigits) {
            remainders |= divide(by: Self.powerOfTen(upTo: remaining))
        }
        if remainders != 0, lowWord & 1 == 0 { multiply(by: 1, adding: 1) }
    }

    /// Subtracts `number`, which must be at most `self`.
    mutating func subtract(_ number: UInt64) {
        var borrow = number
        for index in words.indices {
            let (difference, overflow) = words[index].subtractingReportingOverflow(borrow)
            (words[index], borrow) = (difference, overflow ? 1 : 0)
        }
        trim()
    }

    mutating func shiftLeft(_ bits: Int) {
        guard !isZero else { return }
        multiply(by: 1 << UInt64(bits % 64))
        words.insert(contentsOf: repeatElement(0, count: bits / 64), at: 0)
    }

    /// Shifts right, and rounds to the nearest integer with ties to even.
    /// - Parameter bits: at least 1.
    mutating func shiftRightRounding(_ bits: Int) {
        let dropped = min((bits - 1) / 64, words.count)
        let hasLowWords = words[..<dropped].contains { $0 != 0 }
        words.removeFirst(dropped)
        let hasLowBits = divide(by: 1 << UInt64((bits - 1) % 64)) != 0
        let hasHalf = divide(by: 2) != 0
        if hasHalf, hasLowWords || hasLowBits || lowWord & 1 == 1 { multiply(by: 1, adding: 1) }
    }

    /// The decimal digits in ASCII, padded with leading zeros to `length`.
    func decimalDigits(atLeast length: Int) -> Bytes {
        var (remaining, digits) = (self, Bytes())
        while !remaining.isZero || digits.count < length {
            var group = remaining.divide(by: Self.powerOfTen(upTo: Self.wordDigits))
            for _ in 0..<Self.wordDigits {
                digits.append(UInt8(ascii: "0") + UInt8(group % 10))
                group /= 10
            }
        }
        while digits.count > length, digits.last == UInt8(ascii: "0") { digits.removeLast() }
        return digits.reversed()
    }

    /// Divides by `divisor`, and returns the remainder.
    private mutating func divide(by divisor: UInt64) -> UInt64 {
        var remainder: UInt64 = 0
        for index in words.indices.reversed() {
            (words[index], remainder) = divisor.dividingFullWidth((remainder, words[index]))
        }
        trim()
        return remainder
    }

    private mutating func trim() {
        while words.last == 0 { words.removeLast() }
    }

    /// 10^`power`, or the largest power of ten that fits in a word if `power` exceeds `wordDigits`.
    private static func powerOfTen(upTo power: Int) -> UInt64 {
        (0..<min(power, wordDigits)).reduce(1) { product, _ in product * 10 }
    }
}
