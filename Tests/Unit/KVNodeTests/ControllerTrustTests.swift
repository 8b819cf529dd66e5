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

    @Test func `only the own cluster's controller counts`() {
        let trust = ControllerTrust()
        #expect(trust.objection(to: reply(cluster: 8), cluster: 7, epoch: 5) == .foreign(8))
        #expect(trust.objection(to: reply(.welcome, cluster: 8), cluster: 7, epoch: 5) == .foreign(8))
        #expect(trust.objection(to: reply(), cluster: 7, epoch: 5) == nil)
        #expect(trust.objection(to: reply(.newIdentity, cluster: 8), cluster: 0, epoch: 0) == nil)
    }

    @Test func `a controller with an older map can neither refuse nor replace a node`() {
        let trust = ControllerTrust()
        #expect(trust.objection(to: reply(mapEpoch: 4), cluster: 7, epoch: 5) == .outdated(4))
        #expect(trust.objection(to: reply(.newIdentity, mapEpoch: 0), cluster: 7, epoch: 5) == .outdated(0))
        #expect(trust.objection(to: reply(.welcome, mapEpoch: 4), cluster: 7, epoch: 5) == nil)
        // A controller of the previous release does not report its epoch.
        #expect(trust.objection(to: reply(mapEpoch: nil), cluster: 7, epoch: 5) == nil)
    }

    @Test func `a restarted controller counts at once, two in turn don't`() {
        var trust = ControllerTrust()
        trust.noteResponse(1, now: 0)
        trust.noteResponse(2, now: 500)
        #expect(!trust.isContested)
        trust.noteResponse(1, now: 1_000)
        #expect(trust.objection(to: reply(.welcome), cluster: 7, epoch: 5) == .contested)
        // The second controller was stopped. Five seconds after its last response, the first is trusted again.
        for now in stride(from: UInt64(1_500), to: 5_500, by: 500) {
            trust.noteResponse(1, now: now)
            #expect(trust.isContested, "at \(now)")
        }
        trust.noteResponse(1, now: 5_500)
        #expect(!trust.isContested)
    }

    @Test func `a node shows where its directory was found until the controller welcomes it`() {
        var position = StartPosition(found: 100)
        // Startup itself has written something.
        #expect(position.reported(101) == 100)
        #expect(position.reported(250) == 100)
        position.welcomed()
        #expect(position.reported(250) == 250)
    }

    @Test func lowerBallotsAreIgnoredUntilTheHigherOneIsSilent() {
        var trust = ControllerTrust()
        let responses: [(UInt64, UInt32, UInt64)] = [(1, 1, 0), (2, 2, 1), (3, 1, 2), (2, 2, 3), (2, 2, 5_002)]
        let followed = responses.map { trust.follow(Ballot(counter: $0, node: NodeID($1)), now: $2) }
        #expect(followed == [true, true, true, false, true])
    }
}
