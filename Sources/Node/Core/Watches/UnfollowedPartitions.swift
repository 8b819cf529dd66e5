/// Tracks the partitions whose changes a `WatchFeed` is not receiving because it cannot reach a leader, and since when.
struct UnfollowedPartitions {
    /// How long a partition may be without a reachable leader before `timedOut` reports it. This is longer than a
    /// failover, which should not interrupt a watch.
    static let timeoutMilliseconds: UInt64 = 3_000

    private var unfollowedSince: [Int: UInt64] = [:]

    mutating func markUnfollowed(_ partitions: [Int], now: UInt64) {
        for partition in partitions where unfollowedSince[partition] == nil { unfollowedSince[partition] = now }
    }

    mutating func markFollowed(_ partitions: [Int]) {
        for partition in partitions { unfollowedSince[partition] = nil }
    }

    func timedOut(now: UInt64) -> [Int] {
        unfollowedSince.filter { now >= $0.value + Self.timeoutMilliseconds }.map(\.key)
    }
}
