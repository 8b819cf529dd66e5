import KVPlacement
import KVProtocols

/// Chooses the nodes that hold the system partition, which stores an embedded controller's state. The partition has
/// one, three or five replicas, in as many zones as possible.
///
/// A move in progress is never redirected or reverted. Committing such a change would need a quorum of the previous
/// members and one of the new members, and if both quorums are available, the move finishes anyway.
struct SystemPlanner {
    /// The nodes that can run a controller. Only those that are `.up` become new replicas.
    let nodes: [MovePlanner.Node]

    /// The number of replicas if `hostCount` nodes can each hold one.
    static func replicaCount(for hostCount: Int) -> Int { hostCount >= 5 ? 5 : hostCount >= 3 ? 3 : 1 }

    /// The membership of a new system partition; `nil` if no node can hold a replica.
    /// - Parameter recoveryEpoch: the epoch of the cluster recovery that creates the partition, if any. All replicas
    ///   then start empty, with ballots above that epoch.
    func initialMembership(recoveryEpoch: UInt64? = nil) -> Membership? {
        let members = targetMembers(from: [])
        guard !members.isEmpty else { return nil }
        guard let epoch = recoveryEpoch else { return Membership(initial: members, quorum: Self.majority(of: members)) }
        return Membership(
            epoch: epoch, members: members, previous: members,
            joined: members.map { Membership.Joined(node: $0, epoch: epoch) }, quorum: Self.majority(of: members),
            previousQuorum: .recovery)
    }

    /// The membership that starts or finishes a move; `nil` if the membership should not change now.
    /// - Parameter isHalted: whether new moves are paused, for example by the alarm for a mass failure.
    func nextMembership(from current: Membership, leader: Heartbeat.Leading, isHalted: Bool) -> Membership? {
        guard leader.epoch == current.epoch, leader.synced else { return nil }
        if current.isJoint { return current.finishingMove() }
        // The leader's node runs the active controller. List it first, so that it stays a member if the number of
        // replicas shrinks.
        let isLeader = { (node: NodeID) in node == leader.ballot.node }
        let members = targetMembers(from: current.members.filter(isLeader) + current.members.filter { !isLeader($0) })
        guard !isHalted, !members.isEmpty, Set(members) != Set(current.members),
            members.count(where: isLive) > members.count / 2
        else { return nil }
        return current.moving(to: members, quorum: Self.majority(of: members))
    }

    private func targetMembers(from current: [NodeID]) -> [NodeID] {
        let usable = nodes.filter { !$0.isDraining && $0.condition != .lost }
        let kept = Self.onePerZone(current.compactMap { id in usable.first { $0.id == id } })
        var candidates = Self.onePerZone(kept + usable.filter { $0.condition == .up && !current.contains($0.id) })
        // A failed replica stays if no node can replace it, because shrinking to one replica would create a single
        // point of failure.
        let leaving: [MovePlanner.Node] = current.filter { id in !kept.contains { $0.id == id } }.map { id in
            nodes.first { $0.id == id } ?? MovePlanner.Node(id: id)
        }
        let fallbackMembers: [NodeID] =
            Self.onePerZone(nodes.filter { !$0.isDraining }).count < 3
            ? [] : Self.onePerZone(candidates + leaving).dropFirst(candidates.count).map(\.id)
        let size = Self.replicaCount(for: max(candidates.count, min(3, candidates.count + fallbackMembers.count)))
        var chosen: [MovePlanner.Node] = []
        /// Orders the candidates, lowest first: by zone overlap with the chosen nodes, then current replicas before
        /// other nodes, then live nodes before others, then by position in `candidates`.
        func cost(_ index: Int) -> (Int, Int, Int, Int) {
            let node = candidates[index]
            return (Self.zoneOverlap(node, chosen), current.contains(node.id) ? 0 : 1, isLive(node.id) ? 0 : 1, index)
        }
        while chosen.count < size, let best = candidates.indices.min(by: { cost($0) < cost($1) }) {
            chosen.append(candidates.remove(at: best))
        }
        if kept.count == size, Self.totalZoneOverlap(kept) <= Self.totalZoneOverlap(chosen) { return kept.map(\.id) }
        return chosen.map(\.id) + fallbackMembers.prefix(size - chosen.count)
    }

    /// With `isolate_zones`, the first node of each zone; otherwise all nodes.
    private static func onePerZone(_ nodes: [MovePlanner.Node]) -> [MovePlanner.Node] {
        var zones: Set<String> = []
        return nodes.filter { !$0.requiresDistinctZone || $0.zone.isEmpty || zones.insert($0.zone).inserted }
    }

    private func isLive(_ id: NodeID) -> Bool { nodes.contains { $0.id == id && $0.condition.isLive } }

    /// How many zone levels, such as `rack2` and `rack2/m7`, the node shares with the nodes in `others`.
    private static func zoneOverlap(_ node: MovePlanner.Node, _ others: some Sequence<MovePlanner.Node>) -> Int {
        others.reduce(0) { sum, other in
            sum + zip(node.zone.split(separator: "/"), other.zone.split(separator: "/")).prefix { $0 == $1 }.count
        }
    }

    private static func totalZoneOverlap(_ set: [MovePlanner.Node]) -> Int {
        set.indices.reduce(0) { $0 + zoneOverlap(set[$1], set[..<$1]) }
    }

    private static func majority(of members: [NodeID]) -> Quorum {
        Quorum(write: members.count / 2 + 1, read: members.count / 2 + 1)
    }
}
