import KVEssentials
import KVMeasure

extension CompareReport {
    /// The report for a terminal: the recommendation and then the tables, wrapped to 80 columns. Commands and the
    /// configuration snippet are never wrapped.
    package var text: String {
        var paragraphs = [CompareText.wrapped(recommendation)]
        if !clusterRows.isEmpty {
            paragraphs.append(Wording.table(alignedRight: [CompareReport.clusterHeadings] + clusterRows))
            paragraphs.append(CompareText.wrapped(CompareReport.clusterLegend))
        }
        paragraphs.append(CompareText.wrapped(workloadSummary))
        paragraphs += [[CompareReport.backendsCaption], table, CompareText.wrapped(legend)]
        for exclusion in exclusions {
            let lines = CompareText.wrapped("\(CompareExclusion.footnoteMarker) \(exclusion.textBeforeCommand)")
            paragraphs.append(lines + ["  " + exclusion.command])
        }
        paragraphs.append(findings.flatMap(CompareText.wrapped))
        if let configurationSnippet {
            paragraphs += [CompareText.wrapped(CompareReport.pasteHint), ["  " + configurationSnippet]]
        }
        return paragraphs.filter { !$0.isEmpty }.map { $0.joined(separator: "\n") }.joined(separator: "\n\n") + "\n"
    }

    private var table: [String] {
        let headings = CompareMetric.displayed.map(\.heading)
        let cells = [headings.map(\.top), headings.map(\.bottom)] + rows.map(columnValues)
        let metricLines = Wording.table(alignedRight: cells.map { [""] + $0 })
        let names = ["", "backend"] + rows.map(label)
        let available = CompareText.width - (metricLines.first?.count ?? 0)
        let width = names.map(\.count).filter { $0 <= available }.max() ?? 0
        return zip(names, metricLines).flatMap { name, metricLine -> [String] in
            // A long name gets its own line.
            name.count > width
                ? [name, Wording.padded("", to: width) + metricLine] : [Wording.padded(name, to: width) + metricLine]
        }
    }
}
