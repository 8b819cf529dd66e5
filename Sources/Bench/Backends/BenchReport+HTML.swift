import KVMeasure

extension BenchReport {
    /// The report as an HTML page without scripts or external resources. It shows the setup, ratios, plots and all
    /// results.
    package var html: String {
        HTMLText.page(
            title: "Storage backend overhead", colours: BenchReport.colours, style: BenchReport.style,
            body: """
                <p>\(HTMLText.escape(BenchReport.purpose))</p>
                \(HTMLText.facts(machine))<h2>Method</h2>
                \(HTMLText.facts(contenders.map { ($0.name, $0.summary) }))\
                <ul>\(notes.map { "<li>\(HTMLText.escape($0))</li>" }.joined())</ul>
                \(ratioTable)\(plan.valueSizes.map(section).joined())
                """)
    }

    private static let colours = (
        light: "--engine:#0b63c5;--base:#7a828a", dark: "--engine:#6cb6ff;--base:#9198a1"
    )
    private static let style = """
        body{max-width:74rem}.plots{display:flex;flex-wrap:wrap;gap:1rem}
        figure{margin:0;flex:1 1 26rem;max-width:36rem}figcaption{margin:.3rem 0}.engine line{stroke:var(--engine);stroke-width:2}
        .engine circle{fill:var(--engine)}.base line{stroke:var(--base);stroke-width:2}
        .base circle{fill:var(--back);stroke:var(--base);stroke-width:2}
        """

    /// A table of the cost per operation as a multiple of the baseline's cost. It has a row for each `BenchCell` (a
    /// combination of value size, mix and number of writers), and a column for each contender that has a baseline.
    private var ratioTable: String {
        let withBaseline = contenders.filter { $0.baseline != nil }
        guard !withBaseline.isEmpty else { return "" }
        var text =
            "<h2>Cost relative to the baseline</h2><p>Elapsed time per operation divided by the baseline's, "
            + "followed by the same ratio for "
        text +=
            "CPU time. Both are medians of per-round ratios.</p><div class=\"scroll\"><table><tr><th>bytes</th><th>mix</th><th>writers</th>"
        text += withBaseline.map { "<th>\(HTMLText.escape($0.name))</th>" }.joined() + "</tr>\n"
        for cell in cells {
            text += "<tr><td>\(cell.valueBytes)</td><td>\(cell.mix.rawValue)</td><td>\(cell.writers)</td>"
            for contender in withBaseline {
                guard let row = rows(of: cell).first(where: { $0.contender == contender.name }),
                    let time = timeRatio(row)
                else {
                    text += "<td></td>"
                    continue
                }
                text += "<td>\(BenchFormat.ratio(time.median))"
                text += cpuRatio(row).map { " / \(BenchFormat.ratio($0.median))" } ?? ""
                text += "</td>"
            }
            text += "</tr>\n"
        }
        return text + "</table></div>\n"
    }

    private func section(_ valueBytes: Int) -> String {
        let parts = BenchMix.allCases.filter(plan.mixes.contains).map { mix in
            let rows = cells.filter { $0.valueBytes == valueBytes && $0.mix == mix }.flatMap(rows(of:))
            guard !rows.isEmpty else { return "" }
            return """
                <h3>\(mix.rawValue), values of \(valueBytes) bytes</h3><div class="plots">\(ratePlot(rows))\(latencyPlot(rows))</div>
                <details><summary>All results</summary>\(HTMLText.table(BenchReport.columns, rows.map(columnValues)))</details>

                """
        }
        return "<h2>Values of \(valueBytes) bytes, up to \(plan.keyCount(valueBytes: valueBytes)) keys</h2>\n"
            + parts.joined()
    }

    private func ratePlot(_ rows: [Row]) -> String {
        let entries = rows.map { row in
            BenchPlot.Entry(
                label: label(row), values: [row.rate.lowest, row.rate.median, row.rate.highest], markerIndex: 1,
                isBaseline: isBaseline(row),
                tooltip: "\(label(row)): \(BenchFormat.spread(row.rate, BenchFormat.number)) per second")
        }
        return BenchPlot(
            caption: "Operations per second: median, and range over rounds (logarithmic)", entries: entries,
            format: { BenchFormat.number($0) }
        ).svg
    }

    private func latencyPlot(_ rows: [Row]) -> String {
        let formatTime = { (nanoseconds: Double) in BenchFormat.duration(nanoseconds: nanoseconds) }
        let entries = rows.map { row in
            let latency = row.latency
            let percentiles = [0.5, 0.99, 0.999].map { Double(latency.percentile($0)) }
            return BenchPlot.Entry(
                label: label(row), values: percentiles, markerIndex: 0, isBaseline: isBaseline(row),
                tooltip:
                    "\(label(row)): p50 \(formatTime(percentiles[0])), p99 \(formatTime(percentiles[1])), p99.9 \(formatTime(percentiles[2]))"
            )
        }
        return BenchPlot(
            caption: "Latency: p50, and a line to p99.9 (logarithmic)", entries: entries, format: formatTime
        ).svg
    }

    private func label(_ row: Row) -> String { "\(row.contender), \(row.cell.writers)" }

    private func isBaseline(_ row: Row) -> Bool { contenders.first { $0.name == row.contender }?.isBackend == false }
}
