/// Tracks the partitions whose changes a `WatchFeed` is not receiving because it cannot reach a leader, and since when.
struct UnfollowedPartitions {
    /// How long a partition may be without a reachable leader before `overdue` reports it. This is longer than a
    /// failover, which should not interrupt a watch.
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
