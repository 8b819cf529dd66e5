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
        let indexedNodes = IndexedNodes(nodes)
        guard !nodes.isEmpty else { return Array(repeating: [], count: partitions) }
        let sets = (0..<min(partitions, nodes.count)).map { first in
            var chosen: [Int] = []
            var candidates = (0..<nodes.count).map { (first + $0) % nodes.count }
            while chosen.count < replicas {
                candidates.removeAll { indexedNodes.violatesIsolation($0, joining: chosen) }
                let overlaps = candidates.map { indexedNodes.zones.overlap(of: $0, with: chosen) }
                guard let best = overlaps.indices.min(by: { overlaps[$0] < overlaps[$1] }) else { break }
                chosen.append(candidates.remove(at: best))
            }
            return chosen.map { nodes[$0].id }
        }
        let ring = (0..<partitions).map { sets[$0 % nodes.count] }
        // Skipping a node because of its zone puts more load on the nodes that follow it, and nodes with different
        // weights need different numbers of replicas. Rebalance now, while there is no data to move.
        return indexedNodes.isUniform ? ring : balanced(ring, nodes: nodes, replicas: replicas)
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
        let indexedNodes = IndexedNodes(nodes)
        let isolation = ZoneIsolation(nodes)
        var result = current
        var replicaCounts = [Int](repeating: 0, count: nodes.count)
        var leaderCounts = replicaCounts
        for members in current {
            for node in members where indexedNodes.keepsReplicas(node) {
                indexedNodes.index(of: node).map { replicaCounts[$0] += 1 }
            }
            if let first = members.first, indexedNodes.keepsReplicas(first) {
                indexedNodes.index(of: first).map { leaderCounts[$0] += 1 }
            }
        }
        for (partition, members) in current.enumerated() {
            var kept = members.filter(indexedNodes.keepsReplicas)
            while kept.count > replicas,
                let surplus = surplusMember(of: kept, indexedNodes: indexedNodes, replicaCounts: replicaCounts)
            {
                kept.removeAll { $0 == surplus }
                indexedNodes.index(of: surplus).map { replicaCounts[$0] -= 1 }
            }
            guard kept.count < members.count || members.count < replicas else { continue }
            if let first = members.first, !indexedNodes.keepsReplicas(first), !kept.isEmpty {
                promoteLeastLoadedMember(&kept, indexedNodes: indexedNodes, leaderCounts: &leaderCounts)
            }
            let ineligible: [NodeID] = members + nodes.map(\.id).filter { !space.fits(partition, on: $0) }
            while kept.count < replicas,
                let nodeIndex = substitute(
                    excluding: ineligible, kept, indexedNodes: indexedNodes, replicaCounts: replicaCounts)
            {
                kept.append(nodes[nodeIndex].id)
                replicaCounts[nodeIndex] += 1
            }
            if kept.count < replicas,
                let nodeIndex = substitute(
                    excluding: members, kept, indexedNodes: indexedNodes, replicaCounts: replicaCounts)
            {
                shortage.partitions.insert(partition)
                shortage.nodes.insert(nodes[nodeIndex].id)
                // Undo partial growth. If a new replication policy requires more replicas and only some can be added,
                // the quorum sizes of neither the old nor the new policy suit the resulting set.
                while kept.count > members.count {
                    indexedNodes.index(of: kept.removeLast()).map { replicaCounts[$0] -= 1 }
                }
            }
            space.charge(partition, to: kept.filter { !members.contains($0) })
            // If there are too few substitutes, departing members stay in the set, live members first.
            let leaving = members.filter { !kept.contains($0) }
            let fallbacks = leaving.filter(indexedNodes.isLive) + leaving.filter { !indexedNodes.isLive($0) }
            result[partition] = isolation.fill(
                kept, to: min(members.count, replicas), from: fallbacks, existingSets: [members])
        }
        return (result, shortage)
    }

    /// Makes the member that leads the fewest partitions for its weight the preferred leader.
    private static func promoteLeastLoadedMember(
        _ members: inout [NodeID], indexedNodes: IndexedNodes, leaderCounts: inout [Int]
    ) {
        let candidates = members.indices.compactMap { index in
            indexedNodes.index(of: members[index]).map { (index: index, nodeIndex: $0) }
        }
        let least = candidates.min { left, right in
            let (leftLoad, rightLoad) = (2 * leaderCounts[left.nodeIndex] + 1, 2 * leaderCounts[right.nodeIndex] + 1)
            if indexedNodes.isLighterLoad(leftLoad, of: left.nodeIndex, than: rightLoad, of: right.nodeIndex) {
                return true
            }
            if indexedNodes.isLighterLoad(rightLoad, of: right.nodeIndex, than: leftLoad, of: left.nodeIndex) {
                return false
            }
            return left.index < right.index
        }
        guard let best = least else { return }
        members.insert(members.remove(at: best.index), at: 0)
        leaderCounts[best.nodeIndex] += 1
    }

    /// The member to drop from a set that is too large: a follower on the most loaded node, if possible one that shares
    /// a zone with another member.
    private static func surplusMember(of members: [NodeID], indexedNodes: IndexedNodes, replicaCounts: [Int]) -> NodeID?
    {
        let followers = members.dropFirst().compactMap(indexedNodes.index)
        let candidates = indexedNodes.zones.mostCrowded(followers, among: members.compactMap(indexedNodes.index)).nodes
        return indexedNodes.sortedByLoad(candidates) { -replicaCounts[$0] }.first.map { indexedNodes.nodes[$0].id }
    }

    /// Returns the index in `indexedNodes` of the best node to add to the members `kept`; `nil` if no node qualifies.
    private static func substitute(
        excluding excluded: [NodeID], _ kept: [NodeID], indexedNodes: IndexedNodes, replicaCounts: [Int]
    ) -> Int? {
        indexedNodes.bestAddition(
            to: kept.compactMap(indexedNodes.index), replicaCounts: replicaCounts,
            excluding: excluded.compactMap(indexedNodes.index))?.node
    }
}
