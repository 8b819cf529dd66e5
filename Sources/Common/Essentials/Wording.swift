/// Formats quantities for messages and reports.
package enum Wording {
    /// What to say about a file in another encoding. Windows PowerShell writes UTF-16.
    package static let notUTF8 =
        "is not UTF-8 text; convert it, for example from UTF-16 with `iconv -f UTF-16 -t UTF-8 FILE > NEW_FILE`"

    /// `a`, `a and b`, or `a, b and c`.
    package static func list(_ names: [String]) -> String {
        guard let last = names.last, names.count > 1 else { return names.first ?? "" }
        return names.dropLast().joined(separator: ", ") + " and " + last
    }

    /// Formats the numbers as ranges, such as `0-3, 7`.
    package static func ranges(_ numbers: [Int], separator: String = ", ") -> String {
        var ranges: [ClosedRange<Int>] = []
        for number in Set(numbers).sorted() {
            if let last = ranges.last, last.upperBound == number - 1 {
                ranges[ranges.count - 1] = last.lowerBound...number
            } else {
                ranges.append(number...number)
            }
        }
        return ranges.map { $0.count == 1 ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)" }
            .joined(separator: separator)
    }

    /// Parses the result of `ranges`; `nil` for other text.
    package static func parseRanges(in text: Substring) -> [ClosedRange<Int>]? {
        var ranges: [ClosedRange<Int>] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let bounds: [Int?] = part.split(separator: "-", omittingEmptySubsequences: false).map {
                Int($0.trimmingPrefix(" "))
            }
            guard bounds.count <= 2, let first = bounds[0], let last = bounds[bounds.count - 1], first <= last else {
                return nil
            }
            ranges.append(first...last)
        }
        return ranges
    }

    /// Formats an integer with commas between groups of three digits.
    package static func groupedDigits(_ value: some BinaryInteger) -> String {
        var remaining = String(value.magnitude)[...]
        var groups: [Substring] = []
        while remaining.count > 3 {
            groups.append(remaining.suffix(3))
            remaining = remaining.dropLast(3)
        }
        return (value < 0 ? "-" : "") + ([remaining] + groups.reversed()).joined(separator: ",")
    }

    /// Formats a size with at least three significant digits and no trailing zeros: `18 B`, `1.5 KiB`, `1000 MiB`.
    package static func bytes(_ count: Double) -> String {
        var (value, unit) = (count, "B")
        for larger in ["KiB", "MiB", "GiB", "TiB", "PiB"] where abs(value) >= 1023.5 {
            (value, unit) = (value / 1024, larger)
        }
        let scale: Double = abs(value) >= 100 ? 1 : abs(value) >= 10 ? 10 : 100
        let rounded: Double = (value * scale).rounded() / scale
        return "\(Int(exactly: rounded)?.description ?? rounded.description) \(unit)"
    }

    package static func bytes(_ count: some BinaryInteger) -> String { bytes(Double(count)) }

    /// Formats a duration, such as `0.4 s`, `65 s`, `12 min`, `5 h` or `3 days`.
    package static func duration(_ milliseconds: Int) -> String {
        func rounded(to unit: Int) -> Int { (max(0, milliseconds) / (unit / 2) + 1) / 2 }
        return switch milliseconds {
        case ..<9_950: "\(rounded(to: 100) / 10).\(rounded(to: 100) % 10) s"
        case ..<119_500: "\(rounded(to: 1_000)) s"
        case ..<7_170_000: "\(rounded(to: 60_000)) min"
        case ..<172_800_000: "\(rounded(to: 3_600_000)) h"
        default: "\(rounded(to: 86_400_000)) days"
        }
    }
}
