import KVPlacement
import KVProtocols
import Testing

/// Which memberships a recovery begins with.
@Suite struct RecoveryPlanTests {
    private static let epoch: UInt64 = 1_000_000
    private let nodes = (1...5 as ClosedRange<UInt32>).map { NodeID($0) }

    private func map(_ membership: Membership, epoch: UInt64 = 9) -> ClusterMap {
        ClusterMap(
            cluster: 7, name: "test", epoch: epoch, policy: .standard,
            nodes: nodes.map {
                NodeInfo(id: $0, name: "worker\($0)", address: "", peerAddress: "", incarnation: 1, boot: 1)
            }, partitions: [membership])
    }

    private func witness(_ number: UInt32, _ membership: Membership, isRestored: Bool = false)
        -> RecoveryPlan.ReportingNode
    {
        RecoveryPlan.ReportingNode(
            node: PlacementNode(id: NodeID(number)), isRestored: isRestored,
            holdings: Holdings(
                fence: Self.epoch, map: nil,
                partitions: [
                    Holdings.Partition(
                        partition: PartitionID(0), membership: membership, ballot: 3, hasRecords: true)
                ]))
    }

    private func plan(_ map: ClusterMap, _ witnesses: [RecoveryPlan.ReportingNode]) throws -> (RecoveryPlan, Membership)
    {
        let plan = RecoveryPlan(epoch: Self.epoch, maps: [map], reporters: witnesses)
        return (plan, try #require(plan.partitions.first))
    }

    @Test func recoveryKeepsTheMembersAndReadsFromEveryNodeThatResponded() throws {
        let membership = Membership(initial: [NodeID(2), NodeID(1), NodeID(3)])
        let (plan, next) = try plan(map(membership), [witness(1, membership), witness(2, membership)])
        #expect(plan.incompletePartitions.isEmpty && plan.droppedNodes.isEmpty)
        #expect(next.members == membership.members)
        #expect(next.previous == [NodeID(1), NodeID(2)] && next.previousQuorum == .recovery)
        #expect(next.quorum == ReplicationPolicy.standard.quorum)
        #expect(next.joined.allSatisfy { $0.epoch == 1 })
        // A single replica may hold a chosen record, so all of them are needed.
        #expect(!next.isReadQuorum([NodeID(1), NodeID(3)], policy: .standard))
    }

    @Test func aRestoredReplicaIsNotASourceIfItsPeersHaveAllTheData() throws {
        let membership = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])
        let (plan, next) = try plan(
            map(membership),
            [witness(1, membership), witness(2, membership), witness(3, membership, isRestored: true)])
        #expect(plan.incompletePartitions.isEmpty)
        #expect(next.previous == [NodeID(1), NodeID(2)])
        #expect(next.joinEpoch(of: NodeID(3)) == Self.epoch, "it drops what it has and is given the rest")
    }

    @Test func bothMemberSetsMustRespondDuringAMove() throws {
        let membership = try #require(
            Membership(initial: [NodeID(1), NodeID(2), NodeID(3)]).moving(to: [NodeID(1), NodeID(4), NodeID(5)]))
        let all = (1...5 as ClosedRange<UInt32>).map { witness($0, membership) }
        let (whole, next) = try plan(map(membership), all)
        #expect(whole.incompletePartitions.isEmpty)
        #expect(next.members == [NodeID(1), NodeID(4), NodeID(5)] && next.previous == nodes)
        let (part, _) = try plan(map(membership), Array(all.prefix(3)))
        #expect(part.incompletePartitions == [0] && part.droppedNodes == [NodeID(4), NodeID(5)])
    }

    @Test func aNodesMembershipIsUsedIfItIsNewerThanEveryMap() throws {
        let old = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])
        let new = try #require(old.moving(to: [NodeID(1), NodeID(2), NodeID(4)]))
        let witnesses = [witness(1, old), witness(2, new), witness(3, old), witness(4, new)]
        let (_, next) = try plan(map(old), witnesses)
        #expect(next.members == new.members)
    }

    @Test func withAWriteQuorumOfAllOneIntactReplicaSuffices() throws {
        let membership = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)], quorum: Quorum(write: 3, read: 1))
        let restored = witness(2, membership, isRestored: true)
        let (plan, next) = try plan(map(membership), [witness(1, membership), restored, witness(4, .none)])
        #expect(
            plan.incompletePartitions.isEmpty && plan.partitionsWithoutQuorum == [0]
                && plan.droppedNodes == [NodeID(2), NodeID(3)])
        #expect(next.members == [NodeID(1), NodeID(2), NodeID(4)] && next.previous == [NodeID(1), NodeID(2)])
        #expect(next.joined.map(\.epoch) == [1, Self.epoch, Self.epoch])
    }

    @Test func restoredQuarantinedAndRebuildingReplicasAreNotIntact() throws {
        let membership = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)], quorum: Quorum(write: 3, read: 1))
        var corrupt = witness(1, membership)
        corrupt.holdings.partitions[0].isQuarantined = true
        for survivor in [corrupt, witness(1, membership, isRestored: true)] {
            #expect(try plan(map(membership), [survivor]).0.incompletePartitions == [0])
        }
        let evicted = try #require(membership.moving(to: [NodeID(2), NodeID(3)])).finishingMove()
        let rebuilding = try #require(evicted.moving(to: membership.members))
        #expect(try plan(map(rebuilding), [witness(1, rebuilding)]).0.incompletePartitions == [0])
    }

    @Test(arguments: [true, false]) func bothQuorumSizesApplyDuringAPolicyChange(isRaised: Bool) throws {
        let sizes = [Quorum(write: 2, read: 2), Quorum(write: 3, read: 1)]
        let old = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)], quorum: sizes[isRaised ? 0 : 1])
        let changing = try #require(old.moving(to: old.members, quorum: sizes[isRaised ? 1 : 0]))
        #expect(try plan(map(changing), [witness(1, changing)]).0.incompletePartitions == [0])
        #expect(try plan(map(changing), [witness(1, changing), witness(2, changing)]).0.partitionsWithoutQuorum == [0])
    }

    @Test func noReplicaIsWipedWhenRecoveringFromMixedBackups() throws {
        let membership = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])
        let copies = [witness(1, membership, isRestored: true), witness(5, .none, isRestored: true)]
        let (plan, next) = try plan(map(membership), copies)
        #expect(plan.incompletePartitions == [0] && plan.droppedNodes == [NodeID(2), NodeID(3)])
        #expect(next.members == [NodeID(1), NodeID(5)] && next.previous == [NodeID(1), NodeID(5)])
        #expect(next.joined.allSatisfy { $0.epoch == 0 })
    }

    @Test(arguments: [true, false]) func anEmptyCopyIsLostIfThePartitionHasMovedToItsNode(isRestored: Bool) throws {
        let first = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])
        let moved = try #require(first.moving(to: [NodeID(1), NodeID(2), NodeID(4)])).finishingMove()
        for number: UInt32 in [1, 4] {
            var empty = witness(number, moved, isRestored: isRestored)
            empty.holdings.partitions[0].hasRecords = false
            let plan = try plan(map(moved), [empty]).0
            #expect(plan.incompletePartitions == [0])
            #expect(plan.lostPartitions == (isRestored && number == 4 ? [0] : []))
        }
    }
}
