import KVProtocols
import KVStorage
import Testing

@testable import KVNode

@Suite struct LatencyWindowTests {
    private var window = LatencyWindow()
    private var totals = StorageLatency()

    private mutating func report(at milliseconds: UInt64, _ type: String = "lmdb") -> LatencyReport? {
        window.report(totals, of: BackendLabel(type: type), now: 1_234 + milliseconds)
    }

    @Test mutating func `the summary changes every five seconds and covers a minute`() {
        #expect(report(at: 0) == nil)
        totals.commits.record(2_500_000)
        totals.committedOperations = 40
        totals.reads.record(900)
        totals.journalSyncs.record(400_000)
        #expect(report(at: 4_999) == nil)
        var expected = LatencyReport(milliseconds: 5_000)
        expected.commit = .init(count: 1, p50: 2_500_000, p99: 2_990_000)
        expected.read = .init(count: 1, p50: 850, p99: 997)
        expected.journalSync = .init(count: 1, p50: 400_000, p99: 498_000)
        expected.committedOperations = 40
        #expect(report(at: 5_000) == expected)
        totals.reads.record(900)
        #expect(report(at: 9_999) == expected)
        for step: UInt64 in 2...12 { #expect(report(at: step * 5_000)?.read?.count == 2) }
        expected = LatencyReport(milliseconds: 60_000)
        expected.read = .init(count: 1, p50: 850, p99: 997)
        #expect(report(at: 65_000) == expected)
        #expect(report(at: 70_000) == LatencyReport(milliseconds: 60_000))
    }

    @Test mutating func `a pause lengthens the window once`() {
        _ = report(at: 0)
        #expect(report(at: 100_000)?.milliseconds == 100_000)
        #expect(report(at: 105_000)?.milliseconds == 5_000)
    }

    @Test mutating func `a new backend does not inherit the latencies of the old one`() {
        _ = report(at: 0)
        totals.reads.record(900)
        #expect(report(at: 5_000)?.read?.count == 1)
        #expect(report(at: 6_000, "sqlite") == nil)
        #expect(report(at: 11_000, "sqlite") == LatencyReport(milliseconds: 5_000))
    }
}
