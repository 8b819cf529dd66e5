import KVProtocols
import KVReplication
import KVSimulator
import Testing

@Suite struct MembershipTests {
    @Test func aMoveCopiesEverythingBeforeItIsSynced() {
        let script = Script(nodes: 4)
        script.elect()
        let version = script.ask(.put(x, "a"))?.version
        let joint = script.machines[NodeID(1)]?.state.membership.moving(to: [1, 2, 4].map { NodeID($0) })
        guard let joint else {
            Issue.record("no move")
            return
        }
        script.configure(joint, on: [1, 2, 3, 4])
        script.run(milliseconds: 3_000)
        #expect(script.leader == NodeID(1))
        #expect(script.machines[NodeID(1)]?.isSynced == true)
        #expect(script.record(x, on: 4)?.version == version)
        script.configure(joint.finishingMove(), on: [1, 2, 3, 4])
        script.run(milliseconds: 3_000)
        #expect(script.record(x, on: 3) == nil)
        #expect(script.ask(.get(x))?.text == "a")
    }

    /// A record on which two of three members agree is chosen, and together they hold all chosen records. The new
    /// member is therefore filled without querying the other members.
    @Test func aNewMemberIsPopulatedWithoutScanningTheOtherMembers() throws {
        let script = Script(nodes: 4)
        script.elect()
        let keys = (0..<3_000).map { Key(unchecked: Array("key\(1_000_000 + $0)".utf8)) }
        for key in keys { _ = script.ask(.put(key, "a"), at: NodeID(1)) }
        script.settle()
        script.crash(NodeID(3))
        for node in [1, 2, 4] { script.step(NodeID(UInt32(node)), .peerLost(NodeID(3))) }
        var questions: [NodeID: Int] = [:]
        var recentQuestions = 0
        script.loses = { parcel in
            switch parcel.outgoing.message {
            case .walk: questions[parcel.outgoing.to, default: 0] += 1
            case .recentVersions where parcel.outgoing.to == NodeID(4): recentQuestions += 1
            default: break
            }
            return false
        }
        let joint = try #require(
            script.machines[NodeID(1)]?.state.membership.moving(to: [1, 2, 4].map { NodeID($0) }))
        script.configure(joint, on: [1, 2, 4])
        script.run(milliseconds: 6_000)
        let leader = try #require(script.leader.flatMap { script.machines[$0] })
        #expect(leader.isSynced)
        #expect(leader.lagging == [NodeID(3)])
        for key in keys { #expect(script.record(key, on: 4)?.version == script.record(key, on: 1)?.version) }
        #expect(questions[NodeID(1), default: 0] + questions[NodeID(2), default: 0] == 0)
        #expect(questions[NodeID(4), default: 0] <= 2, "it said that it has nothing")
        #expect(recentQuestions == 0, "nor has it changed anything")
    }

    @Test func aRejoiningMemberWipesItsOldData() {
        let script = Script(nodes: 4)
        script.elect()
        script.ask(.put(x, "old"))
        script.isolate(3)
        let first = script.machines[NodeID(1)]?.state.membership ?? .none
        guard let away = first.moving(to: [1, 2, 4].map { NodeID($0) }),
            let back = away.finishingMove().moving(to: [1, 2, 3].map { NodeID($0) })
        else {
            Issue.record("no move")
            return
        }
        script.step(NodeID(3), .membership(back))
        #expect(script.record(x, on: 3) == nil)
        #expect(script.stores[NodeID(3)]?.state.membership == back)
    }

    /// The other members, and the clients with them, would otherwise wait a fifth of a second for the previous leader.
    @Test func aRemovedLeaderTransfersLeadershipImmediately() throws {
        let script = Script(nodes: 4)
        script.elect()
        let joint = try #require(
            script.machines[NodeID(1)]?.state.membership.moving(to: [2, 3, 4].map { NodeID($0) }))
        script.configure(joint, on: [1, 2, 3, 4])
        script.run(milliseconds: 3_000)
        #expect(script.leader == NodeID(1))
        script.configure(joint.finishingMove(), on: [1])
        script.settle()
        #expect(script.leader == NodeID(2))
        #expect(script.machines[NodeID(1)]?.isLeading == false)
    }

    @Test func aLeaderWithNothingInFlightTransfersLeadershipImmediately() throws {
        let script = Script()
        script.elect()
        script.handOver(to: 2)
        script.run(milliseconds: 500)
        let state = try #require(script.machines[NodeID(1)]?.state)
        let header = Header(epoch: state.membership.epoch, ballot: state.promised, purgeEpoch: state.purgeEpoch)
        #expect(script.leader == NodeID(2))
        script.step(NodeID(2), .message(from: NodeID(1), header, .leadershipRequest))
        script.settle()
        #expect(script.leader == NodeID(1))
    }

    @Test func aLeaderFinishesItsWritesBeforeAdoptingANewMembership() {
        let script = Script(nodes: 4)
        script.elect()
        let write = script.ask(.put(x, "a"), at: NodeID(1))
        let joint = script.machines[NodeID(1)]?.state.membership.moving(to: [1, 2, 4].map { NodeID($0) })
        guard let joint else {
            Issue.record("no move")
            return
        }
        script.configure(joint, on: [1])
        #expect(script.machines[NodeID(1)]?.state.membership.epoch == 1)
        #expect(script.responses[script.ask(.put(x, "b"), at: NodeID(1))] == .rejected(.electing))
        script.settle()
        #expect(script.responses[write]?.version != nil)
        #expect(script.machines[NodeID(1)]?.state.membership == joint)
    }

    /// If the other members no longer responded under the older membership, the write could not complete, and all other
    /// writes would wait for it.
    @Test func aWriteCompletesEvenIfFollowersReceiveTheNewMembershipFirst() throws {
        let script = Script(nodes: 4)
        script.elect()
        let first = try #require(script.machines[NodeID(1)]?.state.membership)
        let joint = try #require(first.moving(to: [1, 2, 4].map { NodeID($0) }))
        let write = script.ask(.put(x, "a"), at: NodeID(1))
        script.configure(joint, on: [2, 3, 4])
        #expect(script.machines[NodeID(2)]?.state.membership == first)
        script.settle()
        #expect(script.responses[write]?.version != nil)
        #expect(script.machines[NodeID(1)]?.state.membership == joint, "they told it")
        #expect(script.leader == NodeID(1))
        for node in [2, 3, 4] { #expect(script.machines[NodeID(UInt32(node))]?.state.membership == joint) }
    }

    @Test func followersAdoptANewMembershipIfTheLeaderDoesNotDeliverIt() throws {
        let script = Script(nodes: 4)
        script.elect()
        let first = try #require(script.machines[NodeID(1)]?.state.membership)
        let joint = try #require(first.moving(to: [1, 2, 4].map { NodeID($0) }))
        script.configure(joint, on: [2, 3])
        script.step(NodeID(2), .peerLost(NodeID(1)))
        #expect(script.machines[NodeID(2)]?.state.membership == joint, "its connection closed")
        script.loses = { $0.from == NodeID(3) && $0.outgoing.to == NodeID(1) || $0.from == NodeID(2) }
        script.run(milliseconds: 500)
        #expect(script.machines[NodeID(3)]?.state.membership == first, "it hears the leader")
        script.run(milliseconds: 500)
        #expect(script.machines[NodeID(3)]?.state.membership == joint)
    }

    /// The other members must not have to wait for a departed leader to deliver the membership that removes it.
    @Test func aRemovedLeaderSendsTheNewMembershipToItsPeers() throws {
        let script = Script(nodes: 4)
        script.elect()
        script.ask(.put(x, "a"))
        let first = try #require(script.machines[NodeID(1)]?.state.membership)
        let joint = try #require(first.moving(to: [2, 3, 4].map { NodeID($0) }))
        script.configure(joint, on: [1, 2, 3, 4])
        script.run(milliseconds: 3_000)
        let leader = try #require(script.leader)
        let final = joint.finishingMove()
        script.configure(final, on: [2, 3, 4])
        script.configure(final, on: [leader.rawValue])
        script.settle()
        for node in [2, 3, 4] { #expect(script.machines[NodeID(UInt32(node))]?.state.membership == final) }
        script.run(milliseconds: 300)
        #expect(script.ask(.get(x))?.text == "a")
    }

    @Test func writesFromALeaderWithAnOlderMembershipAreNotAccepted() {
        let script = Script(nodes: 4)
        script.elect()
        let joint = script.machines[NodeID(1)]?.state.membership.moving(to: [1, 2, 4].map { NodeID($0) })
        guard let joint else {
            Issue.record("no move")
            return
        }
        script.loses = { if case .install = $0.outgoing.message { true } else { false } }
        for node in [2, 3].map({ NodeID($0) }) {
            script.step(node, .peerLost(NodeID(1)))
            script.step(node, .membership(joint))
            script.step(node, .peerBack(NodeID(1)))
            #expect(script.machines[node]?.state.membership == joint)
        }
        let write = script.ask(.put(x, "a"), at: NodeID(1))
        script.settle()
        #expect(script.responses[write] == nil)
        #expect(script.record(x, on: 2) == nil)
    }

    @Test func aLaggingMemberIsRepairedByAFullKeyComparison() {
        let script = Script()
        script.elect()
        script.isolate(3)
        script.step(NodeID(1), .peerLost(NodeID(3)))
        script.ask(.put(x, "a"))
        script.ask(.put(y, "b"))
        // The next leader remembers no proposal, so digests reveal the difference.
        script.crash(NodeID(1))
        script.start(NodeID(1))
        script.loses = { _ in false }
        script.run(milliseconds: 8_000)
        #expect(script.record(x, on: 3) == script.record(x, on: 1))
        #expect(script.record(y, on: 3) == script.record(y, on: 1))
        #expect(script.leader.flatMap { script.machines[$0]?.lagging } == [])
    }

    @Test func aTombstoneIsPurgedOnceAllMembersHaveItAndLateDuplicatesAreIgnored() {
        let script = Script()
        script.elect()
        var late: Script.Parcel?
        script.loses = { parcel in
            if case .accept = parcel.outgoing.message, parcel.outgoing.to == NodeID(3), late == nil { late = parcel }
            return false
        }
        script.ask(.put(x, "ghost"))
        script.ask(.delete(x, .none))
        script.run(milliseconds: 4_000)
        for node in [1, 2, 3] as [UInt32] {
            #expect(script.record(x, on: node) == nil)
            #expect(script.stores[NodeID(node)]?.state.purgeEpoch == 1)
        }
        guard let late else {
            Issue.record("nothing was caught")
            return
        }
        script.deliver(late)
        #expect(script.record(x, on: 3) == nil)
    }

    @Test func aTombstoneIsKeptWhileAMemberIsUnreachable() {
        let script = Script()
        script.elect()
        script.ask(.put(x, "a"))
        script.isolate(3)
        script.ask(.delete(x, .none))
        script.run(milliseconds: 4_000)
        #expect(script.record(x, on: 1)?.isTombstone == true)
    }

    @Test(arguments: [true, false]) func aCorruptRecordIsReadFromPeersAndRepaired(wholly: Bool) {
        let script = Script()
        script.elect()
        script.ask(.put(x, "a"))
        script.stores[NodeID(1)]?.corrupt(x, wholly: wholly)
        #expect(script.ask(.get(x))?.text == "a")
        #expect(script.record(x, on: 1)?.value == Array("a".utf8))
    }

    /// The case of seed 3914 of `swarm`: the response predates the leader's write, and would make it lose that write. A
    /// leader that remembers its own write rejects the response in any case, but after many other writes it no longer
    /// remembers.
    @Test(arguments: [0, 512]) func aResponseToAnEarlierQueryForAKeyIsIgnored(recentChanges: Int) {
        func isKnown(_ parcel: Script.Parcel) -> Bool {
            if parcel.from == NodeID(2), case .queryResult = parcel.outgoing.message { true } else { false }
        }
        var settings = MachineSettings()
        settings.recentChanges = recentChanges
        let script = Script(settings: settings)
        script.elect()
        script.ask(.put(x, "a"))
        script.stores[NodeID(1)]?.corrupt(x, wholly: true)
        var early: [Script.Parcel] = []
        script.loses = { parcel in
            if isKnown(parcel) { early.append(parcel) }
            return false
        }
        #expect(script.ask(.get(x))?.text == "a")
        script.isolate(3)
        #expect(script.ask(.put(x, "b"))?.version != nil)
        // More than the last changes, which are remembered in any case.
        for number in 0..<(recentChanges == 0 ? 70 : 0) { script.ask(.put(RecentTests.key(number), "v")) }
        script.stores[NodeID(1)]?.corrupt(x, wholly: true)
        script.loses = isKnown
        let read = script.ask(.get(x), at: NodeID(1))
        script.settle()
        #expect(early.count == 1)
        for parcel in early { script.deliver(parcel) }
        script.settle()
        #expect(script.responses[read] == nil)
        script.loses = { _ in false }
        script.run(milliseconds: 1_000)
        #expect(script.responses[read]?.text == "b")
    }

    @Test func aCorruptMemberHasNoVote() {
        let script = Script()
        script.elect()
        script.isolate(3)
        script.ask(.put(x, "a"))
        // Nodes 1 and 2 hold the key. With node 1 gone and node 2's record corrupt, no member may report it as absent.
        script.crash(NodeID(1))
        script.stores[NodeID(2)]?.corrupt(x, wholly: true)
        script.loses = { _ in false }
        script.run(milliseconds: 3_000)
        let leader = script.leader ?? NodeID(2)
        let read = script.ask(.get(x), at: leader)
        script.run(milliseconds: 2_000)
        #expect(script.responses[read] == nil)
        script.start(NodeID(1))
        script.run(milliseconds: 1_000)
        #expect(script.responses[read]?.text == "a")
    }
}
