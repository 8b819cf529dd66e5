import KVProtocols
import Testing

/// How a move ends when its new replicas run out of space.
@Suite struct AddedMemberTests {
    private func ids(_ numbers: UInt32...) -> [NodeID] { numbers.map { NodeID($0) } }

    private func move(from previous: [NodeID], to members: [NodeID], previousQuorum: Quorum) -> Membership {
        Membership(
            epoch: 2, members: members, previous: previous, joined: [], quorum: ReplicationPolicy.standard.quorum,
            previousQuorum: previousQuorum)
    }

    @Test(arguments: [1, 2, 3]) func `an ordinary move to a full node is reverted, even with few previous replicas`(
        count: Int
    ) throws {
        let (previous, quorum) = (Array(ids(1, 2, 3).prefix(count)), ReplicationPolicy.standard.quorum)
        let membership = move(from: previous, to: ids(1, 4, 5), previousQuorum: quorum)
        let next = try #require(membership.withoutFullAddedMembers([NodeID(4)]))
        #expect(next.members == previous && !next.isJoint && next.quorum == quorum && next.epoch == 3)
        #expect(membership.withoutFullAddedMembers([NodeID(1)]) == nil)
    }

    @Test func `a recovery continues without a full node if a remaining member has the data`() throws {
        let membership = move(from: ids(1), to: ids(1, 4, 5), previousQuorum: .recovery)
        let next = try #require(membership.withoutFullAddedMembers([NodeID(4)]))
        #expect(next.members == ids(1, 5) && next.previous == ids(1) && next.previousQuorum == .recovery)
        #expect(
            move(from: ids(1), to: ids(4, 5), previousQuorum: .recovery).withoutFullAddedMembers([NodeID(4)]) == nil)
    }
}
