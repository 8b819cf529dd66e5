import KVProtocols

/// Formats quantities for messages.
package enum Wording {
    static func partitions(_ count: Int) -> String { "\(count) \(count == 1 ? "partition" : "partitions")" }

    /// `a`, `a and b`, or `a, b and c`.
    static func list(_ names: [String]) -> String {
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

    /// A label that identifies the partitions of a restore in the audit trail. A node accepts at most 32 characters, so
    /// a longer list is truncated and ends in a checksum.
    package static func label(ofPartitions numbers: [Int]) -> String {
        let text: String = ranges(numbers, separator: ",")
        return text.count <= 32 ? text : "\(text.prefix(23))~\(String(CRC32C.checksum(Array(text.utf8)), radix: 16))"
    }

    /// Quotes the text, if necessary, as one word of a POSIX shell.
    package static func shellQuoted(_ text: String) -> String {
        let isPlain: Bool = text.unicodeScalars.allSatisfy {
            $0.isASCII && ($0.properties.isAlphabetic || "0123456789-_./:,@%+=".unicodeScalars.contains($0))
        }
        guard !isPlain || text.isEmpty else { return text }
        // Compare scalars, because a quote can combine with the next scalar into one character.
        return "'" + text.unicodeScalars.map { $0 == "'" ? "'\\''" : String($0) }.joined() + "'"
    }

    package static func bytes(_ count: UInt64) -> String {
        let (unit, shift) = count >= 1 << 30 ? ("GiB", 30) : count >= 1 << 20 ? ("MiB", 20) : ("KiB", 10)
        let tenths = UInt64((Double(count) / Double(1 << shift) * 10).rounded())
        return "\(tenths / 10).\(tenths % 10) \(unit)"
    }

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
