import KVProtocols
import Testing

@testable import KVReplication
@testable import KVSimulator

/// A leader adds as little as it can to journals that have no space.
@Suite struct FullQuorumTests {
    private let script = Script()

    init() { script.elect() }

    private func fill(_ numbers: [UInt32]) {
        for node in script.nodes { script.machines[node]?.fullNodes = numbers.map { NodeID($0) } }
    }

    @Test(arguments: [([1], true), ([2, 3], true), ([2], false)] as [([UInt32], Bool)])
    func `writes that were queued while the disks filled up are rejected`(full: [UInt32], isRejected: Bool) {
        let put = script.ask(.put(x, "1"), at: NodeID(1))
        let waiting = [Operation.transact(if: [], [(x, "2")]), .put(x, "3")].map { script.ask($0, at: NodeID(1)) }
        fill(full)
        script.settle()
        #expect(script.responses[put]?.version != nil)
        for id in waiting { #expect((script.responses[id] == .rejected(.full)) == isRejected) }
        #expect(script.read(x) == [isRejected ? "1" : "3"])
        #expect(script.ask(.transact(if: [], [(x, nil)]))?.holds == true)
    }

    @Test func `members whose disks are all full do not wait for each other in an election`() {
        fill([1, 2, 3])
        for node in script.nodes { script.step(node, .disk(isFull: true)) }
        script.crash(NodeID(1))
        script.run(milliseconds: 3 * MachineSettings().electionTimeout - 100)
        #expect(script.leader != nil)
    }

    @Test(arguments: [([1, 2], 3), ([1, 3], 2), ([1, 2, 3], 1)] as [([UInt32], UInt32)])
    func `a leader with a full disk transfers leadership only to a member with free space`(
        full: [UInt32], leader: UInt32
    ) {
        var offers: Set<NodeID> = []
        script.loses = { parcel in
            if case .handOver = parcel.outgoing.message { offers.insert(parcel.outgoing.to) }
            return false
        }
        fill(full)
        for number in full { script.step(NodeID(number), .disk(isFull: true)) }
        script.run(milliseconds: 30_000)
        #expect(script.leader == NodeID(leader) && offers == (leader == 1 ? [] : [NodeID(leader)]))
    }

    @Test func `a handover does not repeat a large transaction`() {
        let large = String(repeating: "v", count: 20_000)
        #expect(script.ask(.transact(if: [], [(x, large)]))?.holds == true)
        let version = script.record(x, on: 2)?.version
        script.step(NodeID(1), .disk(isFull: true))
        script.run(milliseconds: 800)
        #expect(script.leader == NodeID(2))
        #expect(script.read(x) == [large] && script.record(x, on: 2)?.version == version)
    }

    @Test func `a handover does not depend on the empty transaction record`() {
        let large = String(repeating: "v", count: 20_000)
        #expect(script.ask(.transact(if: [], [(x, large)]))?.holds == true)
        script.loses = { $0.from == NodeID(1) && $0.register != nil }
        script.step(NodeID(1), .disk(isFull: true))
        script.run(milliseconds: 1_500)
        #expect(script.leader == NodeID(2) && script.read(x) == [large])
    }

    @Test(arguments: [true, false])
    func `a new leader without journal space postpones inherited writes`(isTransaction: Bool) {
        script.isolate(3)
        script.ask(isTransaction ? .transact(if: [], [(x, "1")]) : .put(x, "1"))
        script.loses = { _ in false }
        let version = script.record(x, on: 2)?.version
        fill([2, 3])
        script.stores[NodeID(2)]?.hasJournalSpace = false
        script.replaceLeader(1, by: 2)
        script.run(milliseconds: 2_000)
        #expect(version != nil && script.record(x, on: 2)?.version == version)
        #expect(script.ask(.get(x)) == nil, "the key's value is not known to be committed")
        #expect(script.ask(.delete(y, .none))?.version != nil)
        script.stores[NodeID(2)]?.hasJournalSpace = true
        script.run(milliseconds: 2_000)
        #expect(script.read(x) == ["1"] && script.record(x, on: 3)?.version == script.record(x, on: 2)?.version)
    }

    @Test func `a new leader without journal space resigns if another member can take over`() {
        script.ask(.transact(if: [], [(x, "1")]))
        fill([2])
        script.stores[NodeID(2)]?.hasJournalSpace = false
        let stored = script.record(x, on: 2)?.version
        script.step(NodeID(2), .disk(isFull: true))
        script.step(NodeID(1), .resign)
        script.step(NodeID(2), .message(from: NodeID(1), script.machines[NodeID(1)]!.replica.header, .handOver))
        script.run(milliseconds: 3_000)
        #expect(script.machines[NodeID(2)]?.lastEndedLeadership != nil, "it has led")
        #expect(stored != nil && script.leader != nil && script.leader != NodeID(2) && script.read(x) == ["1"])
    }
}
