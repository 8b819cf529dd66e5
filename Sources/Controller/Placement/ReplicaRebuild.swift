public import KVProtocols

/// Computes the memberships that rebuild a quarantined replica (rule 15 of docs/maintainers/protocol.md): the replica
/// is evicted from its partition and joins again. Both steps are ordinary moves (joint memberships), so the replica is
/// wiped only after the other members are proven to hold every committed write.
public struct ReplicaRebuild: Sendable {
    private let membership: Membership
    /// The nodes whose replica is quarantined.
    public let corrupt: Set<NodeID>
    /// The nodes that are up and not quarantined.
    private let intact: [NodeID]

    /// - Parameter live: the nodes of the membership that are up.
    public init(membership: Membership, corrupt: Set<NodeID>, live: [NodeID]) {
        self.membership = membership
        self.corrupt = corrupt
        intact = live.filter { !corrupt.contains($0) }
    }

    /// The move that drops one corrupt replica; `nil` during another move, or when no intact replica would remain.
    public func evicting() -> Membership? {
        guard !membership.isJoint, let node = membership.members.first(where: corrupt.contains), !intact.isEmpty else {
            return nil
        }
        return membership.moving(to: membership.members.filter { $0 != node })
    }

    /// If the move in progress would drop an intact replica and keep a corrupt one, returns a membership that drops the
    /// corrupt replica instead. Returns `nil` for any other move.
    public func keepingIntactReplica() -> Membership? {
        guard let node = membership.members.first(where: corrupt.contains),
            let kept = leaving.first(where: intact.contains)
        else { return nil }
        return membership.moving(to: membership.members.filter { $0 != node } + [kept])
    }

    /// Whether a move whose leader has synced may finish. A move that drops a corrupt replica, or shrinks the member
    /// set, must wait while the leader reports itself as lagging. The leader does so while it is quarantined or has not
    /// finished its own integrity check.
    public func mayFinish(under leader: MovePlanner.Leader) -> Bool {
        guard membership.isShrinking || leaving.contains(where: corrupt.contains), let node = leader.node else {
            return true
        }
        return !leader.lagging.contains(node)
    }

    /// Returns the membership that follows once the leader has synced and the move finishes. An evicted node joins
    /// again in the same step, so that no write is ever acknowledged by the smaller member set alone.
    public func finishing(replicas: Int, mayRejoin: (NodeID) -> Bool) -> Membership {
        let final = membership.finishingMove()
        // A restarted controller may not know of the quarantine yet, so an eviction is recognized by the number of
        // members.
        let evicted = membership.isShrinking ? leaving.filter(mayRejoin) : []
        return final.moving(to: final.members + evicted.prefix(max(0, replicas - final.members.count))) ?? final
    }

    private var leaving: [NodeID] { membership.previous?.filter { !membership.members.contains($0) } ?? [] }
}
