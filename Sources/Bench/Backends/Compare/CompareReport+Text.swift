import KVMeasure

extension CompareReport {
    /// The report for a terminal: the table and the conclusions, wrapped to 80 columns. Commands and the configuration
    /// snippet are never wrapped.
    package var text: String {
        var paragraphs = [CompareText.wrapped(workloadSummary), table, CompareText.wrapped(legend)]
        for exclusion in exclusions {
            let lines = CompareText.wrapped("\(CompareExclusion.footnoteMarker) \(exclusion.textBeforeCommand)")
            paragraphs.append(lines + ["  " + exclusion.command])
        }
        paragraphs.append(findings.flatMap(CompareText.wrapped))
        let advice = CompareText.wrapped(recommendation)
        if let configurationSnippet {
            paragraphs += [advice + CompareText.wrapped(CompareReport.pasteHint), ["  " + configurationSnippet]]
        } else {
            paragraphs.append(advice)
        }
        return paragraphs.filter { !$0.isEmpty }.map { $0.joined(separator: "\n") }.joined(separator: "\n\n") + "\n"
    }

    private var table: [String] {
        let headings = CompareMetric.displayed.map(\.heading)
        let cells = [headings.map(\.top), headings.map(\.bottom)] + rows.map(columnValues)
        let metricLines = BenchFormat.alignedTable(cells.map { [""] + $0 })
        let names = ["", "backend"] + rows.map(label)
        let available = CompareText.width - (metricLines.first?.count ?? 0)
        let width = names.map(\.count).filter { $0 <= available }.max() ?? 0
        return zip(names, metricLines).flatMap { name, metricLine -> [String] in
            // A long name gets its own line.
            if name.count > width { return [name, String(repeating: " ", count: width) + metricLine] }
            let padding = String(repeating: " ", count: width - name.count)
            return ["\(name)\(padding)\(metricLine)"]
        }
    }
}
