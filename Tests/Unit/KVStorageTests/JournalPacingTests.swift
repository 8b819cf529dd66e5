import Testing

@testable import KVStorage

@Suite struct JournalPacingTests {
    private static let second: UInt64 = 1_000_000_000

    /// After a second in which the thread ran, or could have, for this share.
    private func pacing(utilization: Double, entries: UInt64) -> JournalPacing {
        var pacing = JournalPacing()
        pacing.recordBusyTime(busyNanoseconds: 5 * Self.second, at: 100 * Self.second)
        pacing.recordBusyTime(
            busyNanoseconds: 5 * Self.second + UInt64(utilization * Double(Self.second)), at: 101 * Self.second)
        pacing.recordSync(entries: entries)
        return pacing
    }

    @Test(arguments: [(0, 0), (0.5, 0), (0.55, 0), (0.65, 750), (0.75, 1_500), (1, 1_500), (1.2, 1_500)])
    func `the busier the thread, the longer entries are batched`(utilization: Double, wait: Int) {
        #expect(abs(pacing(utilization: utilization, entries: 20).delayMicroseconds - wait) <= 1)
    }

    @Test func `a single client is not delayed for batching`() {
        #expect(pacing(utilization: 1, entries: JournalPacing.minimumEntries - 1).delayMicroseconds == 0)
        #expect(
            pacing(utilization: 1, entries: JournalPacing.minimumEntries).delayMicroseconds
                == JournalPacing.maxDelayMicroseconds)
    }

    @Test func `there is no delay until the thread has been sampled twice`() {
        var pacing = JournalPacing()
        pacing.recordSync(entries: 100)
        #expect(pacing.isMeasurementDue(at: JournalPacing.measurementInterval))
        pacing.recordBusyTime(busyNanoseconds: 90 * Self.second, at: 100 * Self.second)
        #expect(pacing.delayMicroseconds == 0)
        #expect(!pacing.isMeasurementDue(at: 100 * Self.second + JournalPacing.measurementInterval - 1))
        #expect(pacing.isMeasurementDue(at: 100 * Self.second + JournalPacing.measurementInterval))
    }

    /// A different thread now hands over, and it has run for less time.
    @Test func `a sample whose busy time decreases is ignored`() {
        var pacing = pacing(utilization: 1, entries: 20)
        pacing.recordBusyTime(busyNanoseconds: 0, at: 102 * Self.second)
        #expect(pacing.delayMicroseconds == JournalPacing.maxDelayMicroseconds)
        pacing.recordBusyTime(busyNanoseconds: 0, at: 103 * Self.second)
        #expect(pacing.delayMicroseconds == 0)
    }

    @Test func `the kernel's scheduler statistics are parsed`() {
        #expect(ThreadBusyTime.parseBusyNanoseconds("111576 93148 2\n") == 204_724)
        for text in ["", "\n", "12", "a 1 2", "1 -1 2", "18446744073709551615 1 2"] {
            #expect(ThreadBusyTime.parseBusyNanoseconds(text) == nil, "\(text)")
        }
    }

    @Test func `a busy thread's occupancy increases`() throws {
        let before = try #require(ThreadBusyTime.nanoseconds())
        let start = Clocks.monotonicNanoseconds()
        while Clocks.monotonicNanoseconds() < start + 50_000_000 {}
        let after = try #require(ThreadBusyTime.nanoseconds())
        #expect(after > before)
    }
}
