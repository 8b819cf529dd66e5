/// The improved estimator of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017). Redis
/// uses it too, so both report the same count.
enum CardinalityEstimate {
    /// 1 / (2 ln 2).
    private static let alpha: Double = 0.721_347_520_444_481_7

    /// Estimates the cardinality.
    /// - Parameter histogram: the number of registers with each value, from 0 to the largest value that a hash can
    ///   produce.
    static func count(histogram: ArraySlice<Int>, registerCount: Int) -> Int64 {
        let size: Double = Double(registerCount)
        let saturated: Double = size * tau(1 - Double(histogram.last ?? 0) / size)
        let middle: Double = histogram.dropFirst().dropLast().reversed().reduce(saturated) { ($0 + Double($1)) / 2 }
        let sum: Double = middle + size * sigma(Double(histogram.first ?? 0) / size)
        // Crafted registers can make the estimate infinite.
        return Int64(exactly: (alpha * size * size / sum).rounded()) ?? .max
    }

    /// Corrects for the fraction of registers that are zero.
    private static func sigma(_ fraction: Double) -> Double {
        guard fraction < 1 else { return .infinity }
        var (power, weight): (Double, Double) = (fraction, 0.5)
        return series(from: fraction) {
            (power, weight) = (power * power, weight * 2)
            return power * weight
        }
    }

    /// Corrects for the saturated registers, given the fraction of registers that are not saturated.
    private static func tau(_ fraction: Double) -> Double {
        guard fraction > 0, fraction < 1 else { return 0 }
        var (root, weight): (Double, Double) = (fraction, 1)
        let sum: Double = series(from: 1 - fraction) {
            (root, weight) = (root.squareRoot(), weight / 2)
            return -(1 - root) * (1 - root) * weight
        }
        return sum / 3
    }

    /// Adds terms until they are too small to change the sum.
    private static func series(from start: Double, nextTerm: () -> Double) -> Double {
        var sum: Double = start
        while case let next = sum + nextTerm(), next != sum { sum = next }
        return sum
    }
}
