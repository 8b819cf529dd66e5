import KVRedisExecutor

/// Tracks which listener Sentinel replies advertise as the master, and the changes that subscribers must be notified
/// of.
///
/// Some clients query only once and then rely on `+switch-master`. All listeners must therefore agree on the master, or
/// no other listener would see the master's failure as a change. Clients drop their connections on each announcement,
/// so a failed poll alone does not cause an announcement.
struct AdvertisedMaster {
    struct Switch: Equatable {
        let old: String
        let new: String
    }

    /// How many milliseconds a new leader gets to receive polls from all listeners.
    private static let settlingMilliseconds: UInt64 = 1_000

    private let own: String
    private var agreedAddress: String?
    /// Whether the last poll has confirmed `agreedAddress`.
    private var isConfirmed: Bool = false
    /// Whether this listener advertised its own address while the master was unknown.
    private var hasAdvertisedItself: Bool = false
    /// The time since which the leader has reported no listener on its own node.
    private var noLeaderListenerSince: UInt64?

    init(own: String) { self.own = own }

    /// The master's address for a client. Any listener can serve, so during an election this listener returns its own
    /// address rather than a possibly dead one.
    mutating func name() -> String {
        if isConfirmed, let agreedAddress { return agreedAddress }
        hasAdvertisedItself = true
        return own
    }

    /// Updates the master from a poll, and returns the switch to announce, if any.
    /// - Parameter listeners: the result of the poll; empty if it failed.
    mutating func update(_ listeners: [ListenerAddress], now: UInt64) -> Switch? {
        guard let new = choose(from: listeners, now: now) else {
            isConfirmed = listeners.contains { $0.address == agreedAddress }
            return nil
        }
        let named: [String?] = [agreedAddress, hasAdvertisedItself ? own : nil]
        (agreedAddress, isConfirmed, hasAdvertisedItself) = (new, true, false)
        return named.compactMap { $0 }.first { $0 != new }.map { Switch(old: $0, new: new) }
    }

    /// Chooses the master. The listener at the leader is preferred, because it saves a round trip. If there is none,
    /// all listeners choose the lowest address.
    private mutating func choose(from listeners: [ListenerAddress], now: UInt64) -> String? {
        let atLeader: String? = listeners.filter(\.isAtLeader).map(\.address).min()
        noLeaderListenerSince = listeners.isEmpty || atLeader != nil ? nil : noLeaderListenerSince ?? now
        guard let noLeaderListenerSince, now >= noLeaderListenerSince + Self.settlingMilliseconds else {
            return atLeader
        }
        return listeners.map(\.address).min()
    }
}
