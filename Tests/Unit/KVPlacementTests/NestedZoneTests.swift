import KVPlacement
import KVProtocols
import Testing

@Suite struct NestedZoneTests {
    /// Each rack has machines named m0 and m1, with two nodes each.
    private func nodes(racks: Int) -> [PlacementNode] {
        (0..<4 * racks).map { PlacementNode(id: NodeID(UInt32($0 + 4)), zone: "r\($0 / 4)/m\($0 / 2 % 2)") }
    }

    private func expectSpread(_ sets: [[NodeID]], racks: Int) {
        for members in sets {
            #expect(Set(members).count == 3)
            #expect(Set(members.map { $0.rawValue / 4 }).count == min(3, racks))
            #expect(Set(members.map { $0.rawValue / 2 }).count == min(3, 2 * racks))
        }
    }

    @Test(arguments: 1...4) func replicasSpreadOverRacksAndThenMachines(racks: Int) {
        var nodes = nodes(racks: racks)
        let first = Assignment.initial(nodes: nodes, partitions: 48, replicas: 3)
        let crowded = Array(repeating: nodes.prefix(3).map(\.id), count: 48)
        for sets in [first, Assignment.balanced(crowded, nodes: nodes, replicas: 3)] {
            expectSpread(sets, racks: racks)
            #expect(nodes.allSatisfy { node in sets.count { $0.contains(node.id) } == 36 / racks })
            #expect(Assignment.balanced(sets, nodes: nodes, replicas: 3) == sets)
        }
        let five = Assignment.initial(nodes: nodes, partitions: 48, replicas: 5)
        expectSpread(Assignment.repaired(five, nodes: nodes, replicas: 3), racks: racks)
        let failed = nodes.removeFirst().id
        let repaired = Assignment.repaired(first, nodes: nodes, replicas: 3)
        expectSpread(repaired, racks: racks)
        #expect(!repaired.joined().contains(failed))
    }

    @Test func aZoneContainsItsSubzonesButNotLongerNames() {
        let nodes = ["r1", "r1/m1", "r10/m1"].enumerated().map { PlacementNode(id: NodeID(UInt32($0 + 1)), zone: $1) }
        #expect(Assignment.initial(nodes: nodes, partitions: 6, replicas: 2).allSatisfy { $0.contains(NodeID(3)) })
    }
}
