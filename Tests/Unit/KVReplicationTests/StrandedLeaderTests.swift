import KVProtocols
import KVReplication
import Testing

/// With a read quorum of one, a partition keeps a leader although it has no write quorum.
@Suite struct StrandedLeaderTests {
    @Test(arguments: [1, 3] as [UInt32]) func `only a leader that was synced serves reads`(failed: UInt32) throws {
        let script = Script(policy: try ReplicationPolicy(replicas: 3, write: 3, read: 1))
        script.elect()
        script.ask(.put(x, "1"))
        script.crash(NodeID(failed))
        for node in script.nodes { script.step(node, .peerLost(NodeID(failed))) }
        script.run(milliseconds: 3_000)
        #expect(script.machines[try #require(script.leader)]?.lacksQuorumToSync == (failed == 1))
        if failed == 1 {
            #expect(script.ask(.get(x)) == .rejected(.noQuorum(reachable: 2, required: 3)))
        } else {
            #expect(script.read(x) == ["1"])
        }
    }
}
