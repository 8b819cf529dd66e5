import KVProtocols
import Testing

@testable import KVReplication

@Suite struct InvariantTests {
    @Test func theInvariantCheckReportsInconsistentLeaderState() throws {
        let script = Script()
        script.elect()
        _ = script.ask(.transaction(Transaction(tests: [], then: [.put(x, "1")], otherwise: [])), at: NodeID(1))
        var machine = try #require(script.machines[NodeID(1)])
        #expect(machine.checkInvariants() == [])
        machine.leadership?.proposals.release(1, now: 0)
        machine.leadership?.transactions.lock([y])
        machine.leadership?.keyReservation.reserve([y], for: 9)
        #expect(
            machine.checkInvariants() == [
                "a write was released before its transaction was chosen",
                "the locks do not match the unchosen transactions", "operation 9 reserves keys but is not waiting",
            ])
    }
}
