import KVProtocols
import KVReplication
import Testing

@testable import KVNode
@testable import KVStorage

@Suite struct LargeTransactionPrefetchTests {
    private let node: SteppedCore
    private let keys = (0..<3_000).map { try! Key("{t}\($0)") }

    init() throws {
        node = try SteppedCore()
        #expect(node.outcome(of: .put("{t}7", bytes: 3))?.isApplied == true)
        node.run(for: 100)
        node.flush()
    }

    private var read: Operation { .transaction(Transaction(tests: [], then: keys.map { .get($0) }, otherwise: [])) }

    private func runReads() {
        repeat {
            node.storage.prefetcher.collectCompletedReads()
        } while node.storage.prefetcher.pool?.runQueuedRead(at: 0) == true
        node.skip(20)
    }

    private func lengths(_ outcome: Outcome?) -> [Int]? {
        guard case .transacted(true, let outcomes)? = outcome else { return nil }
        return outcomes.compactMap { if case .value(let record) = $0 { record.value?.count } else { nil } }
    }

    @Test func `a large transaction is fetched in parts while others continue, and then reads from memory`() throws {
        let outcome = node.begin(read, timeout: 60_000)
        #expect(node.outcome(of: .put("{t}8", bytes: 4))?.isApplied == true)
        runReads()
        #expect(node.storage.prefetcher.completedReadCount == 1_024 && outcome() == nil)
        // This write follows its key's fetch.
        #expect(node.outcome(of: .put("{t}0", bytes: 2))?.isApplied == true)
        runReads()
        // Longer than the cache usually keeps a read, but no single read hangs.
        for _ in 0..<3 {
            for _ in 0..<32 { node.storage.prefetcher.pool?.runQueuedRead(at: 0) }
            node.storage.prefetcher.collectCompletedReads()
            node.run(for: 1_000)
        }
        repeat {
            node.storage.prefetcher.collectCompletedReads()
        } while node.storage.prefetcher.pool?.runQueuedRead(at: 0) == true
        try node.storage.backend.close()
        node.run()
        #expect(lengths(outcome()) == [2, 3, 4])
        #expect(!node.storage.prefetcher.keepsExpiredReads)
    }

    @Test func `a transaction that times out frees capacity for the next`() {
        let (first, second) = (node.begin(read, timeout: 100), node.begin(read, timeout: 60_000))
        node.run(for: 200)
        for _ in 0..<6 { runReads() }
        #expect(first() == .rejected(.timeout) && lengths(second()) == [3])
        #expect(node.core.checkInvariants() == [])
    }
}
