import KVProtocols
import Testing

@testable import KVNode

/// Which controllers' responses a node trusts.
@Suite struct ControllerTrustTests {
    private func reply(
        _ verdict: HeartbeatReply.Verdict = .refused, cluster: UInt64 = 7, mapEpoch: UInt64? = 5
    ) -> HeartbeatReply {
        var reply = HeartbeatReply(verdict: verdict, cluster: cluster, node: NodeID(1))
        reply.mapEpoch = mapEpoch
        return reply
    }

    @Test func `only the controller of the node's own cluster is trusted`() {
        let trust = ControllerTrust()
        #expect(trust.distrustReason(for: reply(cluster: 8), cluster: 7, minimumEpoch: 5) == .otherCluster(8))
        #expect(trust.distrustReason(for: reply(.welcome, cluster: 8), cluster: 7, minimumEpoch: 5) == .otherCluster(8))
        #expect(trust.distrustReason(for: reply(), cluster: 7, minimumEpoch: 5) == nil)
        #expect(trust.distrustReason(for: reply(.newIdentity, cluster: 8), cluster: 0, minimumEpoch: 0) == nil)
    }

    @Test func `a controller with an older map can neither reject nor replace a node`() {
        let trust = ControllerTrust()
        #expect(trust.distrustReason(for: reply(mapEpoch: 4), cluster: 7, minimumEpoch: 5) == .outdatedMap(4))
        #expect(
            trust.distrustReason(for: reply(.newIdentity, mapEpoch: 0), cluster: 7, minimumEpoch: 5) == .outdatedMap(0))
        #expect(trust.distrustReason(for: reply(.welcome, mapEpoch: 4), cluster: 7, minimumEpoch: 5) == nil)
        // A controller of the previous release does not report its epoch.
        #expect(trust.distrustReason(for: reply(mapEpoch: nil), cluster: 7, minimumEpoch: 5) == nil)
    }

    @Test func `a restarted controller is trusted immediately, two alternating ones are not`() {
        var trust = ControllerTrust()
        trust.recordResponse(1, now: 0)
        trust.recordResponse(2, now: 500)
        #expect(!trust.hasTwoControllers)
        trust.recordResponse(1, now: 1_000)
        #expect(trust.distrustReason(for: reply(.welcome), cluster: 7, minimumEpoch: 5) == .twoControllers)
        // The second controller was stopped. Five seconds after its last response, the first is trusted again.
        for now in stride(from: UInt64(1_500), to: 5_500, by: 500) {
            trust.recordResponse(1, now: now)
            #expect(trust.hasTwoControllers, "at \(now)")
        }
        trust.recordResponse(1, now: 5_500)
        #expect(!trust.hasTwoControllers)
    }

    @Test func `a node reports its startup journal position until the controller accepts it`() {
        var position = StartPosition(positionAtStart: 100)
        // Startup itself has written something.
        #expect(position.positionToReport(101) == 100)
        #expect(position.positionToReport(250) == 100)
        position.recordControllerConfirmation()
        #expect(position.positionToReport(250) == 250)
    }

    @Test func lowerBallotsAreIgnoredUntilTheHigherOneIsSilent() {
        var trust = ControllerTrust()
        let responses: [(UInt64, UInt32, UInt64)] = [(1, 1, 0), (2, 2, 1), (3, 1, 2), (2, 2, 3), (2, 2, 5_002)]
        let followed = responses.map { trust.acceptBallot(Ballot(counter: $0, node: NodeID($1)), now: $2) }
        #expect(followed == [true, true, true, false, true])
    }
}
