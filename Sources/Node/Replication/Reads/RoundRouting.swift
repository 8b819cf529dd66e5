import KVProtocols

/// Sends a busy partition's confirmation rounds to only one follower. A round may carry a `VersionClaim`, which its
/// recipient checks against its store, so this saves the other followers a lookup per read.
///
/// The round is withheld from the other followers, which get it later only if the selected follower is slow or does not
/// confirm the claim. To the protocol, a withheld round is just a lost or delayed message, so no rule depends on this
/// routing. Times are in milliseconds.
struct RoundRouting: Sendable {
    /// A round that has been sent only to `recipient`.
    struct WithheldRound: Sendable {
        let round: UInt64
        let claim: VersionClaim?
        let recipient: Electorate.Set
        let sentAt: UInt64
    }

    /// A follower counts as fast if it responds at most this long after the fastest follower.
    private static let latencyTolerance: UInt64 = 2
    private static let responseTimeout: UInt64 = 20

    /// The first round whose responses are used to determine which followers are fast.
    private var probeRound: UInt64 = 0
    private var firstResponseAt: UInt64 = 0
    private var fastFollowers: Electorate.Set = 0
    private var withheldRounds: [WithheldRound] = []

    var firstWithheldRound: UInt64? { withheldRounds.first?.round }

    /// Forgets which followers are fast, so that `round` and later rounds go to all followers until one of them
    /// verifies a claim.
    mutating func resetFastFollowers(from round: UInt64) { (probeRound, fastFollowers) = (round, 0) }

    /// The only follower that gets the next round; `nil` if all followers get it.
    ///
    /// The recipient is the first fast follower after the leader in the cyclic order of node IDs. This spreads the load
    /// evenly, and lets a node's partitions share one network write.
    func recipient(leader: Int, electorate: Electorate) -> Electorate.Set? {
        var best: (distance: UInt32, bit: Electorate.Set)?
        for (index, node) in electorate.nodes.enumerated() where fastFollowers & Electorate.bit(at: index) != 0 {
            let (distance, bit) = (node.rawValue &- electorate.nodes[leader].rawValue, Electorate.bit(at: index))
            guard distance <= best?.distance ?? .max, electorate.isReadQuorum(bit | Electorate.bit(at: leader)) else {
                continue
            }
            best = (distance, bit)
        }
        return best?.bit
    }

    mutating func withhold(_ entry: WithheldRound) { withheldRounds.append(entry) }

    /// Records a follower's response to a round. Returns `false` if the round was withheld from the other followers and
    /// this response does not confirm the round's claim.
    mutating func recordResponse(_ round: UInt64, isVerified: Bool, by member: Int, now: UInt64) -> Bool {
        if isVerified, round >= probeRound {
            if fastFollowers == 0 { firstResponseAt = now }
            if now <= firstResponseAt + Self.latencyTolerance { fastFollowers |= Electorate.bit(at: member) }
        }
        guard let index = withheldRounds.firstIndex(where: { $0.round == round }) else { return true }
        guard isVerified || withheldRounds[index].claim == nil else { return false }
        withheldRounds.remove(at: index)
        return true
    }

    /// Whether the recipient of the oldest withheld round has not responded within `responseTimeout`.
    func isOverdue(now: UInt64) -> Bool {
        withheldRounds.first.map { now >= $0.sentAt + Self.responseTimeout } ?? false
    }

    mutating func takeWithheld() -> [WithheldRound] {
        defer { withheldRounds = [] }
        return withheldRounds
    }
}
