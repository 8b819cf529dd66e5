import KVProtocols

/// Keeps a restarted node from voting until its peers have had a chance to reveal that its data directory was rolled
/// back. Each peer sends the journal position that it remembers for this node. The peer confirms the start if that
/// position is part of this node's history, or if it remembers no position: see `RollbackGuard`. Times are in
/// milliseconds.
struct StartGate {
    /// How long to wait for the remaining peers. Running peers connect within a few round trips.
    static let peerTimeout: UInt64 = 250
    /// Like `peerTimeout`, for votes in the system partition. No client request depends on that partition, so it can
    /// also wait for peers that are still starting.
    static let systemPartitionTimeout: UInt64 = 3_000

    private let startedAt: UInt64
    /// Whether the rollback check is skipped. It is skipped if the node starts without a map, because it has then cast
    /// no votes.
    private let isExempt: Bool
    private let sameMachinePeers: Set<NodeID>
    private var unconfirmedPeers: Set<NodeID>
    private var confirmedPeers: Set<NodeID> = []
    private var firstConfirmedAt: UInt64?
    private(set) var isConfirmedByController = false

    /// - Parameters:
    ///   - peers: the peers in the stored map; `nil` to skip the rollback check.
    ///   - sameMachinePeers: the peers on the same machine. Their confirmations do not start the timeout for the
    ///     remaining peers, because a peer on the same machine responds even without a network, and is restored along
    ///     with this node.
    init(peers: [NodeID]?, sameMachinePeers: Set<NodeID> = [], now: UInt64) {
        startedAt = now
        isExempt = peers == nil
        unconfirmedPeers = Set(peers ?? [])
        self.sameMachinePeers = unconfirmedPeers.isSubset(of: sameMachinePeers) ? [] : sameMachinePeers
    }

    mutating func recordConfirmation(from peer: NodeID, now: UInt64) {
        confirmedPeers.insert(peer)
        unconfirmedPeers.remove(peer)
        if !sameMachinePeers.contains(peer) { firstConfirmedAt = firstConfirmedAt ?? now }
    }

    /// Records that the controller has checked and accepted the node's journal position.
    mutating func recordControllerConfirmation() { isConfirmedByController = true }

    func isConfirmed(by peer: NodeID) -> Bool { confirmedPeers.contains(peer) }

    /// Whether the node may start elections. `allowsVotes` is not enough, because the node can win an election without
    /// any peer if a quorum is a single replica.
    func allowsElections(now: UInt64) -> Bool {
        isConfirmedByController || unconfirmedPeers.isEmpty || now >= startedAt + Self.peerTimeout
    }

    /// Whether the node may vote in the system partition. This condition applies in addition to `allowsVotes`.
    /// - Parameter replicas: the replicas of the system partition.
    func allowsSystemVotes(among replicas: @autoclosure () -> [NodeID], now: UInt64) -> Bool {
        isConfirmedByController || unconfirmedPeers.isDisjoint(with: replicas())
            || now >= (firstConfirmedAt ?? now) + Self.systemPartitionTimeout
    }

    /// Whether the node may exchange votes with the peer. The timeout for the remaining peers starts at the first
    /// confirmation from a peer, so that it cannot run out while the node has no network.
    func allowsVotes(with peer: NodeID, now: UInt64) -> Bool {
        if isExempt { return true }
        guard confirmedPeers.contains(peer) else { return false }
        return isConfirmedByController || unconfirmedPeers.isEmpty
            || now >= (firstConfirmedAt ?? now) + Self.peerTimeout
    }
}
