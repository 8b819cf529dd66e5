import KVMeasure

extension BenchReport {
    /// The report as an HTML page without scripts or external resources. It shows the setup, ratios, plots and all
    /// results.
    package var html: String {
        HTMLText.page(
            title: "Storage backend overhead", colours: ("", ""), style: "body{max-width:62rem}",
            body: """
                <p>\(HTMLText.escape(BenchReport.purpose))</p>
                \(HTMLText.facts(machine))<h2>Method</h2>
                \(HTMLText.facts(contenders.map { ($0.name, $0.summary) }))\
                <ul>\(notes.map { "<li>\(HTMLText.escape($0))</li>" }.joined())</ul>
                \(ratioTable)\(plan.valueSizes.map(section).joined())
                """)
    }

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
            let shown: [BenchCell] = cells.filter { $0.valueBytes == valueBytes && $0.mix == mix }
            let rows = shown.flatMap(rows(of:))
            guard !rows.isEmpty else { return "" }
            return """
                <h3>\(mix.rawValue), values of \(valueBytes) bytes</h3><div class="scroll">\(chart(shown).svg)</div>
                <details><summary>All results</summary>\(HTMLText.table(BenchReport.columns, rows.map(columnValues)))</details>

                """
        }
        return "<h2>Values of \(valueBytes) bytes, up to \(plan.keyCount(valueBytes: valueBytes)) keys</h2>\n"
            + parts.joined()
    }

    /// A row of two panels for each cell.
    private func chart(_ cells: [BenchCell]) -> BarChart {
        let panels: [BarChart.Panel] = cells.flatMap { cell -> [BarChart.Panel] in
            let hint: String = "writers: \(cell.writers)"
            let rates: [BarChart.Bar] = rows(of: cell).map { bar($0, $0.rate.median, BenchFormat.number) }
            let latencies: [BarChart.Bar] = rows(of: cell).map {
                bar($0, Double($0.latency.percentile(0.99)), BenchFormat.duration(nanoseconds:))
            }
            return [
                BarChart.Panel(title: "Operations per second", hint: hint, bars: rates),
                BarChart.Panel(title: "p99 latency", hint: hint, bars: latencies),
            ]
        }
        return BarChart(
            caption: "Backends are blue, and baselines are grey.", notes: [], panels: panels, hasMainPanel: false)
    }

    private func bar(_ row: Row, _ value: Double, _ format: (Double) -> String) -> BarChart.Bar {
        BarChart.Bar(
            label: row.contender, labelSuffix: "", value: value, text: format(value),
            isHighlighted: contenders.contains { $0.name == row.contender && $0.isBackend })
    }
}
