import KVProtocols
import Testing

@testable import KVNode

@Suite struct LeadershipBackoffTests {
    private let peer = NodeID(2)
    private var backoff = LeadershipBackoff()
    private var now: UInt64 = 1_000

    /// Returns the delay after an outage of three seconds.
    private mutating func flap(after uptime: UInt64 = 5_000, isClean: Bool = false) -> UInt64 {
        now += uptime
        backoff.recordDisconnection(peer, isClean: isClean, now: now)
        now += 3_000
        return backoff.recordConnection(peer, now: now)
    }

    @Test mutating func delayDoublesUpToTheLimit() {
        let delays = (0..<6).map { _ in flap() }
        #expect(delays == [0, 10_000, 20_000, 40_000, 60_000, 60_000])
        #expect(!backoff.allowsTransfer(to: peer, now: now + 59_999))
        #expect(backoff.allowsTransfer(to: peer, now: now + 60_000))
        #expect(backoff.allowsTransfer(to: NodeID(3), now: now))
    }

    @Test mutating func pausesOfThisNodeDoNotCountAgainstAPeer() {
        backoff.beginTurn(now: now)
        var delays: [UInt64] = []
        for _ in 0..<3 {
            now += 3_000
            backoff.beginTurn(now: now)
            delays.append(flap(after: 10))
        }
        delays += [flap(), flap()]
        #expect(delays == [0, 0, 0, 0, 10_000])
    }

    @Test mutating func cleanRestartsAreNotDelayed() {
        let delays = [flap(), flap(), flap(isClean: true), flap(isClean: true), flap()]
        #expect(delays == [0, 10_000, 0, 0, 0])
        #expect(backoff.allowsTransfer(to: peer, now: now))
    }

    @Test mutating func failuresOfAStablePeerAreForgotten() {
        let delays = [flap(), flap(), flap(after: 69_999), flap(after: 80_000)]
        #expect(delays == [0, 10_000, 20_000, 0])
    }
}
