import KVProtocols
import Testing

@testable import KVNode
@testable import KVTransport

/// Rules whose absence the seeds would rarely notice.
@Suite struct IdentityRuleTests {
    @Test func aCallerThatWasNeverReachedDoesNotOutrankTheNode() {
        var boots = PeerBoots(5)
        #expect(boots.objection(toCaller: 6, reached: 5, isOtherProcess: false) == .duplicate)
        #expect(boots.objection(toCaller: 5, reached: 5, isOtherProcess: true) == .duplicate)
        #expect(boots.objection(toCaller: 6, reached: nil, isOtherProcess: true) == nil)
        boots.accept(caller: 6)
        let results: [Bool] = [5, 6, 5].map { boots.reach($0) }
        #expect(results == [true, true, false])
    }

    @Test func aSiblingsMarkDoesNotStartTheWait() {
        var gate = StartGate(peers: [NodeID(2), NodeID(3), NodeID(4)], siblings: [NodeID(2)], now: 0)
        gate.accept(by: NodeID(2), now: 0)
        #expect(!gate.allowsVotes(with: NodeID(2), now: 60_000))
        gate.accept(by: NodeID(3), now: 60_000)
        #expect(gate.allowsVotes(with: NodeID(2), now: 60_000 + StartGate.wait))
    }
}
