/// Formats quantities for messages.
enum Wording {
    static func partitions(_ count: Int) -> String { "\(count) \(count == 1 ? "partition" : "partitions")" }

    static func seconds(_ milliseconds: Int) -> String {
        let tenths = (milliseconds + 50) / 100
        return "\(tenths / 10).\(tenths % 10) s"
    }
}
