import KVRedisExecutor

/// Tracks which listener (a node's Redis port) the replies to SENTINEL advertise as the master, and the changes that
/// subscribers must be notified of. Each listener polls the database's leader, which responds with the list of all
/// listeners.
///
/// Some clients query the master only once and then rely on `+switch-master`. All listeners must therefore agree on the
/// master. Otherwise, when a client's master failed, the remaining listeners would see no change to announce. Clients
/// drop their connections on each announcement, so a failed poll alone does not cause an announcement.
struct AdvertisedMaster {
    struct Switch: Equatable {
        let old: String
        let new: String
    }

    /// How many milliseconds to wait before choosing a master that is not on the leader's node. This gives a new leader
    /// time to receive polls from all listeners.
    private static let fallbackDelayMilliseconds: UInt64 = 1_000

    private let ownAddress: String
    private var agreedAddress: String?
    /// Whether the last poll has confirmed `agreedAddress`.
    private var isConfirmed: Bool = false
    /// Whether this listener advertised its own address while the master was unknown.
    private var hasAdvertisedItself: Bool = false
    /// The time since which the leader has reported no listener on its own node.
    private var noLeaderListenerSince: UInt64?

    init(ownAddress: String) { self.ownAddress = ownAddress }

    /// Returns the master's address for a reply to a client. Any listener can serve requests, so during an election
    /// this listener returns its own address rather than the address of a listener that may be down.
    mutating func addressToAdvertise() -> String {
        if isConfirmed, let agreedAddress { return agreedAddress }
        hasAdvertisedItself = true
        return ownAddress
    }

    /// Updates the master from a poll, and returns the switch to announce, if any.
    /// - Parameter listeners: the result of the poll; empty if it failed.
    mutating func update(_ listeners: [ListenerAddress], now: UInt64) -> Switch? {
        guard let new = choose(from: listeners, now: now) else {
            isConfirmed = listeners.contains { $0.address == agreedAddress }
            return nil
        }
        let advertisedAddresses: [String?] = [agreedAddress, hasAdvertisedItself ? ownAddress : nil]
        (agreedAddress, isConfirmed, hasAdvertisedItself) = (new, true, false)
        return advertisedAddresses.compactMap { $0 }.first { $0 != new }.map { Switch(old: $0, new: new) }
    }

    /// Chooses the master. The listener on the leader's node is preferred, because it saves a round trip. If there is
    /// no such listener, all listeners choose the lowest address.
    private mutating func choose(from listeners: [ListenerAddress], now: UInt64) -> String? {
        let leaderNodeAddress: String? = listeners.filter(\.isOnLeaderNode).map(\.address).min()
        noLeaderListenerSince = listeners.isEmpty || leaderNodeAddress != nil ? nil : noLeaderListenerSince ?? now
        guard let noLeaderListenerSince, now >= noLeaderListenerSince + Self.fallbackDelayMilliseconds else {
            return leaderNodeAddress
        }
        return listeners.map(\.address).min()
    }
}
