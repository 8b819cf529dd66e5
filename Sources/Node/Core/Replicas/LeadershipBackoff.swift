import KVProtocols

/// Delays transferring leadership back to peers that disconnect repeatedly, because each failover can fail client
/// writes.
///
/// The current leader keeps the history of disconnections, so the delay also applies to a peer that is in a crash loop.
/// Elections are not delayed.
struct LeadershipBackoff {
    private struct Peer {
        /// How long the peer must stay connected before it regains leadership, in milliseconds.
        var delay: UInt64 = 0
        var connectedAt: UInt64?
    }

    /// The delay after the second failure. It doubles with each further failure.
    private static let initialDelayMilliseconds: UInt64 = 10_000
    private static let maximumDelayMilliseconds: UInt64 = 60_000
    /// Failures are forgotten once the peer has stayed connected for this long beyond its delay.
    private static let stableMilliseconds: UInt64 = 60_000
    /// If this much time passes between two turns of the event loop, this node is considered to have been paused. A
    /// pause may make peers close their links.
    private static let pauseMilliseconds: UInt64 = 500
    /// For how long after a pause this node ignores disconnections. It needs this time to notice the closed links.
    private static let graceMilliseconds: UInt64 = 2_000

    private var peers: [NodeID: Peer] = [:]
    private var lastTurnAt: UInt64?
    private var graceEndsAt: UInt64 = 0

    /// Detects that this node was paused. Links that close because of the pause do not count against the peers.
    mutating func beginTurn(now: UInt64) {
        if let lastTurnAt, now >= lastTurnAt + Self.pauseMilliseconds { graceEndsAt = now + Self.graceMilliseconds }
        lastTurnAt = now
    }

    /// Records a disconnection.
    /// - Parameter isClean: whether the peer announced its shutdown.
    mutating func recordDisconnection(_ node: NodeID, isClean: Bool, now: UInt64) {
        peers = peers.filter { _, peer in now < (peer.connectedAt ?? now) + peer.delay + Self.stableMilliseconds }
        guard isClean || now >= graceEndsAt else { return }
        let delay = peers[node].map {
            min(max(2 * $0.delay, Self.initialDelayMilliseconds), Self.maximumDelayMilliseconds)
        }
        peers[node] = isClean ? nil : Peer(delay: delay ?? 0)
    }

    /// Records a connection, and returns the peer's delay in milliseconds.
    mutating func recordConnection(_ node: NodeID, now: UInt64) -> UInt64 {
        peers[node]?.connectedAt = now
        return peers[node]?.delay ?? 0
    }

    func allowsTransfer(to node: NodeID, now: UInt64) -> Bool {
        peers[node].map { now >= ($0.connectedAt ?? now) + $0.delay } ?? true
    }

    mutating func reset() { peers.removeAll() }
}
