import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// Message orders that random seeds hit too rarely to rely on.
@Suite struct RareOrderTests {
    /// The messages by which a new leader syncs all keys in bulk. Without them, it queries each key separately.
    private static func isSync(_ parcel: Script.Parcel) -> Bool {
        switch parcel.outgoing.message {
        case .walk, .walked, .recentVersions, .recentVersionsFound: parcel.from != parcel.outgoing.to
        default: false
        }
    }

    private static func isAccept(_ parcel: Script.Parcel) -> Bool {
        if case .accept = parcel.outgoing.message { true } else { false }
    }

    @Test func aTransactionAwaitsOnlyTheMembersThatHaveNotStoredIt() {
        let script = Script()
        script.elect()
        script.stuckDisks = [NodeID(2), NodeID(3)]
        let writes = Transaction(tests: [], then: [.put(x, "1"), .put(y, "2")], otherwise: [])
        _ = script.ask(.transaction(writes), at: NodeID(1))
        script.run(milliseconds: 100)
        #expect(script.machines[NodeID(1)]?.awaitedMembers == [NodeID(2), NodeID(3)])
    }

    /// Nodes 1 and 3 have no link. Both lead for a moment, and each needs node 2.
    @Test func twoLeadersWithoutALinkDoNotKeepDeposingEachOther() throws {
        let script = Script()
        script.elect()
        let first = try #require(script.machines[NodeID(1)]?.leadingBallot)
        script.loses = { Set([$0.from, $0.outgoing.to]) == [NodeID(1), NodeID(3)] }
        script.step(NodeID(3), .message(from: NodeID(1), Header(epoch: 1, ballot: first, purgeEpoch: 0), .handOver))
        script.run(milliseconds: 2_000)
        let ballots = script.nodes.compactMap { script.machines[$0]?.leadingBallot }
        script.run(milliseconds: 5_000)
        #expect(ballots.count == 1 && ballots != [first])
        #expect(script.nodes.compactMap { script.machines[$0]?.leadingBallot } == ballots)
    }

    /// The other members agree, and the leader gets a request before its own disk has responded. Its own record, which
    /// is newer than theirs and not chosen, is therefore not among the responses.
    @Test func aRecordThatOnlyTheLeaderHasIsNotReturned() {
        let script = Script()
        script.elect()
        script.ask(.put(x, "chosen"))
        #expect(readWhereTheLeaderAloneHoldsANewerOne(script)?.text == "chosen")
    }

    /// The leader writes a record that reaches no other member, restarts, becomes leader again, and gets a read of the
    /// record before its disk has responded.
    private func readWhereTheLeaderAloneHoldsANewerOne(_ script: Script) -> Outcome? {
        script.loses = Self.isAccept
        _ = script.ask(.put(x, "alone"), at: NodeID(1))
        script.settle()
        script.crash(NodeID(1))
        script.loses = Self.isSync
        script.start(NodeID(1))
        script.run(milliseconds: 200)
        #expect(script.leader == NodeID(1))
        #expect(script.record(x, on: 1)?.value == Array("alone".utf8))
        script.stuckDisks = [NodeID(1)]
        let read = script.ask(.get(x), at: NodeID(1))
        script.settle()
        return script.responses[read]
    }

    /// Two leaders each leave a record only on their own disk. Once the older record has been returned, the newer one
    /// must not come back. The older one therefore needs a new version, even where it could be copied to both sets of a
    /// move.
    @Test func anUncommittedRecordIsReproposedDuringAMove() {
        let script = Script(nodes: 4)
        script.elect()
        let joint = script.machines[NodeID(1)]?.state.membership.moving(to: [1, 2, 4].map { NodeID($0) })
        guard let joint else {
            Issue.record("no move")
            return
        }
        script.configure(joint, on: [1, 2, 3, 4])
        script.run(milliseconds: 3_000)
        #expect(script.leader == NodeID(1))
        script.loses = Self.isAccept
        _ = script.ask(.put(x, "one"), at: NodeID(1))
        script.settle()
        script.crash(NodeID(1))
        script.handOver(to: 3)
        #expect(script.leader == NodeID(3))
        _ = script.ask(.put(x, "three"), at: NodeID(3))
        script.settle()
        script.crash(NodeID(3))

        script.loses = { _ in false }
        script.start(NodeID(1))
        script.handOver(to: 2)
        script.step(NodeID(2), .peerLost(NodeID(3)))
        #expect(script.leader == NodeID(2))
        #expect(script.ask(.get(x))?.text == "one")
        script.crash(NodeID(2))
        script.start(NodeID(3))
        script.handOver(to: 3)
        script.step(NodeID(3), .peerLost(NodeID(2)))
        #expect(script.leader == NodeID(3))
        #expect(script.ask(.get(x))?.text == "one")
    }

    @Test func confirmationsFromEarlierRoundsAreIgnored() throws {
        let policy = try ReplicationPolicy(replicas: 5, write: 3, read: 3)
        let script = Script(nodes: 5, members: [1, 2, 3, 4, 5], policy: policy)
        script.elect()
        script.ask(.put(x, "old"))
        script.loses = { ($0.from.rawValue <= 2) != ($0.outgoing.to.rawValue <= 2) }
        script.handOver(to: 3)
        let write = script.ask(.put(x, "new"), at: NodeID(3))
        let read = script.ask(.get(x), at: NodeID(1))
        script.settle()
        #expect(script.responses[write]?.version != nil)
        #expect(script.responses[read] == nil)
    }

    @Test func aBarrierWaitsForALeadershipConfirmationAfterItsArrival() {
        let script = Script()
        script.elect()
        script.ask(.put(x, "old"))
        var late: [Script.Parcel] = []
        script.loses = { parcel in
            guard case .confirmed = parcel.outgoing.message else { return false }
            late.append(parcel)
            return true
        }
        let early = script.ask(.get(x), at: NodeID(1))
        script.settle()
        script.isolate(1)
        script.handOver(to: 2)
        let write = script.ask(.put(x, "new"), at: NodeID(2))
        script.settle()
        #expect(script.responses[write]?.version != nil)
        let barrier = script.ask(.barrier, at: NodeID(1))
        for parcel in late { script.deliver(parcel) }
        script.settle()
        #expect(script.responses[early]?.text == "old")
        #expect(script.responses[barrier] == nil)
    }

    /// A broken or hostile peer sends numbers that no cluster reaches, and that would overflow when incremented.
    @Test func implausiblyLargeCountersInMessagesAreIgnored() throws {
        let script = Script()
        script.elect()
        let state = try #require(script.machines[NodeID(1)]?.state)
        let highest = Ballot(counter: .max, node: NodeID(2))
        let rejection = Rejection(
            reason: .purgeEpoch, promised: highest, epoch: state.membership.epoch, purgeEpoch: .max)
        let epoch = state.membership.epoch
        for (ballot, purgeEpoch) in [(highest, 0), (state.promised, .max), (state.promised, 0)] as [(Ballot, UInt64)] {
            let header = Header(epoch: epoch, ballot: ballot, purgeEpoch: purgeEpoch)
            for message in [
                .preVote(state.membership, isForced: false), .prepare(state.membership, isForced: false),
                .confirm(round: .max), .confirmed(round: .max), .accepted(sequence: .max), .rejected(rejection),
                .handOver,
                .resigned,
            ] as [Message] {
                for node in script.nodes { script.step(node, .message(from: NodeID(2), header, message)) }
            }
        }
        script.crash(NodeID(1))
        script.run(milliseconds: 3_000)
        script.start(NodeID(1))
        script.run(milliseconds: 3_000)
        #expect(script.ask(.put(x, "a"))?.version != nil)
        #expect(script.ask(.delete(x, .none))?.version != nil)
        script.run(milliseconds: 5_000)
        #expect(script.record(x, on: 1) == nil, "the tombstone is purged, under the next purge epoch")
        #expect(script.ask(.put(x, "b"))?.version != nil)
    }

    /// Only the leader, whose disk is slow to respond, has a record of the key, so it was never chosen.
    @Test func aKeyThatOnlyTheLeaderHasIsOverwrittenAndReadAsAbsent() {
        let script = Script()
        script.elect()
        let response = readWhereTheLeaderAloneHoldsANewerOne(script)
        guard case .absent? = response else {
            Issue.record("\(String(describing: response)) instead of nothing")
            return
        }
        for node in 1...3 as ClosedRange<UInt32> { #expect(script.record(x, on: node)?.isTombstone == true) }
    }

    /// As in the system partition.
    private func scriptWithoutTombstones() -> Script {
        let script = Script()
        for node in script.nodes { script.stores[node]?.valueOfAbsentKey = Array("none".utf8) }
        script.elect()
        return script
    }

    @Test func aReadReplacesTheLeadersUncommittedFirstWriteWithTheStoresEmptyValue() {
        let script = scriptWithoutTombstones()
        _ = readWhereTheLeaderAloneHoldsANewerOne(script)
        #expect(script.record(x, on: 2)?.value == Array("none".utf8))
    }

    @Test func repairReplacesAPeersUncommittedFirstWriteWithTheStoresEmptyValue() {
        let script = scriptWithoutTombstones()
        script.isolate(1)
        _ = script.ask(.put(x, "alone"), at: NodeID(1))
        script.run(milliseconds: 5_000)
        #expect(script.record(x, on: 1)?.value == Array("alone".utf8) && script.leader != NodeID(1))
        script.loses = { _ in false }
        script.run(milliseconds: 1_000)
        for node in 1...3 as ClosedRange<UInt32> { #expect(script.record(x, on: node)?.value == Array("none".utf8)) }
    }

    /// One member's page ends before a key that the other member's page shows. The key's absence from the first page
    /// proves nothing.
    @Test func aKeyBeyondTheEndOfAPageIsNotTreatedAsAbsent() {
        var settings = MachineSettings()
        settings.rangeKeys = 1
        settings.recentChanges = 0
        let script = Script(settings: settings)
        script.elect()
        func key(_ name: String) -> Key { Key(unchecked: Array(name.utf8)) }
        script.ask(.put(key("m"), "old"))
        for number in 0..<20 { script.ask(.put(key("z\(number)"), "same")) }
        script.isolate(1)
        script.handOver(to: 2)
        #expect(script.leader == NodeID(1) && script.machines[NodeID(2)]?.isLeading == true)
        for name in (0..<20).map({ "a\($0)" }) + ["m"] {
            let write = script.ask(.put(key(name), "new"), at: NodeID(2))
            script.settle()
            #expect(script.responses[write]?.version != nil)
        }
        for number in [2, 3] as [UInt32] { script.crash(NodeID(number)) }
        script.loses = { _ in false }
        script.start(NodeID(2))
        for node in script.nodes { script.step(node, .peerLost(NodeID(3))) }
        script.run(milliseconds: 3_000)
        #expect(script.leader == NodeID(1))
        #expect(script.ask(.get(key("m")))?.text == "new")
        #expect(script.ask(.get(key("a5")))?.text == "new")
    }

    /// One of the two members with the newest record cannot read it, and the other is down. The third member's older
    /// record must not be mistaken for the newest.
    @Test func aCorruptRecordHasNoVoteInAFullKeyComparison() {
        var settings = MachineSettings()
        settings.recentChanges = 0
        let script = Script(settings: settings)
        script.elect()
        script.ask(.put(x, "old"))
        script.isolate(2)
        #expect(script.ask(.put(x, "new"))?.version != nil)
        script.crash(NodeID(3))
        script.stores[NodeID(1)]?.corrupt(x, wholly: false)
        script.stores[NodeID(1)]?.scrub()
        script.loses = { _ in false }
        script.handOver(to: 2)
        script.step(NodeID(2), .peerLost(NodeID(3)))
        script.run(milliseconds: 1_000)
        #expect(script.leader == NodeID(2))
        script.start(NodeID(3))
        script.step(NodeID(2), .peerBack(NodeID(3)))
        script.run(milliseconds: 2_000)
        #expect(script.ask(.get(x))?.text == "new")
    }
}
