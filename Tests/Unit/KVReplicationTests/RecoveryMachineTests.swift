import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// Rule 11 on the members' side: the fence, and the move that a recovery begins with.
@Suite struct RecoveryMachineTests {
    private static let epoch: UInt64 = 1_000_000

    private func recovered(_ members: [UInt32], from previous: [UInt32]) -> Membership {
        let nodes = Set(members + previous).map { Membership.Joined(node: NodeID($0), epoch: 0) }
        return Membership(
            epoch: Self.epoch, members: members.map { NodeID($0) }, previous: previous.map { NodeID($0) },
            joined: nodes,
            quorum: ReplicationPolicy.standard.quorum, previousQuorum: .recovery)
    }

    /// Restores all machines from backups that were taken one at a time, so that only the last has the newest writes.
    private func putBack() -> Script {
        let script = Script(nodes: 4)
        script.elect()
        script.ask(.put(x, "evening"))
        let evening = script.stores
        script.ask(.put(x, "night"))
        script.ask(.put(y, "only here"))
        let night = script.stores
        for _ in 0..<3 { script.ask(.put(x, "morning")) }
        for node in script.nodes { script.crash(node) }
        script.bag.removeAll()
        for number in 1...4 as ClosedRange<UInt32> {
            script.stores[NodeID(number)] = (number == 3 ? night : evening)[NodeID(number)]
            script.start(NodeID(number))
        }
        return script
    }

    @Test func theNewestSurvivingVersionWinsEvenIfOnlyOneReplicaHasIt() throws {
        let script = putBack()
        script.configure(recovered([1, 2, 4], from: [1, 2, 3]), on: [1, 2, 3, 4])
        script.run(milliseconds: 5_000)
        let leader = try #require(script.leader.flatMap { script.machines[$0] })
        #expect(leader.isSynced)
        #expect(leader.leadingBallot?.counter ?? 0 > Self.epoch, "no version is given twice")
        #expect(script.ask(.get(x))?.text == "night")
        script.configure(leader.state.membership.finishingMove(), on: [1, 2, 3, 4])
        script.run(milliseconds: 3_000)
        #expect(script.ask(.get(x))?.text == "night")
        #expect(script.ask(.get(y))?.text == "only here")
        #expect(script.record(y, on: 3) == nil)
    }

    /// Node 3 alone survives, and a recovery adds nodes 4 and 5, which come first in the order of preference.
    private func addMembers(withoutSpace numbers: [UInt32]) -> Script {
        let script = Script(nodes: 5)
        script.elect()
        script.ask(.put(x, "kept"))
        for number in [1, 2] as [UInt32] { script.crash(NodeID(number)) }
        for number in numbers { script.stores[NodeID(number)]?.hasSpaceForMoves = false }
        script.configure(recovered([4, 5, 3], from: [3]), on: [3, 4, 5])
        return script
    }

    @Test(arguments: [([], 4), ([4], 5), ([4, 5], 3)] as [([UInt32], UInt32)])
    func anAddedMemberWithoutSpaceFetchesNothingAndLetsAnotherLead(withoutSpace: [UInt32], leader: UInt32) {
        let script = addMembers(withoutSpace: withoutSpace)
        // A node drops these messages before they reach its machine.
        script.loses = { parcel in
            switch parcel.outgoing.message {
            case .copy, .copyAll: withoutSpace.contains(parcel.outgoing.to.rawValue)
            default: false
            }
        }
        script.run(milliseconds: 5_000)
        #expect(script.leader == NodeID(leader))
        for number in withoutSpace { #expect(script.record(x, on: number) == nil) }
        script.loses = { _ in false }
        script.run(milliseconds: 5_000)
        #expect(script.ask(.get(x))?.text == "kept")
    }

    @Test func anAddedMemberThatLackedSpaceLeadsIfNoOtherMemberDoes() {
        let script = addMembers(withoutSpace: [4])
        script.loses = { parcel in
            if case .preVote = parcel.outgoing.message { parcel.from != NodeID(4) } else { false }
        }
        script.run(milliseconds: 5_000)
        #expect(script.record(x, on: 4) == nil)
        script.stores[NodeID(4)]?.hasSpaceForMoves = true
        script.run(milliseconds: 5_000)
        #expect(script.leader == NodeID(4) && script.ask(.get(x))?.text == "kept")
    }

    @Test func noLeaderIsElectedUntilEveryReplicaHasResponded() {
        let script = putBack()
        script.isolate(3)
        script.configure(recovered([1, 2, 4], from: [1, 2, 3]), on: [1, 2, 3, 4])
        script.run(milliseconds: 5_000)
        #expect(script.leader == nil)
        script.loses = { _ in false }
        script.run(milliseconds: 5_000)
        #expect(script.ask(.get(y))?.text == "only here")
    }

    /// A member's report about itself stays true until the recovery's own membership arrives.
    @Test func aFencedMemberAdoptsNoMembershipFromALowerEpoch() throws {
        let script = Script(nodes: 4)
        script.elect()
        let joint = try #require(
            script.machines[NodeID(1)]?.state.membership.moving(to: [1, 2, 4].map { NodeID($0) }))
        // Member 2 leaves it to its leader to adopt the new membership, and the leader first lets a write complete.
        script.configure(joint, on: [2])
        let write = script.ask(.put(x, "a"), at: NodeID(1))
        script.configure(joint, on: [1])
        for node in script.nodes { script.step(node, .fence(Self.epoch)) }
        script.configure(joint, on: [1, 2, 3])
        script.run(milliseconds: 5_000)
        for number in 1...3 as ClosedRange<UInt32> {
            #expect(script.machines[NodeID(number)]?.state.membership.epoch == 1)
        }
        #expect(script.responses[write]?.version != nil)
        #expect(script.ask(.put(x, "b"))?.version != nil, "clients are served meanwhile")
        script.configure(recovered([1, 2, 3], from: [1, 2, 3]), on: [1, 2, 3])
        script.run(milliseconds: 3_000)
        #expect(script.ask(.get(x))?.text == "b")
    }
}
