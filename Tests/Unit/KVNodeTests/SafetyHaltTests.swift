import KVProtocols
import KVReplication
import KVStorage
import Testing

@testable import KVNode

@Suite struct SafetyHaltTests {
    @Test func `a node whose safety check fails acknowledges nothing more, and says why`() throws {
        let node = try SteppedCore()
        #expect(node.outcome(of: .put("a", bytes: 1))?.isApplied == true)
        let durable = node.storage.durablePosition
        let inFlight = node.begin(.put("b", bytes: 1))
        // No peer can send this: a higher ballot from the node itself makes its leader continue under the wrong one.
        let state = try #require(node.core.replicas[SteppedCore.partition]).machine.state
        let header = Header(
            epoch: state.membership.epoch, ballot: Ballot(counter: 50, node: NodeID(1)), purgeEpoch: state.purgeEpoch)
        node.core.replicas.step(SteppedCore.partition, .message(from: NodeID(1), header, .confirm(round: 1)))
        node.run()

        #expect(inFlight() == .unknown(acked: 0, required: 2))
        #expect(node.outcome(of: .put("c", bytes: 1)) == .rejected(.failed))
        #expect(node.outcome(of: .get(try Key("a"))) == .rejected(.failed))
        #expect(node.storage.durablePosition == durable)
        let health = node.core.report().health
        #expect(!health.ok)
        #expect(
            health.reasons.first?.contains(
                "a safety check failed: in partition 0, a leader continued under another ballot or membership") == true)
    }
}
