import KVEssentials
import KVMeasure

/// The results of `kv backend compare` and the conclusions from them. `text`, `html`, `svg` and `json()` present them.
/// Only backends that are known to be durable are ranked.
package struct CompareReport: Sendable {
    package let plan: ComparePlan
    package let rows: [CompareRow]
    /// The recommended backend; `nil` if none is known to be durable.
    package let recommendedBackend: CompareCandidate?
    let machine: [(String, String)]
    /// The warnings that were passed to `init`, followed by warnings about the results.
    package let warnings: [String]
    let keyCount: Int
    let totalBytes: Int
    let batchSize: Int
    private let dataSummary: String

    /// Returns `nil` if `rows` is empty.
    package init?(
        plan: ComparePlan, data: CompareData, rows: [CompareRow], machine: [(String, String)], warnings: [String]
    ) {
        guard !rows.isEmpty else { return nil }
        self.plan = plan
        self.rows = rows
        self.machine = machine
        self.warnings = warnings + [CompareRanking.noiseWarning(rows)].compactMap(\.self)
        recommendedBackend = CompareRanking.recommend(among: rows)?.candidate
        keyCount = data.keyCount
        totalBytes = data.totalBytes
        dataSummary = data.summary
        batchSize = CompareBatches(data).batchSize
    }

    var deletedKeyCount: Int { CompareBatches.deletedKeyCount(of: keyCount) }
    var deletedPercent: Int { Int((100 * Double(deletedKeyCount) / Double(keyCount)).rounded()) }

    var exclusions: [CompareExclusion] { rows.compactMap { CompareExclusion($0) } }

    /// One note per unranked backend, which gives the reason and the command that tests the backend.
    package var exclusionNotes: [String] { exclusions.map(\.text) }

    private var ranked: [CompareRow] { CompareRanking.ranked(rows) }

    /// The names of the best backends. Several names mean a tie.
    func best(at metric: CompareMetric) -> [String] {
        CompareRanking.best(at: metric, among: rows).map(\.candidate.name)
    }

    var workloadSummary: String { "\(dataSummary); \(plan.rounds) rounds." }

    /// The headings of `clusterRows`.
    static let clusterHeadings = ["backend", "operations/s", "of the fastest"]

    /// The table that decides the recommendation, with the fastest cluster first.
    var clusterRows: [[String]] {
        let rates = ranked.map { (name: $0.candidate.name, rate: $0.result(.cluster) ?? 0) }
        let highest = rates.reduce(Double.leastNormalMagnitude) { max($0, $1.rate) }
        return rates.sorted { $0.rate > $1.rate }.map { name, rate in
            [name, CompareText.compactCount(rate), "\(Int((100 * rate / highest).rounded()))%"]
        }
    }

    static let clusterLegend = """
        Each cluster has \(ComparePlan.nodeCount) nodes on this machine. Writes include new keys, and reads include \
        listings. The rates are means of the rounds, and include the flushes to the backend.
        """

    static let backendsCaption = "The backends alone, without a node (medians of the rounds):"

    /// The legend that explains the columns.
    var legend: String {
        let writes =
            exclusions.isEmpty
            ? "Writes are synced in batches of up to \(batchSize)."
            : "Writes come in batches of up to \(batchSize); backends with \(CompareExclusion.footnoteMarker) might not sync them."
        return """
            Reads use one thread and a warm cache. \(writes) "After deletes" is the disk space with \
            \(deletedPercent)% of the keys deleted. Memory is private memory, without the page cache.
            """
    }

    /// Sentences that name the best backends for each metric.
    package var findings: [String] {
        guard ranked.count > 1 else { return [] }
        var groups: [(names: [String], metrics: [String])] = []
        for metric in CompareMetric.displayed where ranked.contains(where: { $0.samples[metric] != nil }) {
            let names = best(at: metric)
            if let index = groups.firstIndex(where: { $0.names == names }) {
                groups[index].metrics.append(metric.phrase)
            } else {
                groups.append((names, [metric.phrase]))
            }
        }
        let scope =
            exclusions.isEmpty ? [] : ["Only the backends without \(CompareExclusion.footnoteMarker) are ranked."]
        let sentences = groups.sorted { $0.names.count < $1.names.count }.map { names, metrics -> String in
            let subject =
                names.count == 1
                ? "\(names[0]) is best at"
                : names.count == rows.count ? "All tie on" : "\(Wording.list(names)) tie for best at"
            return "\(subject) \(Wording.list(metrics))."
        }
        return scope + sentences
    }

    /// States which backend to use, and the rate that decides it.
    package var recommendation: String {
        guard let recommendedBackend else {
            return "No backend is recommended, because none of these is known to be durable."
        }
        let name = recommendedBackend.name
        let rate = CompareText.compactCount(rows.first { $0.candidate.name == name }?.result(.cluster) ?? 0)
        let result = "with \(plan.readPercent)% reads, its cluster serves \(rate) operations/s"
        guard rows.count > 1 else { return "Only \(name) was measured: \(result)." }
        let start = "Use \(name): \(result)."
        guard ranked.count > 1 else { return "\(start) It is the only one of these known to be durable." }
        let tied = best(at: .cluster).filter { $0 != name }
        guard !tied.isEmpty else {
            return "\(start) It is the fastest\(exclusions.isEmpty ? "" : " of the ranked backends")."
        }
        let reason = recommendedBackend.isDefault ? "and it is the default" : "so the choice matters little"
        return "\(start) It ties with \(Wording.list(tied)), \(reason)."
    }

    static let pasteHint = "Put this in each node's configuration, keeping the node's own path:"

    var configurationSnippet: String? { recommendedBackend.map { "\"backend\": \($0.configuration)" } }

    func footnoteMarker(_ row: CompareRow) -> String {
        row.durability.isKnownDurable ? "" : CompareExclusion.footnoteMarker
    }

    func label(_ row: CompareRow) -> String { row.candidate.name + footnoteMarker(row) }

    func columnValues(_ row: CompareRow) -> [String] {
        CompareMetric.displayed.map { metric in row.median(metric).map(metric.format) ?? "n/a" }
    }
}
