import Testing

@testable import KVNode

@Suite struct JournalStallDetectorTests {
    /// Polls every 50 ms until `end`, and returns the findings with their times.
    private func check(
        _ watch: inout JournalStallDetector, from start: UInt64, to end: UInt64, appended: UInt64, durable: UInt64
    ) -> [(UInt64, JournalStallDetector.StallEvent)] {
        stride(from: start, to: end, by: 50).compactMap { now in
            watch.check(appended: appended, durable: durable, now: now).map { (now, $0) }
        }
    }

    @Test func aStallAndItsEndAreEachReportedOnce() {
        var watch = JournalStallDetector()
        #expect(check(&watch, from: 0, to: 5_000, appended: 7, durable: 7).isEmpty, "nothing to wait for")
        let stalled = check(&watch, from: 5_000, to: 8_000, appended: 9, durable: 7)
        #expect(stalled.map(\.1) == [.began])
        #expect(stalled.first.map(\.0) == 4_950 + JournalStallDetector.thresholdMilliseconds)
        let over = check(&watch, from: 8_000, to: 12_000, appended: 9, durable: 9)
        #expect(over.map(\.1) == [.ended(milliseconds: 8_000 - 4_950)])
    }

    @Test func aBusyDiskThatMakesProgressIsNotStalled() {
        var watch = JournalStallDetector()
        for step in 0..<100 as Range<UInt64> {
            #expect(watch.check(appended: 1_000 + step, durable: step, now: 900 * step / 2) == nil)
        }
    }

    /// The process itself was paused, not the disk.
    @Test func aProcessPauseIsNotReportedAsADiskStall() {
        var watch = JournalStallDetector()
        _ = check(&watch, from: 0, to: 500, appended: 2, durable: 1)
        #expect(watch.check(appended: 2, durable: 1, now: 60_000) == nil)
        #expect(check(&watch, from: 60_050, to: 60_950, appended: 2, durable: 1).isEmpty)
        #expect(check(&watch, from: 60_950, to: 61_500, appended: 2, durable: 1).map(\.1) == [.began])
    }
}
