import KVLimits
import Testing

@Suite struct MemoryWaitTests {
    @Test func `waiting for memory is not counted as a rejection`() {
        let budget = MemoryBudget(limit: 1)
        let (holder, waiter) = (MemoryLease(budget), MemoryLease(budget))
        #expect(holder.reserveTotal(1 << 20))
        #expect(!waiter.reserveTotalQuietly(1 << 20) && budget.rejectionCount == 0)
        #expect(
            !waiter.reserveTotal(1 << 20) && !waiter.reserveMore(1 << 20) && !waiter.hasSpace()
                && budget.rejectionCount == 3)
        holder.forceResize(to: 0)
        #expect(waiter.reserveTotalQuietly(1 << 20))
    }
}
