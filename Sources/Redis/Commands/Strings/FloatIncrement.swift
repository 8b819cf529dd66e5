/// The arithmetic of INCRBYFLOAT and HINCRBYFLOAT. On every CPU, the results match Redis on x86-64.
enum FloatIncrement {
    /// Adds `increment` to `current`, both of which are text.
    /// - Parameters:
    ///   - current: `nil` is treated as zero.
    ///   - invalidCurrentError: thrown if `current` is not a number.
    /// - Returns: the sum with at most 17 decimals and no exponent.
    static func add(
        _ increment: Bytes, to current: Bytes?, invalidCurrentError: CommandError = .notAFloat
    ) throws -> Bytes {
        guard let right = ExtendedFloat(parsing: increment) else { throw CommandError.notAFloat }
        guard let left = current.map(ExtendedFloat.init(parsing:)) ?? .zero else { throw invalidCurrentError }
        guard left.isFinite, right.isFinite, case let sum = left + right, sum.isFinite else {
            throw CommandError("increment would produce NaN or Infinity")
        }
        return sum.decimalText
    }

    /// The cost of parsing a number and printing the sum. The cost is quadratic in the number of digits that the number
    /// would have if it were written without an exponent.
    static func work(for text: Bytes) -> Int {
        let maximumDigits = 10_000
        let reversedExponentText = text.suffix(maximumDigits).reversed().prefix {
            $0 | 0x20 != 0x65 && $0 | 0x20 != 0x70
        }
        let power =
            reversedExponentText.count == text.count
            ? 0
            : reversedExponentText.reversed().reduce(0) {
                $1 &- 0x30 < 10 ? min($0 * 10 + Int($1 - 0x30), maximumDigits) : $0
            }
        let digits = min(text.count + power, maximumDigits)
        return Work.edit + digits * Work.perValue + digits * digits / 16
    }

    /// Throws unless the increment is a finite number. HINCRBYFLOAT checks this before it reads the key.
    static func checkFinite(_ increment: Bytes) throws {
        guard let number = ExtendedFloat(parsing: increment) else { throw CommandError.notAFloat }
        guard number.isFinite else { throw CommandError("value is NaN or Infinity") }
    }
}
