import KVProtocols

/// A set of partitions, with one bit for each. A listing tests every partition several times, which a `Set` makes
/// expensive.
struct PartitionSet {
    private var words: [UInt64]

    init(_ partitions: [PartitionID]) {
        words = Array(repeating: 0, count: partitions.max().map { Int($0.rawValue) / 64 + 1 } ?? 0)
        for partition in partitions { words[Int(partition.rawValue) / 64] |= 1 << (partition.rawValue % 64) }
    }

    func contains(_ partition: PartitionID) -> Bool {
        let index: Int = Int(partition.rawValue) / 64
        return index < words.count && words[index] & 1 << (partition.rawValue % 64) != 0
    }
}
