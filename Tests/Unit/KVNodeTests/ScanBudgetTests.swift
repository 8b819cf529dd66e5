import KVStorage
import Synchronization
import Testing

@testable import KVNode

@Suite struct ScanBudgetTests {
    @Test func eachTurnHasOneTimeSliceThatStartsWithItsFirstDeferrableWork() {
        let milliseconds = Atomic<UInt64>(1_000)
        let budget = ScanBudget(
            clock: NodeClock(
                monotonicNanoseconds: { milliseconds.load(ordering: .relaxed) * 1_000_000 }, wallMilliseconds: { 0 }))
        for _ in 0..<2 {
            budget.beginTurn()
            milliseconds.add(500, ordering: .relaxed)
            #expect(budget.hasTimeInTurn() && budget.hasTimeForPurgeBatch())
            milliseconds.add(2, ordering: .relaxed)
            #expect(!budget.hasTimeForPurgeBatch())
            milliseconds.add(22, ordering: .relaxed)
            #expect(budget.hasTimeInTurn())
            milliseconds.add(1, ordering: .relaxed)
            #expect(!budget.hasTimeInTurn())
        }
    }
}
