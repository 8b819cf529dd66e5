import KVProtocols
import Testing

@testable import KVReplication

@Suite struct ConfirmationRoundsTests {
    private var confirmation = ConfirmationRounds(memberCount: 3, now: 10)

    @Test mutating func requestsShareTheNextRound() {
        for _ in 1...2 { #expect(confirmation.requestRound() == 1) }
        #expect(confirmation.beginRound(leader: 0, now: 20) == 1)
        #expect(confirmation.isScheduled(2) == false)
        #expect(confirmation.requestRound() == 2)
        #expect(confirmation.isScheduled(2))
    }

    @Test mutating func staleAndUnsentRoundsConfirmNothing() {
        for _ in 1...3 { _ = confirmation.beginRound(leader: 0, now: 20) }
        #expect(confirmation.recordResponse(2, by: 1, electorate: .three, now: 30) == true)
        #expect(confirmation.recordResponse(1, by: 1, electorate: .three, now: 40) == true)
        #expect(confirmation.recordResponse(3, by: 0, electorate: .three, now: 40) == true)
        #expect(confirmation.recordResponse(4, by: 2, electorate: .three, now: 40) == false)
        #expect(confirmation.confirmedRound == 2)
        #expect(confirmation.confirmedAt == 30)
        #expect(confirmation.lastRound(respondedBy: 1) == 2)
        #expect(confirmation.checkInvariants(electorate: .three) == [])
    }

    @Test mutating func aHeartbeatIsDueAfterItsInterval() {
        _ = confirmation.beginRound(leader: 0, now: 200)
        #expect(confirmation.isHeartbeatDue(now: 349, interval: 150) == false)
        #expect(confirmation.isHeartbeatDue(now: 350, interval: 150))
        confirmation.resendSoon()
        #expect(confirmation.isHeartbeatDue(now: 200, interval: 150))
    }

    @Test mutating func invariantsDetectTheWrongQuorum() {
        let alone = Electorate(Membership(initial: [NodeID(1)]), policy: .standard)
        let round = confirmation.beginRound(leader: 0, now: 20)
        _ = confirmation.recordResponse(round, by: 0, electorate: alone, now: 30)
        #expect(confirmation.checkInvariants(electorate: .three) == ["round 1 is confirmed without a quorum"])
    }
}
