import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// Leaders that are shutting down, and the order of preference in which a new membership lists its members.
@Suite struct LeavingTests {
    private func tell(_ script: Script, leaving numbers: [UInt32]) {
        for node in script.nodes { script.step(node, .leaving(numbers.map { NodeID($0) })) }
    }

    @Test func aStoppingLeaderTransfersLeadershipOnceNothingIsInFlight() {
        let script = Script()
        script.elect()
        script.loses = { if case .accept = $0.outgoing.message { true } else { false } }
        let write = script.ask(.put(x, "a"), at: NodeID(1))
        tell(script, leaving: [1])
        script.run(milliseconds: 20 * script.settings.proposalDrainTimeout)
        #expect(script.leader == NodeID(1))
        #expect(script.responses[write] == nil)
        script.loses = { _ in false }
        script.run(milliseconds: 1_000)
        #expect(script.responses[write]?.version != nil, "\(String(describing: script.responses[write]))")
        #expect(script.leader != nil && script.leader != NodeID(1))
        #expect(script.ask(.get(x))?.text == "a")
        script.run(milliseconds: 10_000)
        #expect(script.leader != NodeID(1), "it asks for the lead while it stops")
    }

    @Test func leadershipIsNotTransferredToAMemberThatIsAlsoStopping() throws {
        let script = Script(
            nodes: 5, members: [1, 2, 3, 4, 5], policy: try ReplicationPolicy(replicas: 5, write: 3, read: 3))
        script.elect()
        tell(script, leaving: [1, 2])
        script.run(milliseconds: 2_000)
        #expect(script.leader == NodeID(3))
    }

    @Test func aStoppingLeaderKeepsLeadershipIfItsPeersLackAQuorum() {
        let script = Script()
        script.elect()
        script.crash(NodeID(2))
        for node in script.nodes { script.step(node, .peerLost(NodeID(2))) }
        tell(script, leaving: [1])
        for _ in 0..<10 {
            script.run(milliseconds: 500)
            #expect(script.leader == NodeID(1))
            #expect(script.ask(.put(x, "a"))?.version != nil)
        }
        script.start(NodeID(2))
        for node in script.nodes { script.step(node, .peerBack(NodeID(2))) }
        tell(script, leaving: [1])
        script.run(milliseconds: 2_000)
        #expect(script.leader != nil && script.leader != NodeID(1))
    }

    /// This is how leadership is transferred away from a node of an older release before it is stopped.
    @Test func leadershipIsTransferredToTheFirstMemberInTheList() throws {
        let script = Script()
        script.elect()
        #expect(script.ask(.put(x, "a"))?.version != nil)
        let members = [2, 3, 1].map { NodeID($0) }
        let next = try #require(script.machines[NodeID(1)]?.state.membership.moving(to: members))
        #expect(!next.isJoint)
        script.configure(next, on: [1, 2, 3])
        var outcomes: [UInt64] = []
        for _ in 0..<100 {
            if let leader = script.leader { outcomes.append(script.ask(.put(y, "b"), at: leader)) }
            script.run(milliseconds: 40)
        }
        #expect(script.leader == NodeID(2))
        #expect(!outcomes.contains { script.responses[$0]?.isUnknown == true })
        #expect(script.ask(.get(x))?.text == "a")
    }
}
