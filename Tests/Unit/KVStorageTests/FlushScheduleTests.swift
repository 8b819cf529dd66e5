import Testing

@testable import KVStorage

@Suite struct FlushScheduleTests {
    /// The first time from `start` on at which `condition` holds, with a tick every millisecond.
    private func first(
        from start: UInt64, _ schedule: inout FlushSchedule, appended: UInt64 = 0, _ condition: (FlushSchedule) -> Bool
    ) -> UInt64? {
        for now in start..<start + 10_000 {
            schedule.tick(nowMilliseconds: now, appendedPosition: appended)
            if condition(schedule) { return now }
        }
        return nil
    }

    @Test func `the delay starts at the first change, or at the first tick for replayed changes`() {
        var schedule = FlushSchedule(flushDelayMilliseconds: 50)
        #expect(first(from: 7_000, &schedule) { $0.isFlushDue } == 7_050)
        schedule.tick(nowMilliseconds: 8_000, appendedPosition: 0)
        schedule.recordFirstChange(after: 0)
        #expect(first(from: 8_000, &schedule) { $0.isFlushDue } == 8_050)
    }

    @Test func `the next flush waits for the remainder of the previous flush's pause`() {
        var schedule = FlushSchedule(flushDelayMilliseconds: 50)
        schedule.tick(nowMilliseconds: 1_000, appendedPosition: 0)
        schedule.beginFlush()
        schedule.tick(nowMilliseconds: 1_130, appendedPosition: 0)
        schedule.finishFlush(pausedMilliseconds: 30)
        // 100 ms of work earn 800 ms of rest, of which 30 ms are spent.
        #expect(first(from: 1_130, &schedule) { $0.isFlushDue } == 1_900)
    }

    @Test func `each new entry postpones the quiet period`() {
        var schedule = FlushSchedule(flushDelayMilliseconds: 50)
        schedule.tick(nowMilliseconds: 1_000, appendedPosition: 1)
        #expect(first(from: 1_090, &schedule, appended: 2) { $0.isIdle } == 1_190)
    }

    @Test(arguments: [(2, 10_000, 6_000), (2, 2_000, 2_100), (0.5, 10_000, 1_050)] as [(Double, UInt64, UInt64)])
    func `under load, changes accumulate for five seconds or until the load stops`(
        perMillisecond: Double, until end: UInt64, expected: UInt64
    ) {
        var schedule = FlushSchedule(flushDelayMilliseconds: 50)
        schedule.tick(nowMilliseconds: 1_000, appendedPosition: 70_000)
        schedule.recordFirstChange(after: 70_000)
        let start = (1_000..<10_000 as Range<UInt64>).first { now in
            schedule.tick(
                nowMilliseconds: now, appendedPosition: 70_001 + UInt64(Double(min(now, end) - 1_000) * perMillisecond))
            return schedule.isFlushDue && !schedule.shouldKeepAccumulating
        }
        #expect(start == expected)
    }

    @Test func `a flush can be merged with later changes one second after it began`() {
        var schedule = FlushSchedule(flushDelayMilliseconds: 50)
        schedule.tick(nowMilliseconds: 5_000, appendedPosition: 0)
        schedule.beginFlush()
        #expect(first(from: 5_000, &schedule) { $0.mayMergeFlush } == 6_000)
    }

    @Test func `the backend is measured once a second, and time never goes back`() {
        var schedule = FlushSchedule(flushDelayMilliseconds: 50)
        var measured: [Bool] = []
        for now: UInt64 in [5_000, 5_999, 6_000, 10] {
            schedule.tick(nowMilliseconds: now, appendedPosition: 0)
            measured.append(schedule.claimStatisticsRefresh())
        }
        #expect(measured == [true, false, true, false])
        #expect(schedule.nowMilliseconds == 6_000)
    }
}
