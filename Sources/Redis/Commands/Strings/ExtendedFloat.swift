/// A software implementation of x86's 80-bit `long double`. It is needed because arm64 has no `Float80`, and a
/// counter's value must not depend on which node is the leader. Unlike on x86, subnormal numbers keep full precision,
/// but the difference is not visible in 17 decimals.
struct ExtendedFloat {
    private static let maximumTextLength = 5_119
    private static let maximumExponent = 16_384 - 64
    /// The exponent at the underflow boundary: the smallest number with this exponent rounds to zero.
    private static let minimumExponent = -16_445 - 64
    private static let decimals = 17

    static let zero = ExtendedFloat(significand: 0, exponent: 2 * minimumExponent)
    private static let infinity = ExtendedFloat(significand: 1 << 63, exponent: maximumExponent + 1)

    private var isNegative = false
    /// The magnitude is `significand` × 2^`exponent`. The top bit of `significand` is set, unless the number is zero.
    private var significand: UInt64
    private var exponent: Int

    var isFinite: Bool { exponent <= Self.maximumExponent }

    /// Adds two numbers, which must both be finite.
    static func + (left: ExtendedFloat, right: ExtendedFloat) -> ExtendedFloat {
        let isLeftLarger = (left.exponent, left.significand) >= (right.exponent, right.significand)
        let (large, small) = isLeftLarger ? (left, right) : (right, left)
        // If the exponents differ by more than 66, `small` is less than a quarter of a unit in the last place of
        // `large`.
        guard large.exponent - small.exponent <= 66 else { return large }
        var sum = BigNatural(large.significand)
        sum.shiftLeft(large.exponent - small.exponent)
        if large.isNegative == small.isNegative {
            sum.multiply(by: 1, adding: small.significand)
        } else {
            sum.subtract(small.significand)
        }
        return ExtendedFloat(rounding: sum, exponent: small.exponent, isNegative: large.isNegative)
    }

    /// The number formatted like `%.17Lf`, without trailing zeros or a negative zero. The number must be finite.
    var decimalText: Bytes {
        var scaled = BigNatural(significand)
        scaled.multiply(byPowerOfTen: Self.decimals)
        if exponent >= 0 { scaled.shiftLeft(exponent) } else { scaled.shiftRightRounding(-exponent) }
        var text = scaled.decimalDigits(atLeast: Self.decimals + 1)
        text.insert(UInt8(ascii: "."), at: text.count - Self.decimals)
        while text.last == UInt8(ascii: "0") { text.removeLast() }
        if text.last == UInt8(ascii: ".") { text.removeLast() }
        if isNegative, !scaled.isZero { text.insert(UInt8(ascii: "-"), at: 0) }
        return text
    }
}

extension ExtendedFloat {
    /// Accepts the decimal, hexadecimal and infinite forms of C's `strtold`. Rejects spaces, NaN, overflow and
    /// underflow.
    init?(parsing text: Bytes) {
        guard text.count <= Self.maximumTextLength else { return nil }
        var remaining = text[...]
        let isNegative = Self.takeSign(&remaining)
        if ["inf", "infinity"].contains(Array(remaining.prefix(9)).keyword) {
            self = .infinity
            return
        }
        let isHexadecimal = Array(remaining.prefix(2)).keyword == "0x"
        if isHexadecimal { remaining.removeFirst(2) }
        guard var (digits, fractionLength) = Self.takeDigits(&remaining, radix: isHexadecimal ? 16 : 10),
            let power = Self.parseExponent(remaining, marker: UInt8(ascii: isHexadecimal ? "p" : "e"))
        else { return nil }
        if digits.isZero {
            self = .zero
            return
        }
        if isHexadecimal {
            self.init(rounding: digits, exponent: power - 4 * fractionLength, isNegative: isNegative)
        } else {
            fractionLength -= power
            // The number is now `digits` / 10^`fractionLength`. Beyond this limit it is out of range for any digits.
            // Rejecting it early bounds the work.
            guard abs(fractionLength) < 2 * Self.maximumTextLength else { return nil }
            let shift = fractionLength > 0 ? 4 * fractionLength + 66 : 0
            digits.shiftLeft(shift)
            if fractionLength > 0 {
                digits.divideMarkingRemainder(byPowerOfTen: fractionLength)
            } else {
                digits.multiply(byPowerOfTen: -fractionLength)
            }
            self.init(rounding: digits, exponent: -shift, isNegative: isNegative)
        }
        guard isFinite, (exponent, significand) > (Self.minimumExponent, 1 << 63) else { return nil }
    }

    /// The nearest number to `magnitude` × 2^`exponent`; ties go to even.
    private init(rounding magnitude: BigNatural, exponent: Int, isNegative: Bool) {
        self = .zero
        guard !magnitude.isZero else { return }
        var (magnitude, exponent) = (magnitude, exponent)
        // A second pass is needed if rounding up carries into a new bit.
        while case let excess = magnitude.bitWidth - 64, excess != 0 {
            if excess > 0 { magnitude.shiftRightRounding(excess) } else { magnitude.shiftLeft(-excess) }
            exponent += excess
        }
        self.init(isNegative: isNegative, significand: magnitude.lowWord, exponent: exponent)
    }

    /// Consumes an optional sign, and returns whether it is a minus.
    private static func takeSign(_ remaining: inout ArraySlice<UInt8>) -> Bool {
        guard remaining.first == UInt8(ascii: "-") || remaining.first == UInt8(ascii: "+") else { return false }
        return remaining.removeFirst() == UInt8(ascii: "-")
    }

    /// Consumes the digits and the radix point. Returns the digits as one integer, and the number of digits after the
    /// point; `nil` if there are no digits.
    private static func takeDigits(_ remaining: inout ArraySlice<UInt8>, radix: Int) -> (BigNatural, Int)? {
        var (number, count) = (BigNatural(0), 0)
        var point: Int?
        while let byte = remaining.first {
            if byte == UInt8(ascii: "."), point == nil {
                point = count
            } else if let digit = Character(Unicode.Scalar(byte)).hexDigitValue, digit < radix {
                number.multiply(by: UInt64(radix), adding: UInt64(digit))
                count += 1
            } else {
                break
            }
            remaining.removeFirst()
        }
        return count == 0 ? nil : (number, count - (point ?? count))
    }

    /// Parses the optional exponent, which must end the text. A huge exponent saturates.
    private static func parseExponent(_ text: ArraySlice<UInt8>, marker: UInt8) -> Int? {
        var remaining = text
        guard let first = remaining.popFirst() else { return 0 }
        let isNegative = takeSign(&remaining)
        guard first | 0x20 == marker, !remaining.isEmpty, remaining.allSatisfy({ $0 &- 0x30 < 10 }) else { return nil }
        let magnitude = remaining.reduce(0) { min($0 * 10 + Int($1 - 0x30), 1_000_000) }
        return isNegative ? -magnitude : magnitude
    }
}
