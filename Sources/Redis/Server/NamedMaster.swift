import KVRedisExecutor

/// The listener that Sentinel replies name as the master, and the changes that subscribers must be notified of.
///
/// Some clients query only once and then rely on `+switch-master`. So all listeners have to agree on the master, or
/// none of the other listeners would see its failure as a change. But clients drop their connections on each
/// announcement, so a failed poll alone causes none.
struct NamedMaster {
    struct Switch: Equatable {
        let old: String
        let new: String
    }

    /// How many milliseconds a new leader gets to receive polls from all listeners.
    private static let settlingMilliseconds: UInt64 = 1_000

    private let own: String
    private var agreed: String?
    /// Whether the last poll has confirmed `agreed`.
    private var isConfirmed: Bool = false
    /// Whether a client was sent here while the master was unknown.
    private var hasNamedItself: Bool = false
    /// Since when the leader has reported no listener on its own node.
    private var leaderlessSince: UInt64?

    init(own: String) { self.own = own }

    /// The address for a client. Any listener can serve, so during an election this one is better than a dead one.
    mutating func name() -> String {
        if isConfirmed, let agreed { return agreed }
        hasNamedItself = true
        return own
    }

    /// - Parameter listeners: the result of a poll; empty if it failed.
    mutating func update(_ listeners: [ListenerAddress], now: UInt64) -> Switch? {
        guard let new = choose(from: listeners, now: now) else {
            isConfirmed = listeners.contains { $0.address == agreed }
            return nil
        }
        let named: [String?] = [agreed, hasNamedItself ? own : nil]
        (agreed, isConfirmed, hasNamedItself) = (new, true, false)
        return named.compactMap { $0 }.first { $0 != new }.map { Switch(old: $0, new: new) }
    }

    /// The leader's listener saves a round trip. If there is none, the lowest address is the same choice everywhere.
    private mutating func choose(from listeners: [ListenerAddress], now: UInt64) -> String? {
        let atLeader: String? = listeners.filter(\.isAtLeader).map(\.address).min()
        leaderlessSince = listeners.isEmpty || atLeader != nil ? nil : leaderlessSince ?? now
        guard let leaderlessSince, now >= leaderlessSince + Self.settlingMilliseconds else { return atLeader }
        return listeners.map(\.address).min()
    }
}
