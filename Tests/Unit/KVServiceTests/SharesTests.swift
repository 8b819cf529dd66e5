import KVLimits
import KVSecurity
import Testing

@testable import KVService

@Suite(.timeLimit(.minutes(3))) struct SharesTests {
    private let unit = 1 << 20

    /// Takes leases of one unit until one is rejected.
    private func fill(_ budget: MemoryBudget, as reader: String?) -> [MemoryLease] {
        Array(
            (0..<100).map { _ in MemoryLease(budget, readOnlyTokenName: reader) }.prefix {
                $0.reserveMore(unit + MemoryBudget.exemptBytes)
            })
    }

    @Test func `readers leave memory for each other and for writers`() {
        let budget = MemoryBudget(limit: 8 * unit)
        var leases = ["a", "b", "c", nil].map { fill(budget, as: $0) }
        #expect(leases.map(\.count) == [4, 2, 0, 2])
        #expect(budget.usedBytes == 8 * unit && budget.rejectionCount == 4)
        #expect(
            MemoryLease(budget, readOnlyTokenName: "a").reserveMore(MemoryBudget.exemptBytes), "small requests continue"
        )
        leases.removeAll()
        #expect(budget.usedBytes == 0 && fill(budget, as: "c").count == 4)
    }

    @Test func `one request can exceed the budget, and a reader that does so does not block writers`() {
        let budget = MemoryBudget(limit: 8 * unit)
        let lease = MemoryLease(budget, readOnlyTokenName: "a")
        #expect((0..<20).allSatisfy { _ in lease.reserveMore(unit) })
        #expect(fill(budget, as: "a").isEmpty && fill(budget, as: nil).count == 2)
        withExtendedLifetime(lease) {}
    }

    @Test func `a reader's waiting reads do not delay other tokens`() async throws {
        let queue = ReadQueue(concurrency: 2, maximumWait: .seconds(180))
        let reader = Grant(name: "a", rights: .read)
        try await queue.enter(as: reader)
        async let waiting: Void = queue.enter(as: reader)
        for _ in 0..<100 {
            try await queue.enter(as: .everything)
            await Task.yield()
            queue.leave(as: .everything)
        }
        queue.leave(as: reader)
        try await waiting
    }

    @Test func `only read-only tokens have shares`() {
        let grants: [Grant] = [
            Grant(name: "a", rights: .read), Grant(name: "b", rights: .write), .process(["n"]), .everything,
        ]
        #expect(grants.map(\.readOnlyTokenName) == ["a", nil, nil, nil])
    }
}
