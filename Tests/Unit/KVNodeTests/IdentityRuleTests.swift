import KVProtocols
import Testing

@testable import KVNode
@testable import KVTransport

/// Rules whose absence the seeds would rarely notice.
@Suite struct IdentityRuleTests {
    @Test func aCallerThatWasNeverReachedDoesNotOutrankTheNode() {
        var boots = PeerBootCounters(5)
        #expect(boots.rejectionReason(forInbound: 6, outboundBoot: 5, isOtherProcess: false) == .duplicate)
        #expect(boots.rejectionReason(forInbound: 5, outboundBoot: 5, isOtherProcess: true) == .duplicate)
        #expect(boots.rejectionReason(forInbound: 6, outboundBoot: nil, isOtherProcess: true) == nil)
        boots.record(inbound: 6)
        let results: [Bool] = [5, 6, 5].map { boots.confirmOutbound($0) }
        #expect(results == [true, true, false])
    }

    @Test func aMarkFromAPeerOnTheSameMachineDoesNotStartTheWait() {
        var gate = StartGate(peers: [NodeID(2), NodeID(3), NodeID(4)], sameMachinePeers: [NodeID(2)], now: 0)
        gate.recordConfirmation(from: NodeID(2), now: 0)
        #expect(!gate.allowsVotes(with: NodeID(2), now: 60_000))
        gate.recordConfirmation(from: NodeID(3), now: 60_000)
        #expect(gate.allowsVotes(with: NodeID(2), now: 60_000 + StartGate.peerTimeout))
    }
}
