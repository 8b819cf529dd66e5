import KVLimits
import Testing

@Suite struct MemoryWaitTests {
    @Test func `waiting for memory is not counted as a rejection`() {
        let budget = MemoryBudget(limit: 1)
        let (holder, waiter) = (MemoryLease(budget), MemoryLease(budget))
        #expect(holder.reserve(1 << 20))
        #expect(!waiter.reserveIfFree(1 << 20) && budget.rejectionCount == 0)
        #expect(!waiter.reserve(1 << 20) && !waiter.add(1 << 20) && !waiter.hasSpace() && budget.rejectionCount == 3)
        holder.forceResize(to: 0)
        #expect(waiter.reserveIfFree(1 << 20))
    }
}
