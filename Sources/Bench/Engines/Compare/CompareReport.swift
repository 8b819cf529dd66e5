import KVMeasure

/// The results of a comparison and the conclusions from them. `text`, `html`, `svg` and `json()` present them.
package struct CompareReport: Sendable {
    package let plan: ComparePlan
    package let rows: [CompareRow]
    /// The recommended backend.
    package let choice: CompareCandidate
    let machine: [(String, String)]
    /// The given warnings, followed by those about the results.
    package let warnings: [String]
    let keys: Int
    let bytes: Int
    let batchSize: Int
    private let dataSummary: String
    private let tieBreak: CompareMetric?

    /// Fails without rows.
    package init?(
        plan: ComparePlan, data: CompareData, rows: [CompareRow], machine: [(String, String)], warnings: [String]
    ) {
        guard let chosen = CompareVerdict.choice(among: rows, readPercent: plan.readPercent) else { return nil }
        (self.plan, self.rows, self.machine) = (plan, rows, machine)
        self.warnings = warnings + [CompareVerdict.noiseWarning(rows)].compactMap(\.self)
        (choice, tieBreak) = (chosen.row.candidate, chosen.tieBreak)
        (keys, bytes, dataSummary) = (data.count, data.bytes, data.summary)
        batchSize = CompareBatches(data).size
    }

    var deletedKeys: Int { CompareBatches.deletedKeys(of: keys) }
    var deletedPercent: Int { Int((100 * Double(deletedKeys) / Double(keys)).rounded()) }

    /// The names of the best backends; more than one is a tie.
    func best(at metric: CompareMetric) -> [String] {
        CompareVerdict.best(at: metric, among: rows).map(\.candidate.name)
    }

    var workload: String { "\(dataSummary); medians of \(plan.rounds) rounds." }

    /// What a reader needs to interpret the columns.
    var legend: String {
        """
        Reads use one thread and a warm cache. Writes are synced in batches of up to \(batchSize). "After deletes" \
        is the disk space with \(deletedPercent)% of the keys deleted. Memory is private memory, without the page cache.
        """
    }

    /// Which backend is best at what, in sentences.
    package var findings: [String] {
        guard rows.count > 1 else { return [] }
        var groups: [(names: [String], metrics: [String])] = []
        for metric in CompareMetric.shown where rows.contains(where: { $0.samples[metric] != nil }) {
            let names = best(at: metric)
            if let index = groups.firstIndex(where: { $0.names == names }) {
                groups[index].metrics.append(metric.phrase)
            } else {
                groups.append((names, [metric.phrase]))
            }
        }
        return groups.sorted { $0.names.count < $1.names.count }.map { names, metrics in
            let subject =
                names.count == 1
                ? "\(names[0]) is best at"
                : names.count == rows.count ? "All tie on" : "\(CompareText.list(names)) tie for best at"
            return "\(subject) \(CompareText.list(metrics))."
        }
    }

    /// Which backend to use, and why.
    package var recommendation: String {
        guard rows.count > 1 else { return "Only \(choice.name) was measured." }
        let fastest = best(at: .mixed)
        let rate = { (name: String) in
            CompareText.count(rows.first { $0.candidate.name == name }?.median(.mixed) ?? 0)
        }
        let start = "Use \(choice.name): with \(plan.readPercent)% reads, it"
        guard fastest.count > 1 else { return "\(start) is the fastest, at \(rate(choice.name)) operations/s." }
        let others = CompareText.list(fastest.filter { $0 != choice.name })
        let reason =
            tieBreak.map { "and it is better at \($0.phrase)" }
            ?? (choice.type == "lmdb" ? "and it is the default" : "so the choice matters little")
        return "\(start) ties with \(others) at about \(rate(choice.name)) operations/s, \(reason)."
    }

    static let pasteHint = "Put this in each node's configuration, keeping the node's own path:"

    var snippet: String { "\"backend\": \(choice.configuration)" }

    func cells(_ row: CompareRow) -> [String] {
        CompareMetric.shown.map { metric in row.median(metric).map(metric.format) ?? "n/a" }
    }
}
