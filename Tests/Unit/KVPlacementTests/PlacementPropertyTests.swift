import KVPlacement
import KVProtocols
import Testing

/// Properties that hold for any cluster, checked on random sizes, zones, weights, joins, drains and failures. Each case
/// is named by its seed.
@Suite struct PlacementPropertyTests {
    struct Case {
        var nodes: [PlacementNode]
        var replicas: Int
        var before: [[NodeID]]

        /// Some nodes form a map, and then nodes join and leave. The zones stay the same.
        init(seed: Int, hasZones: Bool, hasWeights: Bool) {
            var random = Random(state: UInt64(seed) &* 0x9E37_79B9_7F4A_7C15 &+ 1)
            for _ in 0..<8 { _ = random.next(below: 2) }
            replicas = 1 + random.next(below: 4)
            let zones = hasZones ? 2 + random.next(below: 4) : 0
            let first = max(replicas, zones) + random.next(below: 9)
            let weights = [50, 100, 100, 100, 200, 400]
            nodes = (1...first + random.next(below: 4)).map { number in
                // Every zone has a node from the start, and some have many more than others.
                let zone = number <= zones ? number - 1 : zones == 0 ? 0 : random.next(below: zones)
                return PlacementNode(
                    id: NodeID(UInt32(number)), zone: zones == 0 ? "" : "zone\(zone)",
                    weight: hasWeights ? weights[random.next(below: weights.count)] : PlacementNode.defaultWeight)
            }
            let partitions = 16 << random.next(below: 3)
            before = Assignment.initial(
                nodes: Array(nodes.prefix(first)), partitions: partitions, replicas: replicas)
            if first > replicas + 1, random.next(below: 2) == 0 {
                let gone = random.next(below: first)
                nodes[gone].keepsReplicas = false
                nodes[gone].acceptsReplicas = false
                nodes[gone].isLive = random.next(below: 2) == 0
            }
        }

        var zones: Int { Set(nodes.filter(\.keepsReplicas).map(\.zone)).count }

        func zones(of members: [NodeID]) -> Int {
            Set(members.compactMap { member in nodes.first { $0.id == member }?.zone }).count
        }

        func after() -> [[NodeID]] {
            let repaired = Assignment.repaired(before, nodes: nodes, replicas: replicas)
            return Assignment.balanced(repaired, nodes: nodes, replicas: replicas)
        }
    }

    /// Whether moving a replica from the first node to the second improves the balance of both, by their weights.
    private func improvesBalance(_ counts: [Int], _ nodes: [PlacementNode], _ old: Int, _ new: Int) -> Bool {
        (2 * counts[new] + 1) * nodes[old].weight < (2 * counts[old] - 1) * nodes[new].weight
    }

    @Test(arguments: 1...40)
    func everyReplicaSetIsCompleteAndOnRemainingNodes(seed: Int) {
        for hasZones in [false, true] {
            let it = Case(seed: seed, hasZones: hasZones, hasWeights: seed % 2 == 0)
            for members in it.after() {
                #expect(members.count == it.replicas && Set(members).count == it.replicas)
                #expect(members.allSatisfy { member in it.nodes.contains { $0.id == member && $0.keepsReplicas } })
            }
        }
    }

    @Test(arguments: 1...40)
    func replicasAreSpreadOverAsManyZonesAsPossible(seed: Int) {
        let it = Case(seed: seed, hasZones: true, hasWeights: seed % 2 == 0)
        for members in it.after() { #expect(it.zones(of: members) == min(it.replicas, it.zones)) }
    }

    @Test(arguments: 1...40)
    func noFurtherReplicaMoveWouldImproveTheBalance(seed: Int) {
        let it = Case(seed: seed, hasZones: false, hasWeights: seed % 2 == 0)
        let after = it.after()
        let load = loads(after, it.nodes)
        let staying = it.nodes.indices.filter { it.nodes[$0].keepsReplicas }
        if seed % 2 == 1 { #expect(spread(staying.map { load[$0] }) <= 1) }
        for old in staying {
            for new in staying where improvesBalance(load, it.nodes, old, new) {
                let couldMove = after.contains {
                    $0.contains(it.nodes[old].id) && !$0.contains(it.nodes[new].id)
                }
                #expect(!couldMove, "the heavier node holds everything already")
            }
        }
    }

    @Test(arguments: 1...40)
    func noNodeBothLosesAndGainsReplicas(seed: Int) {
        // Without zones, only the replicas that the emptier nodes lack are copied.
        let it = Case(seed: seed, hasZones: false, hasWeights: seed % 2 == 0)
        let repaired = Assignment.repaired(it.before, nodes: it.nodes, replicas: it.replicas)
        let lost = it.before.joined().count { member in it.nodes.contains { $0.id == member && !$0.keepsReplicas } }
        #expect(copies(from: it.before, to: repaired) == lost, "a repair replaces what is lost")
        let after = Assignment.balanced(repaired, nodes: it.nodes, replicas: it.replicas)
        let gained = zip(loads(repaired, it.nodes), loads(after, it.nodes)).reduce(0) { $0 + max(0, $1.1 - $1.0) }
        let copied = copies(from: repaired, to: after)
        // A heavy node that is in every replica set of a full node gets its share from a third node.
        if seed % 2 == 1 { #expect(copied == gained) } else { #expect(copied <= gained + gained / 8 + 1) }
    }

    @Test(arguments: 1...40)
    func leadersAreSpreadByWeight(seed: Int) {
        let it = Case(seed: seed, hasZones: false, hasWeights: seed % 2 == 0)
        let after = it.after()
        let leads = leads(after, it.nodes)
        let staying = it.nodes.indices.filter { it.nodes[$0].keepsReplicas }
        if seed % 2 == 1 { return #expect(spread(staying.map { leads[$0] }) <= 1) }
        for old in staying {
            for new in staying where improvesBalance(leads, it.nodes, old, new) {
                let couldSwap = after.contains { $0.first == it.nodes[old].id && $0.contains(it.nodes[new].id) }
                #expect(!couldSwap)
            }
        }
    }

    @Test(arguments: 1...40)
    func aBalancedAssignmentIsUnchanged(seed: Int) {
        let it = Case(seed: seed, hasZones: seed % 3 == 0, hasWeights: seed % 2 == 0)
        let after = it.after()
        #expect(Assignment.balanced(after, nodes: it.nodes, replicas: it.replicas) == after)
        #expect(Assignment.repaired(after, nodes: it.nodes, replicas: it.replicas) == after)
    }

    @Test func theSameClusterGetsTheSameMapInEveryProcess() {
        // Sets and dictionaries have a different order in each process, so a result that depended on it would differ
        // here.
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for seed in 1...60 {
            for member in Case(seed: seed, hasZones: seed % 2 == 0, hasWeights: seed % 3 == 0).after().joined() {
                hash = (hash ^ UInt64(member.rawValue)) &* 0x100_0000_01b3
            }
        }
        #expect(hash == 4_501_522_184_104_659_741)
    }

    @Test func aNodeOfDoubleWeightGetsTwiceTheReplicasAndLeaderships() {
        var all = nodes(5)
        all[4].weight = 200
        let sets = Assignment.initial(nodes: all, partitions: 60, replicas: 3)
        #expect(loads(sets, all) == [30, 30, 30, 30, 60])
        #expect(leads(sets, all) == [10, 10, 10, 10, 20])
    }
}
