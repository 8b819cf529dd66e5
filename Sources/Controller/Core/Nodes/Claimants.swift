/// The names of the nodes that have recently made an unverified claim, for example that a recovery has removed this
/// node from the cluster.
struct Claimants {
    private static let maximumCount = 8
    /// How long a name is kept, in milliseconds. It spans a few missed heartbeats.
    private static let lifetime = 5_000

    private var heardAt: [String: Int] = [:]

    mutating func note(_ name: String, now: Int) {
        heardAt = heardAt.filter { now < $0.value + Self.lifetime }
        let name = String(name.prefix(63))
        if heardAt[name] != nil || heardAt.count < Self.maximumCount { heardAt[name] = now }
    }

    func names(now: Int) -> [String] { heardAt.filter { now < $0.value + Self.lifetime }.keys.sorted() }
}
