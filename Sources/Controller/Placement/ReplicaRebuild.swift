public import KVProtocols

/// Computes the memberships that rebuild a quarantined replica (rule 15 of docs/maintainers/protocol.md): the replica
/// is evicted from its partition and joins again. Both steps are ordinary moves (joint memberships), so the replica is
/// wiped only after the other members are proven to hold every committed write.
public struct ReplicaRebuild: Sendable {
    private let membership: Membership
    /// The nodes whose replica is quarantined.
    public let corruptNodes: Set<NodeID>
    /// The nodes that are up and not quarantined.
    private let intactNodes: [NodeID]

    /// - Parameter live: the nodes of the membership that are up.
    public init(membership: Membership, corruptNodes: Set<NodeID>, live: [NodeID]) {
        self.membership = membership
        self.corruptNodes = corruptNodes
        intactNodes = live.filter { !corruptNodes.contains($0) }
    }

    /// The move that drops one corrupt replica; `nil` during another move, or when no intact replica would remain.
    public func evictionMembership() -> Membership? {
        guard !membership.isJoint, let node = membership.members.first(where: corruptNodes.contains),
            !intactNodes.isEmpty
        else {
            return nil
        }
        return membership.moving(to: membership.members.filter { $0 != node })
    }

    /// If the move in progress would drop an intact replica and keep a corrupt one, returns a membership that drops the
    /// corrupt replica instead. Returns `nil` for any other move.
    public func membershipKeepingIntactReplica() -> Membership? {
        guard let node = membership.members.first(where: corruptNodes.contains),
            let kept = leavingMembers.first(where: intactNodes.contains)
        else { return nil }
        return membership.moving(to: membership.members.filter { $0 != node } + [kept])
    }

    /// Whether a move whose leader has synced may finish. A move that drops a corrupt replica, or shrinks the member
    /// set, must wait while the leader lists itself among the lagging members. A leader lists itself while its own
    /// replica is quarantined, or has not finished its integrity check.
    public func mayFinish(under leader: MovePlanner.LeaderStatus) -> Bool {
        guard membership.isShrinking || leavingMembers.contains(where: corruptNodes.contains), let node = leader.node
        else {
            return true
        }
        return !leader.lagging.contains(node)
    }

    /// Returns the membership that follows once the leader has synced and the move finishes. An evicted node joins
    /// again in the same step, so that no write is ever acknowledged by the smaller member set alone.
    public func membershipAfterMove(replicas: Int, mayRejoin: (NodeID) -> Bool) -> Membership {
        let final = membership.finishingMove()
        // A restarted controller may not know of the quarantine yet, so any move that only drops members is treated as
        // a possible eviction.
        let evicted = membership.isShrinking ? leavingMembers.filter(mayRejoin) : []
        return final.moving(to: final.members + evicted.prefix(max(0, replicas - final.members.count))) ?? final
    }

    private var leavingMembers: [NodeID] { membership.previous?.filter { !membership.members.contains($0) } ?? [] }
}
