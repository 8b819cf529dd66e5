import KVProtocols
import Testing

@testable import KVReplication

@Suite struct TombstoneSearchTests {
    private var search = TombstoneSearch()

    @Test mutating func aRequestedPassFollowsTheCurrentPass() {
        search.advance(past: WalkPage(entries: [], next: x), now: 100)
        search.requestPass()
        #expect(search.poll(now: 109, interval: 10) == false)
        #expect(search.poll(now: 110, interval: 10) == true)
        #expect(search.lastScannedKey == x)
        search.advance(past: WalkPage(entries: [], next: nil), now: 110)
        #expect(search.poll(now: 200, interval: 10) == false)
        #expect(search.poll(now: 210, interval: 10) == true)
        #expect(search.lastScannedKey == nil)
        search.advance(past: WalkPage(entries: [], next: nil), now: 210)
        for now: UInt64 in [300, 400] { #expect(search.poll(now: now, interval: 10) == false) }
    }

    @Test mutating func aPageWithTombstonesSkipsThePause() {
        search.advance(past: WalkPage(entries: [.init(key: x, version: .zero)], next: x), now: 100)
        #expect(search.poll(now: 100, interval: 10) == true)
    }
}
