import KVEssentials
import KVMeasure

extension BenchReport {
    static let columns = [
        "contender", "writers", "operations/s", "time ratio", "cpu/op", "cpu ratio", "p50", "p95", "p99", "p99.9",
        "max",
        "written/byte", "stored keys", "disk/key", "own memory", "mapped",
    ]

    /// A row's results, in the order of `columns`. "n/a" marks an unavailable result, and "" a result that does not
    /// apply.
    func columnValues(_ row: Row) -> [String] {
        let latency = row.latency
        let percentileText = { (fraction: Double) in
            BenchFormat.duration(nanoseconds: Double(latency.percentile(fraction)))
        }
        let ratioText = { (spread: BenchSpread?) in spread.map { BenchFormat.spread($0, BenchFormat.ratio) } ?? "" }
        let storesBytes = row.rounds.contains { $0.bytesSubmitted > 0 }
        return [
            row.contender, String(row.cell.writers), BenchFormat.spread(row.rate, BenchFormat.number),
            ratioText(timeRatio(row)), BenchFormat.duration(nanoseconds: row.cpuTimePerOperation.median * 1e9),
            ratioText(cpuRatio(row)), percentileText(0.5), percentileText(0.95), percentileText(0.99),
            percentileText(0.999),
            BenchFormat.duration(nanoseconds: Double(latency.maximum)),
            storesBytes ? row.writeAmplification.map(BenchFormat.number) ?? "n/a" : "",
            row.cell.mix.hasWrites ? row.storedKeys.map { Wording.groupedDigits(Int64($0)) } ?? "n/a" : "",
            row.cell.mix.hasWrites ? row.bytesPerKey.map(Wording.bytes) ?? "n/a" : "",
            row.privateMemoryGrowth.map(Wording.bytes) ?? "n/a",
            row.mappedMemoryGrowth.map(Wording.bytes) ?? "n/a",
        ]
    }

    /// The report for a terminal: the explanations, followed by a table for each value size and mix.
    package var text: String {
        var lines = machine.map { "\($0.0): \($0.1)" }
        lines += [""] + contenders.map { "\($0.name): \($0.summary)" } + [""] + notes.map { "- \($0)" }
        for size in plan.valueSizes {
            for mix in BenchMix.allCases where plan.mixes.contains(mix) {
                let rows = cells.filter { $0.valueBytes == size && $0.mix == mix }.flatMap(rows(of:))
                guard !rows.isEmpty else { continue }
                lines += [
                    "", "\(mix.rawValue), values of \(size) bytes, up to \(plan.keyCount(valueBytes: size)) keys",
                ]
                lines += Wording.table(alignedRight: [BenchReport.columns] + rows.map(columnValues))
            }
        }
        return (lines + ["", BenchReport.purpose]).joined(separator: "\n") + "\n"
    }
}
