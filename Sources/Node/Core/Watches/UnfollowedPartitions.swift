import KVProtocols

/// The partitions for which a watch cannot reach a leader. Its stream still carries heartbeats, so the client cannot
/// notice that it is missing changes.
struct UnfollowedPartitions {
    /// Longer than a failover, which should not interrupt a stream.
    static let timeoutMilliseconds: UInt64 = 3_000

    private var since: [Int: UInt64] = [:]

    mutating func failed(_ partitions: [Int], now: UInt64) {
        for partition in partitions where since[partition] == nil { since[partition] = now }
    }

    mutating func followed(_ partitions: [Int], except unable: [PartitionID]) {
        guard !since.isEmpty else { return }
        for partition in Set(partitions).subtracting(unable.map { Int($0.rawValue) }) { since[partition] = nil }
    }

    func overdue(now: UInt64) -> [Int] { since.filter { now >= $0.value + Self.timeoutMilliseconds }.map(\.key) }
}
