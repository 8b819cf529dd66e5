import KVMeasure

/// Formats compact numbers and wrapped prose for the comparison's output.
enum CompareText {
    static let width = 80

    /// Formats a count, in at most five characters if it is below a billion: "1.23M", "45.6k", "789".
    static func compactCount(_ value: Double) -> String {
        // The thresholds are the values that round up to the next unit.
        if value >= 999_500 { return BenchFormat.number(value / 1e6) + "M" }
        return value >= 999.5 ? BenchFormat.number(value / 1e3) + "k" : BenchFormat.number(value)
    }

    /// Escapes the control characters, which a terminal would interpret.
    static func printable(_ text: String) -> String {
        text.unicodeScalars.map { scalar -> String in
            let isControl = scalar.value < 0x20 || (0x7F...0x9F).contains(scalar.value)
            return isControl ? "\\u{\(String(scalar.value, radix: 16))}" : String(scalar)
        }.joined()
    }

    /// Wraps the text at spaces. A word that is longer than a line is not split.
    static func wrapped(_ text: String) -> [String] {
        var lines: [String] = []
        for word in text.split(separator: " ") {
            if let last = lines.last, last.count + 1 + word.count <= width {
                lines[lines.count - 1] += " " + word
            } else {
                lines.append(String(word))
            }
        }
        return lines
    }
}
