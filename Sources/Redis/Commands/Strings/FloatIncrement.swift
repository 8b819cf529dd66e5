/// The arithmetic of INCRBYFLOAT and HINCRBYFLOAT. On every CPU, the results are those of Redis on x86-64.
enum FloatIncrement {
    /// - Parameters:
    ///   - current: `nil` counts as zero.
    ///   - invalidCurrent: thrown if `current` is not a number.
    /// - Returns: the sum with at most 17 decimals and no exponent.
    static func add(
        _ increment: Bytes, to current: Bytes?, invalidCurrent: CommandError = .notAFloat
    ) throws -> Bytes {
        guard let right = ExtendedFloat(parsing: increment) else { throw CommandError.notAFloat }
        guard let left = current.map(ExtendedFloat.init(parsing:)) ?? .zero else { throw invalidCurrent }
        guard left.isFinite, right.isFinite, case let sum = left + right, sum.isFinite else {
            throw CommandError("increment would produce NaN or Infinity")
        }
        return sum.decimalText
    }

    /// The check that HINCRBYFLOAT makes before it reads the key.
    static func checkFinite(_ increment: Bytes) throws {
        guard let number = ExtendedFloat(parsing: increment) else { throw CommandError.notAFloat }
        guard number.isFinite else { throw CommandError("value is NaN or Infinity") }
    }
}
