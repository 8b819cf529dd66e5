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
        #expect(CompareRanking.noiseWarning([row("a", [.cluster: [100, 130, 10, 90, 100]])]) == nil)
        #expect(CompareRanking.noiseWarning([row("a", [.cluster: [100, 130, 10, 40, 100]])]) != nil)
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
        let slow = row("slow", [.cluster: [100]])
        var plugin = CompareRow(CompareCandidate(name: "fast", type: "plugin", library: "libfast.so"))
        plugin.samples = [.cluster: [900]]
        for durability in [plugin.durability, .failed("lost"), .notDurable, .notChecked("no ptrace")] {
            plugin.durability = durability
            #expect(CompareRanking.best(at: .cluster, among: [plugin, slow]).map(\.candidate.name) == ["slow"])
            #expect(CompareRanking.recommend(among: [plugin, slow])?.candidate.name == "slow")
            #expect(CompareRanking.recommend(among: [plugin]) == nil)
        }
        plugin.durability = .passed
        #expect(CompareRanking.recommend(among: [plugin, slow])?.candidate.name == "fast")
    }

    @Test func `a cluster wins if it is ahead on average and in most rounds`() {
        #expect(best(.cluster, [100, 100, 100], [115, 98, 115]) == [1])
        #expect(best(.cluster, [100, 100, 100], [120, 60, 120]) == [0, 1])
        #expect(best(.cluster, [100, 100, 100], [100, 200, 100]) == [0, 1])
    }

    @Test func `only the clusters decide the choice, and the default wins a tie`() {
        func choice(_ rows: CompareRow...) -> String? { CompareRanking.recommend(among: rows)?.candidate.name }
        let lmdb = row("lmdb", [.cluster: [100], .mixed: [10], .writes: [10], .bytesPerKey: [300]])
        let fastAlone = row("alone", [.cluster: [104], .mixed: [90], .writes: [90], .bytesPerKey: [100]])
        let fast = row("fast", [.cluster: [108], .mixed: [1], .writes: [1], .bytesPerKey: [9000]])
        #expect(choice(fastAlone, lmdb) == "lmdb")
        #expect(choice(lmdb, fastAlone, fast) == "fast")
        #expect(choice() == nil)
    }
}
