/// Formats quantities for messages.
package enum Wording {
    static func partitions(_ count: Int) -> String { "\(count) \(count == 1 ? "partition" : "partitions")" }

    package static func bytes(_ count: UInt64) -> String {
        let (unit, shift) = count >= 1 << 30 ? ("GiB", 30) : count >= 1 << 20 ? ("MiB", 20) : ("KiB", 10)
        let tenths = UInt64((Double(count) / Double(1 << shift) * 10).rounded())
        return "\(tenths / 10).\(tenths % 10) \(unit)"
    }

    /// Such as `0.4 s`, `65 s`, `12 min`, `5 h` or `3 days`.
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
