import NIOCore
import Testing

@testable import KVTransport
import KVPeers

@Suite struct KeepAliveTests {
    /// Both sides of a connection, with the default settings and a tick every 50 ms. Side 0 has dialed.
    private struct Pair {
        var sides = [true, false].map { KeepAlive(isDialer: $0, now: .uptimeNanoseconds(0)) }
        var isCut = false
        var scales = [1, 1]
        var pings = [0, 0]
        var largePings = [0, 0]
        var closed = [false, false]
        var ticks: UInt64 = 0

        mutating func run(milliseconds: Int) {
            pings = [0, 0]
            for _ in 0..<milliseconds / 50 {
                ticks += 1
                for side in 0...1 where !closed[side] {
                    var settings = PeerNetworkSettings()
                    settings.timeoutScale = scales[side]
                    let action = sides[side].tick(
                        now: .uptimeNanoseconds(ticks * 50_000_000), KeepAlive.Intervals(settings),
                        isIdlePingTick: ticks % 10 == 0)
                    closed[side] = action == .close
                    guard action != .none, action != .close else { continue }
                    pings[side] += 1
                    if action == .largePings { largePings[side] += 1 }
                    sides[side].hasSent = true
                    guard !isCut else { continue }
                    sides[1 - side].hasReceived = true
                    sides[1 - side].isPeerIdle = action == .idlePing
                }
            }
        }

        mutating func sendMessage() {
            sides[0].hasSent = true
            sides[0].hasCarriedMessages = true
            guard !isCut else { return }
            sides[1].hasReceived = true
            sides[1].hasCarriedMessages = true
        }
    }

    @Test func `idle connections ping less`() {
        var pair = Pair()
        pair.run(milliseconds: 5_000)
        pair.run(milliseconds: 60_000)
        #expect(pair.pings == [120, 6])
        #expect(pair.closed == [false, false])
    }

    @Test(arguments: [true, false]) func `the dialing side sends large pings twice a minute`(isBusy: Bool) {
        var pair = Pair()
        for _ in 0..<1_200 {
            if isBusy { pair.sendMessage() }
            pair.run(milliseconds: 100)
        }
        #expect(pair.largePings == [4, 0])
        #expect(pair.closed == [false, false])
    }

    @Test func `no gap between messages closes a working connection`() {
        var pair = Pair()
        for gap in stride(from: 50, through: 15_000, by: 50) {
            pair.sendMessage()
            pair.run(milliseconds: gap)
        }
        #expect(pair.closed == [false, false])
    }

    @Test func `a failure is detected within the silence timeout, however long the connection was idle`() {
        for idle in stride(from: 0, through: 15_000, by: 50) {
            var pair = Pair()
            pair.run(milliseconds: idle)
            pair.isCut = true
            pair.sendMessage()
            pair.run(milliseconds: 1_050)
            #expect(pair.closed == [true, true], "after \(idle) ms")
        }
    }

    @Test(arguments: [[1, 10], [10, 1], [3, 3]]) func `sides with any timeout scales stay connected`(scales: [Int]) {
        var pair = Pair(scales: scales)
        for gap in stride(from: 50, through: 40_000, by: 450) {
            pair.sendMessage()
            pair.run(milliseconds: gap)
        }
        #expect(pair.closed == [false, false])
    }

    @Test(arguments: [0, 2_500, 8_000]) func `a scale extends the silence timeout of both sides`(idle: Int) {
        var pair = Pair(scales: [5, 5])
        pair.run(milliseconds: idle)
        pair.isCut = true
        pair.sendMessage()
        pair.run(milliseconds: 4_000)
        #expect(pair.closed == [false, false])
        pair.run(milliseconds: 1_050)
        #expect(pair.closed == [true, true])
    }

    @Test func `a dead connection that is never used is closed eventually`() {
        var pair = Pair()
        pair.run(milliseconds: 5_000)
        pair.isCut = true
        pair.run(milliseconds: 20_000)
        #expect(pair.closed == [true, true])
    }
}
