/// Formats quantities for messages.
enum Wording {
    static func partitions(_ count: Int) -> String { "\(count) \(count == 1 ? "partition" : "partitions")" }

    static func bytes(_ count: UInt64) -> String {
        let (unit, shift) = count >= 1 << 30 ? ("GiB", 30) : count >= 1 << 20 ? ("MiB", 20) : ("KiB", 10)
        let tenths = UInt64((Double(count) / Double(1 << shift) * 10).rounded())
        return "\(tenths / 10).\(tenths % 10) \(unit)"
    }

    static func seconds(_ milliseconds: Int) -> String {
        let tenths = (milliseconds + 50) / 100
        return "\(tenths / 10).\(tenths % 10) s"
    }
}
