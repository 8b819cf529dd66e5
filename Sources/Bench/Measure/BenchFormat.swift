/// Formats numbers for display.
package enum BenchFormat {
    /// Rounds to three significant digits and separates thousands: 1234567 is "1,230,000".
    package static func number(_ value: Double) -> String {
        guard value.isFinite else { return "n/a" }
        let size = abs(value)
        if size >= 100 {
            var step = 1.0
            while size / step >= 1000 { step *= 10 }
            return groupedDigits(Int64((value / step).rounded() * step))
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

    /// Formats an integer with commas between groups of three digits.
    package static func groupedDigits(_ value: Int64) -> String {
        var remaining = String(value.magnitude)[...]
        var groups: [Substring] = []
        while remaining.count > 3 {
            groups.append(remaining.suffix(3))
            remaining = remaining.dropLast(3)
        }
        return (value < 0 ? "-" : "") + ([remaining] + groups.reversed()).joined(separator: ",")
    }

    /// Formats a duration in the largest unit that fits.
    package static func duration(nanoseconds: Double) -> String {
        for (unit, size) in [("s", 1e9), ("ms", 1e6), ("µs", 1e3)] where nanoseconds >= size {
            return number(nanoseconds / size) + " " + unit
        }
        return number(nanoseconds) + " ns"
    }

    package static func bytes(_ bytes: Double) -> String {
        for (unit, size) in [("GiB", 1024.0 * 1024 * 1024), ("MiB", 1024.0 * 1024), ("KiB", 1024.0)]
        where abs(bytes) >= size {
            return number(bytes / size) + " " + unit
        }
        return number(bytes) + " B"
    }

    /// Formats as `median [lowest..highest]`.
    package static func spread(_ spread: BenchSpread, _ format: (Double) -> String) -> String {
        "\(format(spread.median)) [\(format(spread.lowest))..\(format(spread.highest))]"
    }

    package static func ratio(_ value: Double) -> String { decimals(value, 2) }

    /// Formats a table as lines, with the first column left-aligned and the other columns right-aligned. All rows must
    /// have the same number of cells.
    package static func alignedTable(_ rows: [[String]]) -> [String] {
        let widths = (rows.first ?? []).indices.map { column in rows.map { $0[column].count }.max() ?? 0 }
        return rows.map { row in
            row.enumerated().map { column, text in
                let space = String(repeating: " ", count: widths[column] - text.count)
                return column == 0 ? text + space : space + text
            }.joined(separator: "  ")
        }
    }
}
