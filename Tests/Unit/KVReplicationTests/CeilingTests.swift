import KVProtocols
import KVReplication
import KVSimulator
import Testing

@Suite struct CeilingTests {
    private static let key = Key(unchecked: Array("k".utf8))

    @Test func `a replica catches up with peers whose ballots are far beyond the plausible range`() throws {
        let script = Script()
        let far = CounterRange.plausibleLimit + 5 << 20
        for node in [NodeID(1), NodeID(2)] {
            var state = script.machines[node]!.state
            state.promised = Ballot(counter: far, node: NodeID(1))
            script.stores[node] = SimulatedStore(state: state)
            script.start(node)
        }
        script.run(milliseconds: 10_000)
        guard case .written? = script.ask(.put(Self.key, value: [1], expiresAt: 0, .none)) else {
            Issue.record("the write failed")
            return
        }
        #expect(try #require(script.record(Self.key, on: 3)).version.ballot.counter > far)
    }

    @Test func `one message cannot push a replica's ballot beyond the plausible range`() {
        let script = Script()
        script.elect()
        let state = script.machines[NodeID(3)]!.state
        let ballot = Ballot(counter: CounterRange.plausibleLimit + 2 << 20, node: NodeID(2))
        let header = Header(epoch: state.membership.epoch, ballot: ballot, purgeEpoch: 0)
        script.step(NodeID(3), .message(from: NodeID(2), header, .prepare(state.membership, isForced: true)))
        #expect(script.machines[NodeID(3)]?.state == state)
    }
}
