public import KVProtocols

extension Assignment {
    /// Returns the balanced assignment that is closest to `current`. Each partition's replicas are spread over as many
    /// zones as possible, outer zones first, and replicas and preferred leaders are distributed by node weight. With
    /// equal weights, the counts of any two nodes differ by at most one. Zones take precedence: where they leave no
    /// choice, the counts can differ by more.
    ///
    /// Moves no more replicas than necessary. Members that may not keep their replicas are not replaced here;
    /// `repaired` does that. Choosing a move examines only the partitions of the nodes involved.
    public static func balanced(_ current: [[NodeID]], nodes: [PlacementNode], replicas: Int) -> [[NodeID]] {
        var balance = Balance(current, roster: Roster(nodes), replicas: replicas)
        balance.spreadOverZones()
        balance.balanceReplicas()
        balance.balanceLeaders()
        return balance.sets
    }
}

/// Rebalances an assignment step by step. Nodes are identified by their index in `roster`.
private struct Balance {
    private(set) var sets: [[NodeID]]
    private let roster: Roster
    /// For each zone level, the number of zones that a partition can occupy.
    private let wantedZones: [Int]
    private var load: [Int]
    private var leads: [Int]
    /// The member sets of `sets` as indexes in `roster`, without the nodes that no longer exist.
    private var positions: [[Int]]
    /// For each node, the partitions that it leads, in ascending order.
    private var led: [[Int]]
    private var followed: [[Int]]
    /// `isBlocked[a][b]` is true if node `a` is known to have no replica that node `b` may take.
    private var isBlocked: [[Bool]]

    init(_ sets: [[NodeID]], roster: Roster, replicas: Int) {
        self.sets = sets
        self.roster = roster
        let usable = roster.nodes.indices.filter { roster.nodes[$0].accepts || roster.nodes[$0].keeps }
        wantedZones = roster.zones.counts(usable).map { min(replicas, $0) }
        load = Array(repeating: 0, count: roster.nodes.count)
        leads = load
        positions = sets.map { $0.compactMap(roster.position) }
        led = Array(repeating: [], count: roster.nodes.count)
        followed = led
        isBlocked = Array(repeating: Array(repeating: false, count: roster.nodes.count), count: roster.nodes.count)
        for partition in sets.indices {
            for node in positions[partition] { count(partition, on: node, by: 1) }
        }
    }

    /// Adds a replica to the counts and indexes if `change` is 1, or removes it if `change` is -1.
    private mutating func count(_ partition: Int, on node: Int, by change: Int) {
        func update(_ list: inout [Int]) {
            var (low, high) = (0, list.count)
            while low < high {
                let middle = (low + high) / 2
                if list[middle] < partition { low = middle + 1 } else { high = middle }
            }
            if change > 0 { list.insert(partition, at: low) } else { list.remove(at: low) }
        }
        load[node] += change
        guard sets[partition].first == roster.nodes[node].id else { return update(&followed[node]) }
        leads[node] += change
        update(&led[node])
    }

    private mutating func change(_ partition: Int, _ body: (inout [NodeID]) -> Void) {
        for node in positions[partition] { count(partition, on: node, by: -1) }
        body(&sets[partition])
        positions[partition] = sets[partition].compactMap(roster.position)
        for node in positions[partition] { count(partition, on: node, by: 1) }
    }

    private mutating func replace(_ old: Int, by new: Int, in partition: Int) {
        guard let slot = sets[partition].firstIndex(of: roster.nodes[old].id) else { return }
        let id = roster.nodes[new].id
        change(partition) { $0[slot] = id }
        for member in positions[partition] {
            for other in roster.nodes.indices where isBlocked[member][other] {
                if mayMove(partition, from: member, to: other) { isBlocked[member][other] = false }
            }
        }
    }

    /// Whether the partition's replica can move from node `old` to node `new` without reducing its spread over zones.
    private func mayMove(_ partition: Int, from old: Int, to new: Int) -> Bool {
        let members = positions[partition]
        return !members.contains(new) && !roster.isExcluded(new, by: members, without: old)
            && roster.zones.overlap(of: new, with: members, without: old)
                <= roster.zones.overlap(of: old, with: members, without: old)
    }

    mutating func spreadOverZones() {
        for partition in sets.indices where isCrowded(positions[partition]) {
            while let (old, new) = betterZone(for: partition) { replace(old, by: new, in: partition) }
        }
    }

    private func isCrowded(_ members: [Int]) -> Bool {
        members.contains { roster.zones.overlap(of: $0, with: members, without: $0) > 0 }
            && zip(roster.zones.counts(members), wantedZones).contains { $0 < min($1, members.count) }
    }

    private func betterZone(for partition: Int) -> (old: Int, new: Int)? {
        let members = positions[partition]
        // Replace the most loaded member that shares a zone with another member, preferably a follower.
        let crowded = roster.zones.mostCrowded(members.filter { roster.nodes[$0].keeps }, among: members)
        let leader = sets[partition].first.flatMap(roster.position)
        let followers = crowded.nodes.filter { $0 != leader }
        let old = roster.ascending(followers.isEmpty ? crowded.nodes : followers) { -load[$0] }.first
        guard let old, let new = roster.bestAddition(to: members, load: load), new.overlap < crowded.overlap else {
            return nil
        }
        return (old, new.node)
    }

    mutating func balanceReplicas() {
        while let (partition, old, new) = nextReplica() { replace(old, by: new, in: partition) }
    }

    /// Finds a replica that can move from the most loaded node to the least loaded node. If zones forbid every such
    /// move, or the least loaded node already has all those partitions, the next pair of nodes is tried.
    private mutating func nextReplica() -> (partition: Int, old: Int, new: Int)? {
        let nodes = roster.nodes
        let donors = roster.ascending(nodes.indices.filter { nodes[$0].keeps }) { 1 - 2 * load[$0] }
        let receivers = roster.ascending(nodes.indices.filter { nodes[$0].accepts }) { 1 + 2 * load[$0] }
        for old in donors {
            for new in receivers where !isBlocked[old][new] {
                guard roster.improvesBalance(load, from: old, to: new) else { break }
                if let partition = partitionToMove(from: old, to: new) { return (partition, old, new) }
                isBlocked[old][new] = true
            }
        }
        return nil
    }

    private func partitionToMove(from old: Int, to new: Int) -> Int? {
        // Prefer a partition that `old` leads if the move also balances the preferred leaders. Otherwise prefer a
        // partition in which `old` is a follower.
        let prefersLeader = roster.improvesBalance(leads, from: old, to: new)
        let (first, second) = prefersLeader ? (led[old], followed[old]) : (followed[old], led[old])
        return first.first { mayMove($0, from: old, to: new) } ?? second.first { mayMove($0, from: old, to: new) }
    }

    mutating func balanceLeaders() {
        while let path = nextLeaderPath() {
            // Each node on the path transfers one partition's leadership to the next node, so only the counts of the
            // two ends change.
            for (_, partition, to) in path {
                let id = roster.nodes[to].id
                guard let slot = sets[partition].firstIndex(of: id) else { continue }
                change(partition) { $0.swapAt(0, slot) }
            }
        }
    }

    private typealias Hop = (from: Int, partition: Int, to: Int)

    private func nextLeaderPath() -> [Hop]? {
        let keepers = roster.nodes.indices.filter { roster.nodes[$0].keeps && load[$0] > 0 }
        for from in roster.ascending(keepers, by: { 1 - 2 * leads[$0] }) {
            guard keepers.contains(where: { roster.improvesBalance(leads, from: from, to: $0) }) else { return nil }
            if let path = shortestPath(from: from) { return path }
        }
        return nil
    }

    /// Returns the leadership transfers that lead from `start` to the nearest node that leads too few partitions
    /// compared with `start`. The search is breadth-first, and an edge goes from a partition's leader to each of its
    /// other members.
    private func shortestPath(from start: Int) -> [Hop]? {
        var hopTo: [Hop?] = Array(repeating: nil, count: roster.nodes.count)
        var queue = [start]
        var head = 0
        while head < queue.count {
            let from = queue[head]
            head += 1
            for partition in led[from] {
                for to in positions[partition].dropFirst() {
                    guard to != start, hopTo[to] == nil, roster.nodes[to].keeps else { continue }
                    hopTo[to] = (from, partition, to)
                    if roster.improvesBalance(leads, from: start, to: to) {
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
