/// The partitions for which a feed cannot reach a leader.
struct UnfollowedPartitions {
    /// Longer than a failover, which should not interrupt a stream.
    static let timeoutMilliseconds: UInt64 = 3_000

    private var since: [Int: UInt64] = [:]

    mutating func failed(_ partitions: [Int], now: UInt64) {
        for partition in partitions where since[partition] == nil { since[partition] = now }
    }

    mutating func followed(_ partitions: [Int]) {
        for partition in partitions { since[partition] = nil }
    }

    func overdue(now: UInt64) -> [Int] { since.filter { now >= $0.value + Self.timeoutMilliseconds }.map(\.key) }
}
