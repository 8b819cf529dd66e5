import KVDocuments
import KVProtocols
import Testing

@testable import KVController

@Suite struct TrafficHistoryTests {
    /// Running totals as a node reports them.
    private func traffic(reads: UInt64 = 0, writes: UInt64 = 0, slowWrites: UInt64 = 0, free: UInt64 = 75) -> Traffic {
        var traffic = Traffic()
        traffic.reads[0] = reads
        traffic.writes[1] = writes
        traffic.writes[Traffic.step(of: 180)] += slowWrites
        traffic.disk = .init(size: 100, free: free)
        return traffic
    }

    private func last(_ history: TrafficHistory, _ series: TrafficHistory.Series, scale: Int = 0, now: Int) -> Float? {
        history.samples(scale: scale, now: now).last?[series.rawValue]
    }

    @Test func `rates are per second, and latencies are p99`() {
        var history = TrafficHistory()
        history.add(traffic(), boot: 1, now: 5_000)
        history.add(traffic(reads: 500, writes: 980, slowWrites: 20), boot: 1, now: 10_000)
        #expect(last(history, .reads, now: 10_000) == 100)
        #expect(last(history, .writes, now: 10_000) == 200)
        #expect(last(history, .writeMilliseconds, now: 10_000) == 200)
        #expect(last(history, .readMilliseconds, now: 10_000) == 1)
        #expect(last(history, .disk, now: 10_000) == 0.25)
        #expect(last(history, .writes, scale: 1, now: 10_000) == 200)
        #expect(last(history, .writes, scale: 2, now: 10_000) == 200)
    }

    @Test func `a lost heartbeat leaves no gap in the history`() {
        var history = TrafficHistory()
        history.add(traffic(), boot: 1, now: 5_000)
        history.add(traffic(writes: 3_000), boot: 1, now: 20_000)
        let samples = history.samples(scale: 0, now: 20_000).map { $0[TrafficHistory.Series.writes.rawValue] }
        #expect(samples.count == 180)
        #expect(samples.suffix(3) == [200, 200, 200])
        #expect(samples.dropLast(3).allSatisfy { $0.isNaN })
    }

    @Test func `a node restart resets the baseline for rates`() {
        var history = TrafficHistory()
        history.add(traffic(writes: 1_000), boot: 1, now: 5_000)
        history.add(traffic(writes: 10), boot: 2, now: 10_000)
        #expect(last(history, .writes, now: 10_000)?.isNaN == true)
        history.add(traffic(writes: 5), boot: 2, now: 15_000)
        #expect(last(history, .writes, now: 15_000)?.isNaN == true, "totals never fall")
    }

    @Test func `missing reports leave a gap, and samples older than the range are dropped`() {
        var history = TrafficHistory()
        history.add(traffic(), boot: 1, now: 5_000)
        history.add(traffic(writes: 5), boot: 1, now: 10_000)
        history.add(traffic(writes: 10), boot: 1, now: 100_000)
        history.add(traffic(writes: 15), boot: 1, now: 105_000)
        let known = history.samples(scale: 0, now: 105_000).map { !$0[0].isNaN }
        #expect(known.count { $0 } == 2)
        #expect(known.last == true && !known[known.count - 2])
        let later = 105_000 + 15 * 60_000
        #expect(history.samples(scale: 0, now: later).allSatisfy { $0[0].isNaN })
        history.add(traffic(writes: 20), boot: 1, now: later)
        #expect(history.samples(scale: 0, now: later).allSatisfy { $0[0].isNaN }, "the ring has no old values")
        #expect(history.samples(scale: 1, now: later).contains { $0[0] == 1 })
    }

    @Test func `a one-minute sample has the mean rate and the maximum latency`() {
        var history = TrafficHistory()
        var writes: UInt64 = 0
        for step in 0...11 {
            history.add(traffic(writes: writes, slowWrites: step > 5 ? 20 : 0), boot: 1, now: 60_000 + step * 5_000)
            writes += step < 6 ? 1_200 : 0
        }
        #expect(last(history, .writeMilliseconds, scale: 1, now: 119_000) == 200)
        // 11 intervals: six with 240 writes a second, one of which has 20 slow ones in addition.
        #expect(abs((last(history, .writes, scale: 1, now: 119_000) ?? 0) - 7_220 / 55) < 0.01)
    }

    // MARK: - The controller

    @Test(arguments: [500, 5_000])
    func writesBeforeTheFirstReportAreIncluded(firstReportAfter delay: Int) async throws {
        var cluster = try FakeCluster(["worker1"], partitions: 1)
        try await cluster.run(delay)
        let totals = traffic(writes: 900)
        cluster.nodes[0].adjust = { $0.traffic = totals }
        try await cluster.run(15_000)
        let rates = try await cluster.controller.history(.quarterHour, of: nil).series["writes"]?.compactMap { $0 }
        // The node joins at 0.5 s. The first sample ends with the first report from 5 s on.
        #expect(rates?.first == (delay == 500 ? 200 : 180))
    }

    @Test func `the controller aggregates the traffic of its nodes`() async throws {
        var cluster = try FakeCluster(["worker1", "worker2", "worker3"])
        let clock = cluster.clock
        // Nodes serve nothing before they join with their first heartbeat.
        let start = clock.now + 500
        for index in cluster.nodes.indices {
            cluster.nodes[index].adjust = { heartbeat in
                var traffic = Traffic()
                traffic.writes[0] = UInt64(clock.now - start) / 100
                traffic.disk = .init(size: 100, free: heartbeat.name == "worker2" ? 10 : 50)
                heartbeat.traffic = traffic
            }
        }
        try await cluster.run(30_000)
        let all = try await cluster.controller.history(.quarterHour, of: nil)
        #expect(all.stepMs == 5_000)
        #expect(all.series.keys.sorted() == ["disk", "read_ms", "reads", "refused", "unknown", "write_ms", "writes"])
        #expect(all.series.values.allSatisfy { $0.count == 180 })
        #expect(all.series["writes"]?.last == 30)
        #expect(all.series["disk"]?.last == 0.9, "the fullest disk")
        #expect(all.series["writes"]?.first == .some(nil))
        let wall = UInt64(clock.clock.wall())
        #expect(wall - 900_000...wall - 890_000 ~= all.from)
        let one = try await cluster.controller.history(.week, of: "worker1")
        #expect(one.series["writes"]?.last == 10)
        #expect(one.series["disk"]?.last == 0.5)
        await #expect(throws: ControllerError.self) { try await cluster.controller.history(.week, of: "nobody") }
    }
}
