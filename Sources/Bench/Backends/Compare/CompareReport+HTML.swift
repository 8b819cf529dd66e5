import KVMeasure

extension CompareReport {
    /// The report as an HTML page without scripts or external resources. It shows the recommendation, the chart, the
    /// tables and the method.
    package var html: String {
        let paragraph = { (text: String) in text.isEmpty ? "" : "<p>\(HTMLText.escape(text))</p>\n" }
        let head = ["backend"] + CompareMetric.displayed.map { "\($0.heading.top) \($0.heading.bottom)" }
        let code = { (text: String) in "<pre>\(HTMLText.escape(text))</pre>\n" }
        let excluded = exclusions.map { exclusion in
            let text = HTMLText.escape("\(CompareExclusion.footnoteMarker) \(exclusion.textBeforeCommand)")
            return "<p class=\"warning\">\(text)</p>\n\(code(exclusion.command))"
        }
        let configuration = configurationSnippet.map { paragraph(CompareReport.pasteHint) + code($0) } ?? ""
        let clusters =
            clusterRows.isEmpty
            ? "" : HTMLText.table(CompareReport.clusterHeadings, clusterRows) + paragraph(CompareReport.clusterLegend)
        return HTMLText.page(
            title: "Storage backend comparison", colours: ("", ""),
            style: "body{max-width:62rem}pre{white-space:pre-wrap;overflow-wrap:anywhere}.warning{color:var(--bad)}",
            body: """
                \(paragraph(recommendation))<div class="scroll">\(svg)</div>
                \(warnings.map { "<p class=\"warning\">Warning: \(HTMLText.escape($0))</p>" }.joined())\
                \(excluded.joined())\(configuration)<h2>Results</h2>
                \(clusters)\(paragraph(CompareReport.backendsCaption))\
                \(HTMLText.table(head, rows.map { [label($0)] + columnValues($0) }))\
                \(paragraph(findings.joined(separator: " ")))<h2>Method</h2>
                \(paragraph(workloadSummary))\(paragraph(legend))\(paragraph(CompareReport.method))\(HTMLText.facts(machine))
                """)
    }

    /// The chart as a standalone image.
    package var svg: String {
        let panels = ([.cluster] + CompareMetric.displayed).map { metric in
            let best = best(at: metric)
            let bars = rows.map { row in
                BarChart.Bar(
                    label: row.candidate.name, labelSuffix: footnoteMarker(row), value: row.result(metric) ?? 0,
                    text: row.result(metric).map(metric.format) ?? "n/a",
                    isHighlighted: best.contains(row.candidate.name))
            }
            return BarChart.Panel(
                title: title(metric), hint: metric.isHigherBetter ? "higher is better" : "lower is better", bars: bars)
        }
        let notes = exclusions.flatMap {
            CompareText.wrapped("\(CompareExclusion.footnoteMarker) \($0.summary)") + [
                "To test it, run kv backend verify."
            ]
        }
        return BarChart(
            caption: "\(workloadSummary) Blue is best, or tied for best.",
            notes: ["The first chart decides the recommendation. The others show the backends without a node."] + notes,
            panels: panels, hasMainPanel: true
        ).svg
    }

    private func title(_ metric: CompareMetric) -> String {
        switch metric {
        case .reads, .writes: metric.phrase.prefix(1).uppercased() + metric.phrase.dropFirst() + " per second"
        case .cluster: "Operations per second of a cluster, with \(plan.readPercent)% reads"
        case .afterDeletes: "Disk space after deleting \(deletedPercent)%"
        default: metric.phrase.prefix(1).uppercased() + metric.phrase.dropFirst()
        }
    }

    private static let method = """
        Every backend stores the same keys and values. In each round, the backends take turns in new processes: \
        each opens its store, reads random keys, and then runs the mixed workload. A difference is a tie unless it \
        appears in four fifths of the rounds and is large enough to matter. The clusters also take turns, and \
        are paused in between. One beats another if it is 5% faster on average and in most rounds.
        """
}
