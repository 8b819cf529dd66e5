import KVProtocols

extension Wording {
    package static func partitions(_ count: Int) -> String { "\(count) \(count == 1 ? "partition" : "partitions")" }

    /// A label that identifies the partitions of a restore in the audit trail. A node accepts at most 32 characters, so
    /// a longer list is truncated and ends in a checksum.
    package static func label(ofPartitions numbers: [Int]) -> String {
        let text: String = ranges(numbers, separator: ",")
        return text.count <= 32 ? text : "\(text.prefix(23))~\(String(CRC32C.checksum(Array(text.utf8)), radix: 16))"
    }
}
