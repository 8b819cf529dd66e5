import KVPlacement
import KVProtocols
import Testing

/// Nodes 1 and 2 are on the first machine, 3 and 4 on the second, and 5 and 6 on the third.
@Suite struct ZoneIsolationTests {
    private func ids(_ numbers: [UInt32]) -> [NodeID] { numbers.map { NodeID($0) } }
    private func zone(_ node: UInt32) -> String { "rack/m\((node + 1) / 2)" }

    private func nodes(_ count: UInt32) -> [PlacementNode] {
        (1...count).map { PlacementNode(id: NodeID($0), zone: zone($0)).withZoneIsolation(true) }
    }

    private func step(
        from members: [UInt32], movingTo target: [UInt32]? = nil, lost: [UInt32] = [], draining: [UInt32] = [],
        full: [UInt32] = [], corrupt: [UInt32] = []
    ) -> MovePlanner.Step? {
        let start = Membership(initial: ids(members))
        let nodes: [MovePlanner.Node] = (1...6).map { (number: UInt32) in
            var node = MovePlanner.Node(
                id: NodeID(number), zone: zone(number),
                condition: lost.contains(number) ? .lost : full.contains(number) ? .suspect : .up,
                isDraining: draining.contains(number))
            node.requiresDistinctZone = true
            return node
        }
        var input = MovePlanner.Input(
            partitions: [target.flatMap { start.moving(to: ids($0)) } ?? start], nodes: nodes, policy: .standard,
            leaders: [nil])
        if !corrupt.isEmpty { input.quarantinedNodes[0] = Set(ids(corrupt)) }
        var planner = MovePlanner()
        return planner.plan(input).first
    }

    private func members(_ step: MovePlanner.Step?) -> [UInt32]? { step?.membership.members.map(\.rawValue).sorted() }

    @Test func theFirstMapHasOneReplicaPerZone() {
        #expect(Assignment.initial(nodes: nodes(4), partitions: 8, replicas: 3).allSatisfy { $0.count == 2 })
        let sets = Assignment.initial(nodes: nodes(6), partitions: 8, replicas: 3)
        #expect(sets.allSatisfy { Set($0.map { zone($0.rawValue) }).count == 3 })
    }

    @Test func aFailedReplicaIsReplacedOnlyWithinItsZone() {
        #expect(members(step(from: [1, 3, 5], lost: [1])) == [2, 3, 5])
        #expect(step(from: [1, 3, 5], lost: [1, 2]) == nil)
        #expect(members(step(from: [1, 3, 5], lost: [1, 2], draining: [3])) == [1, 4, 5])
    }

    @Test func aDrainingMemberIsKeptIfNoOtherMemberIsInItsZone() {
        #expect(members(step(from: [1, 3, 5], draining: [1, 3], full: [4])) == [2, 3, 5])
    }

    @Test func aRetargetedMoveDoesNotReuseAPreviousMemberInAnOccupiedZone() {
        #expect(members(step(from: [1, 3, 5], movingTo: [2, 3, 5], lost: [3])) == [2, 4, 5])
    }

    @Test func aMoveWithinAZoneIsRevertedForACorruptReplica() {
        let next = step(from: [1, 3, 5], movingTo: [2, 3, 5], corrupt: [3])
        #expect(next?.kind == .revert && members(next) == [1, 3, 5])
    }

    @Test func replicasThatShareAZoneAreSeparatedWithoutShrinkingTheSetOrSharingAnotherZone() {
        let crowded: [[NodeID]] = Array(repeating: ids([1, 2, 3]), count: 4)
        let separated = Assignment.balanced(crowded, nodes: nodes(6), replicas: 3)
        #expect(!separated.contains(where: ZoneIsolation(nodes(6)).hasMembersInSameZone))
        let kept = Assignment.balanced(crowded, nodes: nodes(4), replicas: 3)
        #expect(kept.allSatisfy { $0.count == 3 && Set($0).isSuperset(of: ids([1, 2])) })
        #expect(step(from: [1, 2, 3], lost: [1, 5, 6]) == nil)
    }
}
