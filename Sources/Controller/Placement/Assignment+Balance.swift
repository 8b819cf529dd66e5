public import KVProtocols

extension Assignment {
    /// Returns the balanced assignment that is closest to `current`. Each partition's replicas are spread over as many
    /// zones as possible, starting with the outermost level of nested zones. Replicas and preferred leaders are
    /// distributed by node weight. With equal weights, the counts of any two nodes differ by at most one. Zones take
    /// precedence: where they leave no choice, the counts can differ by more.
    ///
    /// Moves no more replicas than necessary. Members that must give up their replicas are not replaced here;
    /// `repaired` does that. Choosing a move examines only the partitions of the nodes involved.
    public static func balanced(_ current: [[NodeID]], nodes: [PlacementNode], replicas: Int) -> [[NodeID]] {
        var rebalancer = Rebalancer(current, indexedNodes: IndexedNodes(nodes), replicas: replicas)
        rebalancer.spreadOverZones()
        rebalancer.balanceReplicas()
        rebalancer.balanceLeaders()
        return rebalancer.memberSets
    }
}

/// Rebalances an assignment step by step. Nodes are identified by their index in `indexedNodes`.
private struct Rebalancer {
    private(set) var memberSets: [[NodeID]]
    private let indexedNodes: IndexedNodes
    /// For each level of nested zones, the maximum number of zones over which a partition can be spread.
    private let targetZoneCounts: [Int]
    /// For each node, the number of its replicas.
    private var replicaCounts: [Int]
    /// For each node, the number of partitions whose preferred leader it is.
    private var leaderCounts: [Int]
    /// The member sets of `memberSets` as indexes in `indexedNodes`, without the nodes that no longer exist.
    private var memberIndexes: [[Int]]
    /// For each node, the partitions that it leads, in ascending order.
    private var ledPartitions: [[Int]]
    /// For each node, the partitions in which it is a follower, in ascending order.
    private var followedPartitions: [[Int]]
    /// `isMoveBlocked[a][b]` is true if no replica can move from node `a` to node `b`, according to an earlier search.
    private var isMoveBlocked: [[Bool]]

    init(_ memberSets: [[NodeID]], indexedNodes: IndexedNodes, replicas: Int) {
        self.memberSets = memberSets
        self.indexedNodes = indexedNodes
        let usable = indexedNodes.nodes.indices.filter {
            indexedNodes.nodes[$0].acceptsReplicas || indexedNodes.nodes[$0].keepsReplicas
        }
        targetZoneCounts = indexedNodes.zones.zoneCounts(usable).map { min(replicas, $0) }
        replicaCounts = Array(repeating: 0, count: indexedNodes.nodes.count)
        leaderCounts = replicaCounts
        memberIndexes = memberSets.map { $0.compactMap(indexedNodes.index) }
        ledPartitions = Array(repeating: [], count: indexedNodes.nodes.count)
        followedPartitions = ledPartitions
        isMoveBlocked = Array(
            repeating: Array(repeating: false, count: indexedNodes.nodes.count), count: indexedNodes.nodes.count)
        for partition in memberSets.indices {
            for node in memberIndexes[partition] { adjustCounts(partition, on: node, by: 1) }
        }
    }

    /// Adds a replica to the counts and indexes if `change` is 1, or removes it if `change` is -1.
    private mutating func adjustCounts(_ partition: Int, on node: Int, by change: Int) {
        func update(_ list: inout [Int]) {
            var (low, high) = (0, list.count)
            while low < high {
                let middle = (low + high) / 2
                if list[middle] < partition { low = middle + 1 } else { high = middle }
            }
            if change > 0 { list.insert(partition, at: low) } else { list.remove(at: low) }
        }
        replicaCounts[node] += change
        guard memberSets[partition].first == indexedNodes.nodes[node].id else {
            return update(&followedPartitions[node])
        }
        leaderCounts[node] += change
        update(&ledPartitions[node])
    }

    private mutating func updateMembers(_ partition: Int, _ body: (inout [NodeID]) -> Void) {
        for node in memberIndexes[partition] { adjustCounts(partition, on: node, by: -1) }
        body(&memberSets[partition])
        memberIndexes[partition] = memberSets[partition].compactMap(indexedNodes.index)
        for node in memberIndexes[partition] { adjustCounts(partition, on: node, by: 1) }
    }

    private mutating func replace(_ old: Int, by new: Int, in partition: Int) {
        guard let position = memberSets[partition].firstIndex(of: indexedNodes.nodes[old].id) else { return }
        let id = indexedNodes.nodes[new].id
        updateMembers(partition) { $0[position] = id }
        for member in memberIndexes[partition] {
            for other in indexedNodes.nodes.indices where isMoveBlocked[member][other] {
                if mayMove(partition, from: member, to: other) { isMoveBlocked[member][other] = false }
            }
        }
    }

    /// Whether the partition's replica can move from node `old` to node `new` without reducing its spread over zones.
    private func mayMove(_ partition: Int, from old: Int, to new: Int) -> Bool {
        let members = memberIndexes[partition]
        return !members.contains(new) && !indexedNodes.violatesIsolation(new, joining: members, without: old)
            && indexedNodes.zones.overlap(of: new, with: members, without: old)
                <= indexedNodes.zones.overlap(of: old, with: members, without: old)
    }

    mutating func spreadOverZones() {
        for partition in memberSets.indices where usesTooFewZones(memberIndexes[partition]) {
            while let (old, new) = findMoveToBetterZone(for: partition) { replace(old, by: new, in: partition) }
        }
    }

    private func usesTooFewZones(_ members: [Int]) -> Bool {
        members.contains { indexedNodes.zones.overlap(of: $0, with: members, without: $0) > 0 }
            && zip(indexedNodes.zones.zoneCounts(members), targetZoneCounts).contains { $0 < min($1, members.count) }
    }

    /// Finds a replica move that spreads the partition over more zones; `nil` if there is none.
    private func findMoveToBetterZone(for partition: Int) -> (old: Int, new: Int)? {
        let members = memberIndexes[partition]
        // Replace the most loaded member that shares a zone with another member, preferably a follower.
        let crowded = indexedNodes.zones.mostCrowded(
            members.filter { indexedNodes.nodes[$0].keepsReplicas }, among: members)
        let leader = memberSets[partition].first.flatMap(indexedNodes.index)
        let followers = crowded.nodes.filter { $0 != leader }
        let old = indexedNodes.sortedByLoad(followers.isEmpty ? crowded.nodes : followers) { -replicaCounts[$0] }.first
        guard let old, let new = indexedNodes.bestAddition(to: members, replicaCounts: replicaCounts),
            new.overlap < crowded.overlap
        else {
            return nil
        }
        return (old, new.node)
    }

    mutating func balanceReplicas() {
        while let (partition, old, new) = nextReplicaMove() { replace(old, by: new, in: partition) }
    }

    /// Finds a replica that can move from the most loaded node to the least loaded node. If each of its partitions is
    /// ruled out by zones or is already on the least loaded node, the next pair of nodes is tried.
    ///
    /// The sort keys are twice a node's load halfway through the move, as in `improvesBalance`. The donors' keys are
    /// negated, so that the most loaded donor comes first.
    private mutating func nextReplicaMove() -> (partition: Int, old: Int, new: Int)? {
        let nodes = indexedNodes.nodes
        let donors = indexedNodes.sortedByLoad(nodes.indices.filter { nodes[$0].keepsReplicas }) {
            1 - 2 * replicaCounts[$0]
        }
        let receivers = indexedNodes.sortedByLoad(nodes.indices.filter { nodes[$0].acceptsReplicas }) {
            1 + 2 * replicaCounts[$0]
        }
        for old in donors {
            for new in receivers where !isMoveBlocked[old][new] {
                guard indexedNodes.improvesBalance(replicaCounts, from: old, to: new) else { break }
                if let partition = partitionToMove(from: old, to: new) { return (partition, old, new) }
                isMoveBlocked[old][new] = true
            }
        }
        return nil
    }

    private func partitionToMove(from old: Int, to new: Int) -> Int? {
        // Prefer a partition that `old` leads if the move also balances the preferred leaders. Otherwise prefer a
        // partition in which `old` is a follower.
        let prefersLeader = indexedNodes.improvesBalance(leaderCounts, from: old, to: new)
        let (first, second) =
            prefersLeader
            ? (ledPartitions[old], followedPartitions[old]) : (followedPartitions[old], ledPartitions[old])
        return first.first { mayMove($0, from: old, to: new) } ?? second.first { mayMove($0, from: old, to: new) }
    }

    mutating func balanceLeaders() {
        while let path = nextLeaderPath() {
            // Each node on the path transfers one partition's leadership to the next node, so only the counts of the
            // two ends change.
            for (_, partition, to) in path {
                let id = indexedNodes.nodes[to].id
                guard let position = memberSets[partition].firstIndex(of: id) else { continue }
                updateMembers(partition) { $0.swapAt(0, position) }
            }
        }
    }

    /// The transfer of one partition's leadership from one node to another.
    private typealias Hop = (from: Int, partition: Int, to: Int)

    /// Finds a chain of leadership transfers that improves the balance of leaders; `nil` if there is none.
    private func nextLeaderPath() -> [Hop]? {
        let replicaHolders = indexedNodes.nodes.indices.filter {
            indexedNodes.nodes[$0].keepsReplicas && replicaCounts[$0] > 0
        }
        for from in indexedNodes.sortedByLoad(replicaHolders, by: { 1 - 2 * leaderCounts[$0] }) {
            guard replicaHolders.contains(where: { indexedNodes.improvesBalance(leaderCounts, from: from, to: $0) })
            else {
                return nil
            }
            if let path = shortestPath(from: from) { return path }
        }
        return nil
    }

    /// Returns the shortest chain of leadership transfers from `start` to a node that leads too few partitions compared
    /// with `start`. The search is breadth-first, and an edge goes from a partition's leader to each of its other
    /// members.
    private func shortestPath(from start: Int) -> [Hop]? {
        var hopTo: [Hop?] = Array(repeating: nil, count: indexedNodes.nodes.count)
        var queue = [start]
        var head = 0
        while head < queue.count {
            let from = queue[head]
            head += 1
            for partition in ledPartitions[from] {
                for to in memberIndexes[partition].dropFirst() {
                    guard to != start, hopTo[to] == nil, indexedNodes.nodes[to].keepsReplicas else { continue }
                    hopTo[to] = (from, partition, to)
                    if indexedNodes.improvesBalance(leaderCounts, from: start, to: to) {
                        return path(to: to, from: start, hops: hopTo)
                    }
                    queue.append(to)
                }
            }
        }
        return nil
    }

    private func path(to end: Int, from start: Int, hops: [Hop?]) -> [Hop] {
        var path: [Hop] = []
        var at = end
        while at != start, let hop = hops[at] {
            path.insert(hop, at: 0)
            at = hop.from
        }
        return path
    }
}
