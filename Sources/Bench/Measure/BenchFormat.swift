import KVEssentials

/// Formats measurements for display.
package enum BenchFormat {
    /// Rounds to three significant digits and separates thousands: 1234567 is "1,230,000".
    package static func number(_ value: Double) -> String {
        guard value.isFinite else { return "n/a" }
        let size = abs(value)
        if size >= 100 {
            var step = 1.0
            while size / step >= 1000 { step *= 10 }
            return Wording.groupedDigits(Int64((value / step).rounded() * step))
        }
        return decimals(value, size >= 10 ? 1 : 2)
    }

    /// Formats with exactly this number of decimals.
    package static func decimals(_ value: Double, _ digits: Int) -> String {
        guard value.isFinite, abs(value) < 1e15 else { return "n/a" }
        var scale = 1.0
        for _ in 0..<digits { scale *= 10 }
        let scaled = Int64((abs(value) * scale).rounded())
        var text = String(scaled)
        if digits > 0 {
            text = String(repeating: "0", count: max(0, digits + 1 - text.count)) + text
            text.insert(".", at: text.index(text.endIndex, offsetBy: -digits))
        }
        return value < 0 && scaled != 0 ? "-" + text : text
    }

    /// Formats a duration in the largest unit that fits.
    package static func duration(nanoseconds: Double) -> String {
        for (unit, size) in [("s", 1e9), ("ms", 1e6), ("µs", 1e3)] where nanoseconds >= size {
            return number(nanoseconds / size) + " " + unit
        }
        return number(nanoseconds) + " ns"
    }

    /// Formats as `median [lowest..highest]`.
    package static func spread(_ spread: BenchSpread, _ format: (Double) -> String) -> String {
        "\(format(spread.median)) [\(format(spread.lowest))..\(format(spread.highest))]"
    }

    package static func ratio(_ value: Double) -> String { decimals(value, 2) }
}
