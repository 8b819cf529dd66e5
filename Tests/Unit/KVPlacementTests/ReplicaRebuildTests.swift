import KVPlacement
import KVProtocols
import Testing

@Suite struct ReplicaRebuildTests {
    private let whole = Membership(initial: [1, 2, 3].map { NodeID($0) })

    private func next(
        _ membership: Membership, corrupt: [UInt32], down: [UInt32] = [], lagging: [UInt32] = [], nodes: UInt32 = 3
    ) -> Membership? {
        var input = MovePlanner.Input(
            partitions: [membership],
            nodes: (1...nodes).map { .init(id: NodeID($0), condition: down.contains($0) ? .down : .up) },
            policy: .standard,
            leaders: [
                .init(epoch: membership.epoch, isSynced: true, node: NodeID(2), lagging: lagging.map { NodeID($0) })
            ])
        input.quarantinedNodes[0] = Set(corrupt.map { NodeID($0) })
        var planner = MovePlanner()
        return planner.plan(input).first?.membership
    }

    @Test func `a corrupt replica leaves and joins again without a smaller membership in between`() throws {
        let leaving = try #require(next(whole, corrupt: [1]))
        #expect(leaving.members.map(\.rawValue) == [2, 3] && leaving.previous == whole.members)
        #expect(next(leaving, corrupt: [1], lagging: [2]) == nil, "the leader has not passed its integrity check")
        let joining = try #require(next(leaving, corrupt: [1]))
        #expect(joining.members.map(\.rawValue) == [2, 3, 1] && joining.previous == leaving.members)
        #expect(joining.joinEpoch(of: NodeID(1)) == joining.epoch)
        #expect(next(leaving, corrupt: [], down: [1]) == joining, "also after a restart of the controller")
    }

    @Test func `a corrupt replica is kept while its peers cannot rebuild it`() {
        #expect(next(whole, corrupt: [1], down: [3]) == nil)
        #expect(next(whole, corrupt: [1, 2, 3]) == nil)
        #expect(next(Membership(initial: [NodeID(1)]), corrupt: [1]) == nil)
    }

    @Test func `a move drops a corrupt replica in place of an intact one`() throws {
        let move = try #require(whole.moving(to: [1, 2, 4].map { NodeID($0) }))
        #expect(next(move, corrupt: [1], nodes: 4)?.members.map(\.rawValue) == [2, 4, 3])
    }
}
