import KVProtocols
import KVReplication
import KVSimulator
import Testing

@Suite struct MachineTests {
    @Test func thePreferredMemberBecomesLeaderAndSyncs() {
        let script = Script()
        script.elect()
        #expect(script.machines[NodeID(1)]?.isSynced == true)
        #expect(script.machines[NodeID(1)]?.lagging == [])
        #expect(script.machines[NodeID(3)]?.leader == NodeID(1))
    }

    @Test func aLiveLeaderIsNotDisturbed() {
        let script = Script()
        script.elect()
        let ballot = script.machines[NodeID(1)]?.leadingBallot
        // Node 3 receives nothing and requests pre-votes, but the other nodes know a live leader.
        script.loses = { $0.outgoing.to == NodeID(3) && $0.from == NodeID(1) }
        script.run(milliseconds: 5_000)
        #expect(script.machines[NodeID(1)]?.leadingBallot == ballot)
    }

    @Test func aWriteIsAcknowledgedOnceItIsDurableOnAQuorum() {
        let script = Script()
        script.elect()
        script.stuckDisks = [NodeID(1), NodeID(2)]
        let id = script.ask(.put(x, "a"), at: NodeID(1))
        script.settle()
        #expect(script.responses[id] == nil)
        script.free(NodeID(2))
        script.settle()
        #expect(script.responses[id]?.version == Version(ballot: Ballot(counter: 2, node: NodeID(1)), sequence: 1))
    }

    @Test func aMemberWithAStuckDiskIsNotFloodedAndCatchesUp() {
        let script = Script()
        script.elect()
        script.stuckDisks = [NodeID(3)]
        var records = 0
        script.loses = {
            if case .accept = $0.outgoing.message, $0.outgoing.to == NodeID(3) { records += 1 }
            return false
        }
        let keys = (0..<100).map { Key(unchecked: Array("k\($0)".utf8)) }
        for key in keys { #expect(script.ask(.put(key, "a"))?.version != nil) }
        script.run(milliseconds: 60_000)
        // Code that relies on the other members must know that one is lagging.
        #expect(script.machines[NodeID(1)]?.lagging == [NodeID(3)])
        // Each record once, and then at most a handful every two seconds.
        #expect((100...600).contains(records), "\(records) records were sent to a member that stores none")
        script.free(NodeID(3))
        script.run(milliseconds: 3_000)
        #expect(keys.allSatisfy { script.record($0, on: 3)?.value == Array("a".utf8) })
        #expect(script.leader.flatMap { script.machines[$0]?.lagging } == [])
    }

    /// A node may move its data aside only while no member lags, because records that only it and the leader hold would
    /// be left on one disk.
    @Test func aMemberMissingACommittedWriteIsReportedAsLaggingWithinASecond() {
        let script = Script()
        script.elect()
        script.stuckDisks = [NodeID(3)]
        #expect(script.ask(.put(x, "a"))?.version != nil)
        script.run(milliseconds: 1_000)
        #expect(script.machines[NodeID(1)]?.lagging == [NodeID(3)])
    }

    @Test func aLeaderWhoseDiskHangsReportsItselfAsLagging() {
        let script = Script()
        script.elect()
        script.stuckDisks = [NodeID(1)]
        #expect(script.ask(.put(x, "a"))?.version != nil, "the others are enough")
        script.run(milliseconds: 100)
        #expect(script.machines[NodeID(1)]?.lagging == [], "a moment behind")
        script.run(milliseconds: 900)
        #expect(script.machines[NodeID(1)]?.lagging == [NodeID(1)])
        script.free(NodeID(1))
        script.run(milliseconds: 100)
        #expect(script.machines[NodeID(1)]?.lagging == [])
    }

    @Test func aMemberThatIsBrieflyBehindIsNotReportedAsLagging() {
        let script = Script()
        script.elect()
        // The node's disk stalls repeatedly, as under load; the leader continues.
        for round in 0..<20 {
            script.stuckDisks = [NodeID(3)]
            for step in 0..<10 {
                #expect(script.ask(.put(x, "\(round) \(step)"))?.version != nil)
                script.run(milliseconds: 40)
                #expect(script.machines[NodeID(1)]?.lagging == [])
            }
            script.free(NodeID(3))
            script.settle()
        }
        #expect(script.record(x, on: 3)?.value == Array("19 9".utf8))
    }

    @Test func aReadWaitsForALeadershipConfirmationAfterItsArrival() {
        let script = Script()
        script.elect()
        script.ask(.put(x, "a"))
        script.loses = { if case .confirmed = $0.outgoing.message { true } else { false } }
        let id = script.ask(.get(x), at: NodeID(1))
        script.settle()
        #expect(script.responses[id] == nil)
        script.loses = { _ in false }
        script.run(milliseconds: 400)
        #expect(script.responses[id]?.text == "a")
    }

    @Test func aDeposedLeaderServesNoReads() {
        let script = Script()
        script.elect()
        script.ask(.put(x, "old"))
        script.isolate(1)
        let id = script.ask(.get(x), at: NodeID(1))
        script.run(milliseconds: 1_300)
        let successor = script.nodes.last { script.machines[$0]?.isLeading == true }
        #expect(successor != nil && successor != NodeID(1))
        let write = script.ask(.put(x, "new"), at: successor ?? NodeID(2))
        script.settle()
        #expect(script.responses[write]?.version != nil)
        #expect(script.responses[id] == nil || script.responses[id]?.isRejected == true)
    }

    @Test func anUncommittedRecordIsReproposedBeforeItIsReturned() {
        let script = Script()
        script.elect()
        // Only node 2 gets the record, and its leader dies while the write's outcome is unknown.
        script.loses = { if case .accept = $0.outgoing.message { $0.outgoing.to != NodeID(2) } else { false } }
        script.stuckDisks = [NodeID(1)]
        _ = script.ask(.put(x, "half"), at: NodeID(1))
        script.settle()
        script.loses = { _ in false }
        script.crash(NodeID(1))
        script.run(milliseconds: 3_000)
        let ballot = script.leader.flatMap { script.machines[$0]?.leadingBallot }
        #expect(script.ask(.get(x))?.text == "half")
        #expect(script.record(x, on: 3)?.version.ballot == ballot)
        #expect(script.record(x, on: 2)?.version.ballot == ballot)
    }

    @Test func conditionsAreEvaluatedAgainstTheNewestProposal() {
        let script = Script()
        script.elect()
        let first = script.ask(.put(x, "1", .absent))?.version
        #expect(first != nil)
        #expect(script.ask(.put(x, "2", .absent)) == .conditionFailed(current: first))
        #expect(script.ask(.put(x, "2", .version([first ?? .zero])))?.version != nil)
        #expect(script.ask(.put(x, "3", .version([first ?? .zero])))?.version == nil)
        #expect(script.ask(.increment(x, by: 40))?.number == 42)
        #expect(script.ask(.delete(x, .present))?.version != nil)
        #expect(script.ask(.delete(x, .present)) == .conditionFailed(current: nil))
        script.ask(.put(y, "word"))
        guard case .notANumber = script.ask(.increment(y, by: 1)) else {
            Issue.record("a word was incremented")
            return
        }
    }

    @Test func unproposedOperationsAreRejectedAndProposedOnesHaveAnUnknownOutcome() {
        let script = Script()
        script.elect()
        script.isolate(1)
        let write = script.ask(.put(x, "a"), at: NodeID(1))
        let read = script.ask(.get(y), at: NodeID(1))
        script.step(NodeID(1), .cancel(id: write))
        script.step(NodeID(1), .cancel(id: read))
        #expect(script.responses[write]?.isUnknown == true)
        #expect(script.responses[read] == .rejected(.timeout))
        #expect(script.responses[script.ask(.put(x, "b"), at: NodeID(3))] == .rejected(.notLeader(leader: NodeID(1))))
    }

    @Test func anExpiredValueGetsATombstoneBeforeItIsReportedAbsent() {
        let script = Script()
        script.elect()
        script.ask(.put(x, value: [1], expiresAt: script.wallTime + 10, .none))
        script.wallTime += 20
        #expect(script.ask(.get(x)) == .absent)
        #expect(script.record(x, on: 1)?.isTombstone == true)
        // A clock that runs behind doesn't bring it back.
        script.wallTime -= 20
        #expect(script.ask(.get(x)) == .absent)
    }

    @Test func anExpiryIsReportedOnceItsTombstoneIsCommitted() {
        let (script, long) = (Script(), Key(unchecked: Array(repeating: 107, count: 400)))
        script.elect()
        let (expiresAt, value) = (script.wallTime + 10, [UInt8](repeating: 1, count: 5_000))
        for key in [x, long] { script.ask(.put(key, value: value, expiresAt: expiresAt, .none)) }
        script.wallTime += 20
        script.loses = { if case .accepted = $0.outgoing.message { $0.from != NodeID(1) } else { false } }
        _ = script.ask(.get(x), at: NodeID(1))
        script.settle()
        #expect(script.expirations == [])
        script.loses = { _ in false }
        script.run(milliseconds: 600)
        script.ask(
            .transaction(Transaction(tests: [.init(x, .absent), .init(long, .absent)], then: [], otherwise: [])))
        #expect(script.expirations.map(\.key) == [x, long])
        #expect(script.expirations.map(\.expiresAt) == [expiresAt, expiresAt])
        #expect(script.expirations.map(\.valuePrefix) == [[], value])
    }

    @Test func aFailedConditionOnAnExpiredValueDeletesItToo() {
        let script = Script()
        script.elect()
        script.ask(.put(x, value: [1], expiresAt: script.wallTime + 10, .none))
        script.wallTime += 20
        #expect(script.ask(.put(x, "2", .present)) == .conditionFailed(current: nil))
        #expect(script.record(x, on: 1)?.isTombstone == true)
    }

    @Test func aBarrierWaitsForWritesBeforeIt() {
        let script = Script()
        script.elect()
        script.loses = { if case .accepted = $0.outgoing.message { $0.from != NodeID(1) } else { false } }
        let write = script.ask(.put(x, "a"), at: NodeID(1))
        let barrier = script.ask(.barrier, at: NodeID(1))
        script.settle()
        #expect(script.responses[barrier] == nil)
        script.loses = { _ in false }
        script.run(milliseconds: 600)
        #expect(script.responses[write]?.version != nil)
        #expect(script.responses[barrier] == .barrierPassed)
    }

    /// A listing shows the content of the leader's store when its barrier arrived. A leader that has yet to learn of
    /// newer records must therefore not let the barrier pass afterwards.
    @Test func aBarrierIsRejectedUntilEveryKeyIsKnown() {
        let script = Script()
        script.elect()
        script.ask(.put(x, "old"))
        script.isolate(2)
        #expect(script.ask(.put(x, "new"))?.version != nil)
        script.crash(NodeID(1))
        script.loses = {
            switch $0.outgoing.message {
            case .walk, .walked, .recentVersions, .recentVersionsFound, .query, .queryResult: $0.from != $0.outgoing.to
            default: false
            }
        }
        script.step(NodeID(2), .peerLost(NodeID(1)))
        script.step(NodeID(3), .peerLost(NodeID(1)))
        script.step(NodeID(3), .resign)
        script.run(milliseconds: 500)
        #expect(script.leader == NodeID(2))
        #expect(script.record(x, on: 2)?.value == Array("old".utf8))
        #expect(script.ask(.barrier) == .rejected(.electing))
        script.loses = { _ in false }
        script.run(milliseconds: 2_000)
        #expect(script.ask(.barrier) == .barrierPassed)
        #expect(script.record(x, on: 2)?.value == Array("new".utf8))
    }

    @Test func aRestartedNodeNeverUsesABallotTwice() {
        let script = Script()
        script.elect()
        let before = script.stores[NodeID(1)]?.state.promised ?? .zero
        script.crash(NodeID(1))
        script.start(NodeID(1))
        script.run(milliseconds: 6_000)
        #expect((script.machines[NodeID(1)]?.leadingBallot ?? .zero) > before)
    }

    @Test func aPromiseIsDurableBeforeItIsSent() {
        let script = Script()
        script.stuckDisks = [NodeID(2), NodeID(3)]
        script.run(milliseconds: 600)
        #expect(script.leader == nil)
        script.free(NodeID(2))
        script.run(milliseconds: 3_000)
        #expect(script.leader != nil)
    }

    @Test func resigningTransfersLeadershipImmediately() {
        let script = Script()
        script.elect()
        script.step(NodeID(1), .resign)
        script.settle()
        script.run(milliseconds: 300)
        #expect(script.leader == NodeID(2))
    }

    @Test func thePreferredMemberRegainsLeadershipOnceInSync() {
        let script = Script()
        script.elect()
        script.crash(NodeID(1))
        for node in [2, 3] as [UInt32] { script.step(NodeID(node), .peerLost(NodeID(1))) }
        script.run(milliseconds: 500)
        #expect(script.leader == NodeID(2))
        script.ask(.put(x, "meanwhile"))
        script.start(NodeID(1))
        for node in [2, 3] as [UInt32] { script.step(NodeID(node), .peerBack(NodeID(1))) }
        script.run(milliseconds: 8_000)
        #expect(script.leader == NodeID(1))
        #expect(script.ask(.get(x))?.text == "meanwhile")
    }
}
