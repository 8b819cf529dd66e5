import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// How a new leader resolves the transactions that an earlier leader left. These are the schedules of
/// `Tests/Simulation/Model/transaction_schedules.py`, in the same order. Each one causes a violation if one of the
/// rules is removed.
@Suite struct FoundTransactionTests {
    private static let absent: [(Key, String?)] = [(x, nil), (y, nil)]
    private static let two: [(Key, String?)] = [(x, "2"), (y, "2")]
    private let z = Key(unchecked: Array("z".utf8))

    /// The new transaction's record would hide the transaction record that the leader has found.
    @Test func `no transaction starts before a new leader has resolved the inherited transactions`() {
        let script = Script()
        script.elect()
        script.loses = { $0.proposes() }
        #expect(script.ask(.transact(if: Self.absent, Self.two))?.holds == true)
        script.loses = { $0.asks(about: x, y) }
        script.replaceLeader(1, by: 2)
        let other = script.ask(.transact(if: [], [(z, "3")]), at: NodeID(2))
        script.settle()
        #expect(script.responses[other] == nil)
        script.loses = { _ in false }
        script.crash(NodeID(2))
        script.start(NodeID(2))
        script.handOver(to: 3)
        #expect(script.read(x, y) == ["2", "2"])
    }

    /// The new leader holds the same records as the other members, and those are half of an acknowledged transaction.
    @Test func `listings are rejected until the inherited transaction record is resolved`() {
        let script = Script()
        script.elect()
        for key in [x, y] { script.ask(.put(key, "1")) }
        script.loses = { $0.proposes(y) }
        #expect(script.ask(.transact(if: [(x, "1")], Self.two))?.holds == true)
        script.run(milliseconds: 500)
        script.loses = { $0.asks(about: x, y) }
        script.replaceLeader(1, by: 2)
        #expect(script.record(x, on: 2)?.value != script.record(y, on: 2)?.value)
        #expect(script.ask(.barrier) == .rejected(.electing))
        script.loses = { _ in false }
        script.run(milliseconds: 500)
        #expect(script.ask(.barrier) == .barrierPassed)
        #expect(script.record(x, on: 2)?.value == Array("2".utf8))
        #expect(script.record(y, on: 2)?.value == Array("2".utf8))
    }

    @Test func `an uncommitted transaction is not applied after a later leader's write`() {
        let script = Script()
        script.elect()
        script.loses = { $0.register != nil }
        let lost = script.ask(.transact(if: Self.absent, Self.two), at: NodeID(1))
        script.settle()
        script.replaceLeader(1, by: 2)
        #expect(script.ask(.put(x, "5"))?.version != nil)
        #expect(script.read(x, y) == ["5", nil])
        script.loses = { _ in false }
        script.start(NodeID(1))
        script.replaceLeader(2, by: 3)
        #expect(script.read(x, y) == ["5", nil])
        #expect(script.responses[lost] == nil)
    }

    /// One transaction sets or deletes `x`, and the next one compares the result. A single member has the transaction
    /// record that lists both. The first is omitted, because a later leader wrote `y`. A comparison must expect the
    /// tombstone itself, not just absence, because any older value would otherwise pass for it.
    @Test(arguments: ["2", nil])
    func `a transaction that depends on a discarded transaction is also discarded`(value: String?) throws {
        let script = Script()
        script.elect()
        script.ask(.transact(if: Self.absent, [(x, "1"), (y, "1")]))
        // Both transactions queue up while the empty transaction record is in flight.
        script.now += 1_100
        script.step(NodeID(1), .tick)
        try #require(script.bag.contains { $0.register?.entries == [] })
        _ = script.ask(.transact(if: [(x, "1")], [(x, value), (y, "2")]), at: NodeID(1))
        _ = script.ask(.transact(if: [(x, value)], [(x, "3")]), at: NodeID(1))
        script.loses = { $0.register?.entries.count == 2 }
        script.settle()
        #expect(script.listed(on: 1)?.count == 2)
        script.replaceLeader(1, by: 2)
        #expect(script.ask(.put(y, "5"))?.version != nil)
        #expect(script.read(x, y) == ["1", "5"])
        script.loses = { _ in false }
        script.start(NodeID(1))
        script.replaceLeader(2, by: 3)
        #expect(script.read(x, y) == ["1", "5"])
    }

    /// The second transaction's comparison holds only if the first takes effect, although no member has stored any of
    /// the first one's writes.
    @Test func `a transaction's comparisons see the writes of earlier transactions`() {
        let script = Script()
        script.elect()
        for key in [x, y] { script.ask(.put(key, "1")) }
        script.loses = { $0.proposes() }
        #expect(script.ask(.transact(if: [(x, "1")], Self.two))?.holds == true)
        #expect(script.ask(.transact(if: [(x, "2")], [(x, "3"), (y, "3")]))?.holds == true)
        script.loses = { _ in false }
        script.replaceLeader(1, by: 2)
        #expect(script.read(x, y) == ["3", "3"])
    }

    /// The write may be lost, and responses that were sent since would then lack it.
    @Test func `a transaction does not depend on a plain write that is still in flight`() {
        let script = Script()
        script.elect()
        script.loses = { $0.proposes(x) }
        _ = script.ask(.put(x, "5"), at: NodeID(1))
        let early = script.ask(.transact(if: [(x, "5")], [(y, "6")]), at: NodeID(1))
        script.settle()
        #expect(script.responses[early] == nil)
        script.replaceLeader(1, by: 2)
        #expect(script.read(x, y) == [nil, nil])
    }

    /// A new leader would conclude that the transaction's comparisons held and that it was never applied. The model
    /// purges while one of its writes is in flight. The machine does not do that even without a transaction, so here
    /// all writes are chosen, and the transaction record still lists them.
    @Test func `tombstones are kept while the transaction record lists a transaction`() {
        let script = Script()
        script.elect()
        #expect(script.ask(.transact(if: Self.absent, Self.two))?.holds == true)
        for key in [x, y] { script.ask(.delete(key, .none)) }
        script.run(milliseconds: 900)
        #expect(script.listed(on: 2)?.count == 1)
        script.replaceLeader(1, by: 2)
        #expect(script.read(x, y) == [nil, nil])
        script.start(NodeID(1))
        script.run(milliseconds: 5_000)
        #expect(script.listed(on: 2) == [])
        #expect(script.record(x, on: 2) == nil, "it goes once nothing is listed")
    }

    /// One of the new members has missed that the transaction record is now empty. If the old members were released
    /// before the remaining members knew that, the transaction would be repeated.
    @Test func `a move does not finish before the new members have the transaction record`() throws {
        let script = Script(nodes: 5)
        script.elect()
        script.ask(.transact(if: Self.absent, Self.two))
        script.loses = { $0.register != nil && $0.outgoing.to.rawValue >= 3 }
        script.run(milliseconds: 1_200)
        for key in [x, y] { script.ask(.delete(key, .none)) }
        script.run(milliseconds: 3_000)
        #expect(script.record(x, on: 3) == nil && script.listed(on: 3)?.count == 1)

        let joint = try #require(
            script.machines[NodeID(1)]?.state.membership.moving(to: [3, 4, 5].map { NodeID($0) }))
        script.configure(joint, on: [1, 2, 3, 4, 5])
        script.run(milliseconds: 1_000)
        #expect(script.leader == NodeID(1))
        // The controller ends the move as soon as the leader reports that it is synced.
        let isSynced = script.machines[NodeID(1)]?.isSynced == true
        script.crash(NodeID(1))
        if isSynced { script.configure(joint.finishingMove(), on: [3, 4, 5]) }
        script.loses = { _ in false }
        script.handOver(to: 4)
        #expect(script.machines[NodeID(4)]?.isLeading == true)
        #expect(script.read(x, y) == [nil, nil])
        #expect(!isSynced)
        script.run(milliseconds: 1_000)
        #expect(script.machines[NodeID(4)]?.isSynced == true)
    }

    /// If the transaction record were restamped like an ordinary record during a move, it would hide the writes that
    /// followed its transaction. The machine has no key for it, so this checks only that an undecided leader leaves it
    /// unchanged.
    @Test func `a leader leaves an inherited transaction record unchanged until it is resolved`() throws {
        let script = Script(nodes: 4)
        script.elect()
        let joint = try #require(
            script.machines[NodeID(1)]?.state.membership.moving(to: [1, 2, 4].map { NodeID($0) }))
        script.configure(joint, on: [1, 2, 3, 4])
        script.run(milliseconds: 3_000)
        script.loses = { $0.register != nil }
        _ = script.ask(.transact(if: Self.absent, Self.two), at: NodeID(1))
        script.settle()
        script.replaceLeader(1, by: 2)
        #expect(script.ask(.put(x, "5"))?.version != nil)
        #expect(script.read(x, y) == ["5", nil])
        script.loses = { $0.asks(about: x, y) || $0.register != nil }
        script.start(NodeID(1))
        let found = script.stores[NodeID(1)]?.register
        script.replaceLeader(2, by: 1)
        #expect(script.stores[NodeID(1)]?.register == found)
        script.loses = { _ in false }
        script.crash(NodeID(1))
        script.start(NodeID(1))
        script.handOver(to: 1)
        #expect(script.leader == NodeID(1))
        #expect(script.read(x, y) == ["5", nil])
    }
}
