import KVProtocols
import Testing

@testable import KVServer

@Suite struct AbsenceLogTests {
    private let me = NodeID(1)
    private let peer = NodeID(2)

    @Test func `a node reports its downtime, its missing peers and its pauses`() {
        var log = AbsenceLog(stoppedAt: -9_000, heartbeatMilliseconds: 500)
        for (now, absent) in [(0, [peer]), (500, [peer]), (1_000, []), (1_500, []), (8_000, [peer])] {
            log.record(absent: absent, by: me, now: now)
        }
        let expected = [
            Absence(nodes: [me], sinceStart: 17_000, sinceEnd: 8_000),
            Absence(nodes: [peer], sinceStart: 8_000, sinceEnd: 7_000),
            Absence(nodes: [me], sinceStart: 6_500, sinceEnd: 0), Absence(nodes: [peer], sinceStart: 0, sinceEnd: nil),
        ]
        #expect(log.absences(now: 8_000) == expected)
        log.dropDelivered(now: 70_000)
        #expect(log.absences(now: 70_000) == [Absence(nodes: [peer], sinceStart: 62_000, sinceEnd: nil)])
    }

    @Test func `a new member misses no peer that it has not reached yet`() {
        var log = AbsenceLog(stoppedAt: -9_000, heartbeatMilliseconds: 500)
        log.forgetEarlierRun()
        for (now, absent) in [(0, [peer]), (500, []), (1_000, [peer])] { log.record(absent: absent, by: me, now: now) }
        #expect(log.absences(now: 1_000) == [Absence(nodes: [peer], sinceStart: 0, sinceEnd: nil)])
    }
}
