import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// How a leader brings an empty member up to date.
@Suite struct RepairTests {
    /// The number of records that one leader copies to node 3, which confirms none of them.
    private func copies(window: Int, valueBytes: Int, hasNoClientLoad: Bool = false) -> Int {
        var settings = MachineSettings()
        settings.recentChanges = 0
        settings.repairWindow = window
        settings.idleRepairFactor = 4
        let script = Script(settings: settings)
        script.elect()
        script.isolate(3)
        let value = String(repeating: "v", count: valueBytes)
        for number in 0..<40 { script.ask(.put(RecentTests.key(number), value)) }
        script.crash(NodeID(3))
        script.stores[NodeID(3)] = SimulatedStore(
            state: PartitionState(
                membership: Membership(initial: [1, 2, 3].map { NodeID($0) }),
                promised: .zero, purgeEpoch: 0))
        script.step(NodeID(1), .resign)
        script.start(NodeID(3))
        for node in [1, 2] {
            script.step(NodeID(UInt32(node)), .repair(isAllowed: true, hasNoClientLoad: hasNoClientLoad))
        }
        var sent: [Ballot: Set<Key>] = [:]
        var confirmations: [Script.Parcel] = []
        script.loses = { parcel in
            if case .copyAll(_, let records) = parcel.outgoing.message, parcel.outgoing.to == NodeID(3) {
                sent[parcel.outgoing.header.ballot, default: []].formUnion(records.map(\.key))
            }
            guard case .copiedAll = parcel.outgoing.message, parcel.from == NodeID(3) else { return false }
            confirmations.append(parcel)
            return true
        }
        script.run(milliseconds: 3_000)
        let most = sent.values.map(\.count).max() ?? 0
        script.loses = { _ in false }
        for parcel in confirmations { script.deliver(parcel) }
        script.run(milliseconds: 3_000)
        #expect(script.stores[NodeID(3)]?.digest == script.stores[NodeID(1)]?.digest)
        return most
    }

    /// A page has four keys. The member must not have to wait for the next page while it stores the keys of the last
    /// one.
    @Test func theNextPageIsReadBeforeThePreviousCopyIsAcknowledged() {
        let most = copies(window: 16, valueBytes: 1)
        #expect(most >= 9 && most <= 20)
    }

    @Test func copiesInFlightAreLimitedByTheirTotalSize() {
        #expect(copies(window: 512, valueBytes: 1 << 20) <= 8)
    }

    @Test func moreCopiesAreInFlightWithoutClientLoad() {
        let most = copies(window: 4, valueBytes: 1, hasNoClientLoad: true)
        #expect(most > 4 && most <= 16)
    }

    /// Keys that are rewritten after they were sent are not covered by the member's confirmation, and must reach it
    /// nevertheless.
    @Test func aCopyThatIsOutdatedBeforeItIsConfirmedIsSentAgain() {
        var settings = MachineSettings()
        settings.recentChanges = 0
        let script = Script(settings: settings)
        script.elect()
        script.isolate(3)
        for number in 0..<12 { script.ask(.put(RecentTests.key(number), "old")) }
        script.crash(NodeID(3))
        script.stores[NodeID(3)] = SimulatedStore(
            state: PartitionState(
                membership: Membership(initial: [1, 2, 3].map { NodeID($0) }), promised: .zero, purgeEpoch: 0))
        script.step(NodeID(1), .resign)
        script.start(NodeID(3))
        // No message with a record reaches node 3 while every key is rewritten.
        script.loses = { parcel in
            switch parcel.outgoing.message {
            case .accept, .copy, .copyAll: parcel.outgoing.to == NodeID(3)
            default: false
            }
        }
        script.run(milliseconds: 2_000)
        for number in 0..<12 { script.ask(.put(RecentTests.key(number), "new")) }
        script.run(milliseconds: 1_000)
        script.loses = { _ in false }
        script.run(milliseconds: 6_000)
        for number in 0..<12 { #expect(script.record(RecentTests.key(number), on: 3)?.value == Array("new".utf8)) }
        #expect(script.stores[NodeID(3)]?.digest == script.stores[NodeID(1)]?.digest)
        #expect(script.leader.flatMap { script.machines[$0]?.lagging } == [])
    }

    /// The member is late to confirm the records that it was sent. Only the leader has the records that have since
    /// replaced them.
    @Test func aLateCopyAcknowledgementDoesNotCoverNewerWrites() throws {
        var settings = MachineSettings()
        settings.recentChanges = 0
        let script = Script(settings: settings)
        script.elect()
        script.isolate(3)
        script.ask(.put(x, "old"))
        script.crash(NodeID(3))
        script.stores[NodeID(3)] = SimulatedStore(
            state: PartitionState(
                membership: Membership(initial: [1, 2, 3].map { NodeID($0) }), promised: .zero, purgeEpoch: 0))
        script.step(NodeID(1), .resign)
        script.start(NodeID(3))
        var confirmations: [Script.Parcel] = []
        script.loses = { parcel in
            // The leader stays, although another one is preferred.
            if case .leadershipRequest = parcel.outgoing.message { return true }
            guard case .copiedAll = parcel.outgoing.message else { return false }
            confirmations.append(parcel)
            return true
        }
        script.run(milliseconds: 2_000)
        let leader = try #require(script.leader)
        let ballot = try #require(script.machines[leader]?.leadingBallot)
        confirmations.removeAll { $0.outgoing.header.ballot != ballot }
        #expect(script.record(x, on: 3)?.value == Array("old".utf8) && !confirmations.isEmpty)
        script.loses = { parcel in
            switch parcel.outgoing.message {
            case .accept, .copy, .copyAll, .copiedAll, .leadershipRequest: true
            default: false
            }
        }
        let write = script.ask(.put(x, "new"), at: leader)
        script.run(milliseconds: 5_000)
        #expect(script.machines[leader]?.leadingBallot == ballot)
        for parcel in confirmations { script.deliver(parcel) }
        script.settle()
        #expect(script.responses[write]?.version == nil)
        script.loses = { _ in false }
        script.run(milliseconds: 6_000)
        #expect(script.responses[write]?.version != nil)
        #expect(script.record(x, on: 3)?.value == Array("new".utf8))
    }

    /// The writes that the member missed are still in flight to it, up to a limit, and need not be sent twice.
    @Test func aCopyIsNotSentAgainAsAProposal() {
        var settings = MachineSettings()
        settings.maximumTail = 32
        settings.recentChanges = 1_000
        let script = Script(settings: settings)
        script.elect()
        script.isolate(3)
        for number in 0..<800 { script.ask(.put(RecentTests.key(number), "v")) }
        var accepts = 0
        script.loses = { parcel in
            guard case .accept = parcel.outgoing.message, parcel.outgoing.to == NodeID(3) else { return false }
            accepts += 1
            return true
        }
        script.run(milliseconds: 1_000)
        for number in 0..<800 { #expect(script.record(RecentTests.key(number), on: 3) != nil) }
        #expect(script.machines[NodeID(1)]?.lagging == [])
        accepts = 0
        script.run(milliseconds: 5_000)
        #expect(accepts == 0)
    }

    /// The record is not among the member's recent changes, and the leader has no such key. Only a walk finds it, after
    /// the keys that the member lacks.
    @Test func aRecordThatOnlyOneFollowerHasIsOverwritten() throws {
        let script = Script()
        script.elect()
        for number in 0..<30 { script.ask(.put(RecentTests.key(number), "v")) }
        let ballot = try #require(script.machines[NodeID(1)]?.leadingBallot)
        let alone = Key(unchecked: Array("zzz".utf8))
        let record = Record(
            key: alone, version: Version(ballot: ballot, sequence: 1_000), value: Array("never chosen".utf8),
            expiresAt: 0)
        script.stores[NodeID(3)]?.put(alone, record, replacing: .absent)
        for number in 0..<8 {
            let key = RecentTests.key(number)
            if let held = script.record(key, on: 3) { script.stores[NodeID(3)]?.purge(key, replacing: held.version) }
        }
        script.start(NodeID(3))
        script.handOver(to: 2)
        #expect(script.leader == NodeID(2), "one of the two that agree")
        script.run(milliseconds: 6_000)
        for node in [2, 3] { #expect(script.stores[NodeID(UInt32(node))]?.digest == script.stores[NodeID(1)]?.digest) }
        #expect(script.record(alone, on: 3)?.value == nil)
        #expect(script.leader.flatMap { script.machines[$0]?.lagging } == [])
    }
}
