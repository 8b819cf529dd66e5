public import KVProtocols

/// Assigns nodes to partitions. An assignment has one member set for each partition, and each set lists the preferred
/// leader first. All functions are deterministic: they depend only on their arguments, including the order of the
/// elements.
public enum Assignment {
    /// Returns the assignment for a new cluster: partition p is placed on nodes p, p+1, ... modulo the number of nodes.
    /// Nodes in a zone that the partition already uses are skipped as long as there are alternatives.
    ///
    /// With fewer nodes than `replicas`, the member sets are smaller. O(partitions + nodes^2), plus the cost of
    /// `balanced` if there are zones or weights.
    public static func initial(nodes: [PlacementNode], partitions: Int, replicas: Int) -> [[NodeID]] {
        let roster = Roster(nodes)
        guard !nodes.isEmpty else { return Array(repeating: [], count: partitions) }
        let sets = (0..<min(partitions, nodes.count)).map { first in
            var chosen: [Int] = []
            var rest = (0..<nodes.count).map { (first + $0) % nodes.count }
            while chosen.count < replicas {
                rest.removeAll { roster.isExcluded($0, by: chosen) }
                let overlaps = rest.map { roster.zones.overlap(of: $0, with: chosen) }
                guard let best = overlaps.indices.min(by: { overlaps[$0] < overlaps[$1] }) else { break }
                chosen.append(rest.remove(at: best))
            }
            return chosen.map { nodes[$0].id }
        }
        let ring = (0..<partitions).map { sets[$0 % nodes.count] }
        // Skipping nodes puts more load on their neighbours, and weights require different counts. Rebalance now, while
        // there is no data to move.
        return roster.isUniform ? ring : balanced(ring, nodes: nodes, replicas: replicas)
    }

    /// Replaces members that may not keep their replicas, fills sets that are too small, and shrinks sets that are too
    /// large. Changes nothing else.
    ///
    /// Substitutes come from zones that the partition lacks, and then from the nodes with the fewest replicas for their
    /// weight. If there is no substitute, the member stays listed, because a smaller set would survive fewer failures.
    /// O(partitions + substitutes × nodes).
    public static func repaired(_ current: [[NodeID]], nodes: [PlacementNode], replicas: Int) -> [[NodeID]] {
        repaired(current, nodes: nodes, replicas: replicas, space: .unlimited).sets
    }

    /// Like the public `repaired`, but uses only substitutes that have enough disk space. Also returns the partitions
    /// that lack a replica because of a shortage of space.
    package static func repaired(_ current: [[NodeID]], nodes: [PlacementNode], replicas: Int, space: SpaceBudget)
        -> (sets: [[NodeID]], shortage: SpaceShortage)
    {
        var space: SpaceBudget = space
        var shortage = SpaceShortage()
        let roster = Roster(nodes)
        let isolation = ZoneIsolation(nodes)
        var result = current
        var load = [Int](repeating: 0, count: nodes.count)
        var leads = load
        for members in current {
            for node in members where roster.keeps(node) { roster.position(of: node).map { load[$0] += 1 } }
            if let first = members.first, roster.keeps(first) { roster.position(of: first).map { leads[$0] += 1 } }
        }
        for (partition, members) in current.enumerated() {
            var kept = members.filter(roster.keeps)
            while kept.count > replicas, let surplus = surplus(of: kept, roster: roster, load: load) {
                kept.removeAll { $0 == surplus }
                roster.position(of: surplus).map { load[$0] -= 1 }
            }
            guard kept.count < members.count || members.count < replicas else { continue }
            if let first = members.first, !roster.keeps(first), !kept.isEmpty {
                promoteLeastLeading(&kept, roster: roster, leads: &leads)
            }
            let unfit: [NodeID] = members + nodes.map(\.id).filter { !space.fits(partition, on: $0) }
            while kept.count < replicas, let position = substitute(besides: unfit, kept, roster: roster, load: load) {
                kept.append(nodes[position].id)
                load[position] += 1
            }
            if kept.count < replicas, let position = substitute(besides: members, kept, roster: roster, load: load) {
                shortage.partitions.insert(partition)
                shortage.nodes.insert(nodes[position].id)
                // Undo partial growth: neither the old nor the new policy's quorums suit a set that has grown only
                // halfway.
                while kept.count > members.count { roster.position(of: kept.removeLast()).map { load[$0] -= 1 } }
            }
            space.charge(partition, to: kept.filter { !members.contains($0) })
            // If there are too few substitutes, departing members stay in the set, live members first.
            let leaving = members.filter { !kept.contains($0) }
            let inOrder = leaving.filter(roster.isLive) + leaving.filter { !roster.isLive($0) }
            result[partition] = isolation.fill(kept, to: min(members.count, replicas), from: inOrder, like: [members])
        }
        return (result, shortage)
    }

    private static func promoteLeastLeading(_ members: inout [NodeID], roster: Roster, leads: inout [Int]) {
        let order = members.indices.compactMap { index in
            roster.position(of: members[index]).map { (index: index, position: $0) }
        }
        let least = order.min { left, right in
            let (lefts, rights) = (2 * leads[left.position] + 1, 2 * leads[right.position] + 1)
            if roster.isLess(lefts, of: left.position, than: rights, of: right.position) { return true }
            if roster.isLess(rights, of: right.position, than: lefts, of: left.position) { return false }
            return left.index < right.index
        }
        guard let best = least else { return }
        members.insert(members.remove(at: best.index), at: 0)
        leads[best.position] += 1
    }

    /// The member to drop from a set that is too large: a follower on the most loaded node, if possible one that shares
    /// a zone with another member.
    private static func surplus(of members: [NodeID], roster: Roster, load: [Int]) -> NodeID? {
        let followers = members.dropFirst().compactMap(roster.position)
        let spare = roster.zones.mostCrowded(followers, among: members.compactMap(roster.position)).nodes
        return roster.ascending(spare) { -load[$0] }.first.map { roster.nodes[$0].id }
    }

    private static func substitute(besides excluded: [NodeID], _ kept: [NodeID], roster: Roster, load: [Int]) -> Int? {
        roster.bestAddition(
            to: kept.compactMap(roster.position), load: load, excluding: excluded.compactMap(roster.position))?.node
    }
}
