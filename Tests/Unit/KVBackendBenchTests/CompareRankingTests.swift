import KVBackendBench
import Testing

@Suite struct CompareRankingTests {
    private func row(_ name: String, _ samples: [CompareMetric: [Double]]) -> CompareRow {
        var row = CompareRow(CompareCandidate(name: name, type: name))
        row.samples = samples
        return row
    }

    /// The indices of the best series.
    private func best(_ metric: CompareMetric, _ series: [Double]...) -> [Int] {
        let rows = series.enumerated().map { row(String($0), [metric: $1]) }
        return CompareRanking.best(at: metric, among: rows).compactMap { Int($0.candidate.name) }
    }

    @Test func `a consistent advantage wins even if the machine's speed drifts by more than that`() {
        let drift = [100.0, 200, 60, 150, 90]
        #expect(best(.reads, drift, drift.map { $0 * 1.3 }) == [1])
    }

    @Test func `a consistent but small advantage is a tie`() {
        #expect(best(.reads, [100, 100, 100], [120, 120, 120]) == [0, 1])
    }

    @Test func `a large but inconsistent advantage is a tie`() {
        #expect(best(.writes, [100, 100, 100, 100, 100], [300, 300, 300, 90, 90]) == [0, 1])
    }

    @Test func `one disturbed round neither decides nor prevents a win`() {
        #expect(best(.writes, [100, 100, 100, 100, 100], [200, 200, 10, 200, 200]) == [1])
        #expect(best(.writes, [100, 100, 100, 100, 100], [101, 101, 9000, 101, 101]) == [0, 1])
    }

    @Test func `only repeated disturbances cause a warning`() {
        #expect(CompareRanking.noiseWarning([row("a", [.mixed: [100, 130, 10, 90, 100]])]) == nil)
        #expect(CompareRanking.noiseWarning([row("a", [.mixed: [100, 130, 10, 40, 100]])]) != nil)
    }

    @Test func `lower is better for cost metrics`() {
        #expect(best(.bytesPerKey, [4100], [150], [160], [262]) == [1, 2])
        #expect(best(.readLatency, [900, 900, 900], [4000, 4000, 4000]) == [0])
    }

    @Test func `a large factor between negligible amounts is a tie`() {
        #expect(best(.memory, [0, 0, 0], [1e6, 1e6, 1e6], [3e7, 3e7, 3e7]) == [0, 1])
        #expect(best(.openTime, [1e6, 1e6, 1e6], [9e6, 9e6, 9e6], [4e8, 4e8, 4e8]) == [0, 1])
    }

    @Test func `a plugin competes only after it has passed the durability check`() {
        let slow = row("slow", [.mixed: [100]])
        var plugin = CompareRow(CompareCandidate(name: "fast", type: "plugin", library: "libfast.so"))
        plugin.samples = [.mixed: [900]]
        for durability in [plugin.durability, .failed("lost"), .notDurable, .notChecked("no ptrace")] {
            plugin.durability = durability
            #expect(CompareRanking.best(at: .mixed, among: [plugin, slow]).map(\.candidate.name) == ["slow"])
            #expect(CompareRanking.recommend(among: [plugin, slow], readPercent: 90)?.row.candidate.name == "slow")
            #expect(CompareRanking.recommend(among: [plugin], readPercent: 90) == nil)
        }
        plugin.durability = .passed
        #expect(CompareRanking.recommend(among: [plugin, slow], readPercent: 90)?.row.candidate.name == "fast")
    }

    @Test func `the mixed workload decides the choice, and ties are broken in order`() {
        func choice(_ readPercent: Int, _ rows: CompareRow...) -> String? {
            CompareRanking.recommend(among: rows, readPercent: readPercent).map {
                "\($0.row.candidate.name) \($0.tieBreak?.rawValue ?? "-")"
            }
        }
        let reader = row("reader", [.mixed: [100], .reads: [900], .writes: [10], .bytesPerKey: [300]])
        let writer = row("writer", [.mixed: [110], .reads: [300], .writes: [20], .bytesPerKey: [300]])
        let small = row("small", [.mixed: [100], .reads: [900], .writes: [10], .bytesPerKey: [100]])
        let fast = row("fast", [.mixed: [500], .reads: [1], .writes: [1], .bytesPerKey: [9000]])
        #expect(choice(90, reader, writer, small, fast) == "fast -")
        #expect(choice(90, writer, reader) == "reader reads_per_second")
        #expect(choice(10, reader, writer) == "writer writes_per_second")
        #expect(choice(90, reader, writer, small) == "small disk_bytes_per_key")
        #expect(choice(90, reader, row("lmdb", reader.samples)) == "lmdb -")
        #expect(choice(90) == nil)
    }
}
