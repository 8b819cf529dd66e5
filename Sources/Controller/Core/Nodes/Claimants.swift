/// The names of the nodes that have recently made an unverified claim in a heartbeat, for example the claim that a
/// recovery has dropped the heartbeat's recipient from the cluster.
struct Claimants {
    private static let maximumCount = 8
    /// How long a name is kept, in milliseconds. It spans a few missed heartbeats.
    private static let lifetimeMilliseconds = 5_000

    private var lastClaimAt: [String: Int] = [:]

    mutating func record(_ name: String, now: Int) {
        lastClaimAt = lastClaimAt.filter { now < $0.value + Self.lifetimeMilliseconds }
        let name = String(name.prefix(63))
        if lastClaimAt[name] != nil || lastClaimAt.count < Self.maximumCount { lastClaimAt[name] = now }
    }

    func names(now: Int) -> [String] { lastClaimAt.filter { now < $0.value + Self.lifetimeMilliseconds }.keys.sorted() }
}
