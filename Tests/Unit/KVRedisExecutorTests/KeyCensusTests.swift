import KVProtocols
import KVRedisCommands
import Testing

@testable import KVRedisExecutor

@Suite struct KeyCensusTests {
    private let partition = FakePartition()
    private let listener: FakeListener
    private var census: KeyCensus { listener.client.census }

    init() {
        listener = partition.addListener()
        partition.run()
    }

    private func refresh() {
        var isDone = false
        census.refresh { isDone = true }
        partition.run(for: 400) { isDone }
        #expect(isDone)
    }

    @Test func `a small database is counted exactly each time`() {
        listener.run("SET a 1", "RPUSH list x y", "SET brief 1 PX 100000", "SWAPDB 0 15", "SET b 1")
        refresh()
        #expect(census.counts.map(\.keys) == [1] + Array(repeating: 0, count: 14) + [3])
        #expect(census.counts[15].expiringKeys == 1 && (99_000...100_000).contains(census.counts[15].averageTTL))
        listener.run("DEL b")
        refresh()
        #expect(census.counts[0].keys == 0)
    }

    @Test func `a large database is counted in steps, with a sample of its expiry times`() {
        for number in 1_000..<3_500 {
            let expiresAt: UInt64 = number < 1_500 ? partition.wallMilliseconds + 60_000 : 0
            partition.store([1], at: FakePartition.key("k\(number)"), expiresAt: expiresAt)
        }
        refresh()
        #expect((census.counts[0].keys, census.counts[0].expiringKeys, listener.batches.count) == (2_500, 500, 3))
    }

    @Test func `frequent refreshes do not exceed the rate limit`() {
        for _ in 0..<800 {
            census.refresh()
            partition.run(for: 5)
        }
        // The burst, and one step in 20 ms.
        #expect((200...301).contains(listener.batches.count))
    }

    @Test func `a refresh keeps the last count instead of waiting for a leader that cannot scan yet`() {
        listener.run("SET a 1")
        refresh()
        partition.isIncomplete = true
        partition.failOver()
        let start = partition.now
        refresh()
        #expect(census.counts[0].keys == 1 && partition.now - start < 100)
    }
}
