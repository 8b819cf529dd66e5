import KVLimits
import Testing

@Suite struct MemoryWaitTests {
    @Test func `waiting for memory is not counted as a rejection`() {
        let budget = MemoryBudget(limit: 1)
        let (holder, waiter) = (MemoryLease(budget), MemoryLease(budget))
        #expect(holder.reserve(1 << 20))
        #expect(!waiter.reserveIfFree(1 << 20) && budget.rejections == 0)
        #expect(!waiter.reserve(1 << 20) && !waiter.add(1 << 20) && !waiter.hasSpace() && budget.rejections == 3)
        holder.settle(at: 0)
        #expect(waiter.reserveIfFree(1 << 20))
    }
}
