import KVMeasure

extension CompareReport {
    /// The table and the conclusions in 80 columns. Only the JSON to paste is never wrapped.
    package var text: String {
        let paragraphs = [
            CompareText.wrapped(workload), table, CompareText.wrapped(legend), findings.flatMap(CompareText.wrapped),
            CompareText.wrapped(recommendation) + CompareText.wrapped(CompareReport.pasteHint), ["  " + snippet],
        ]
        return paragraphs.filter { !$0.isEmpty }.map { $0.joined(separator: "\n") }.joined(separator: "\n\n") + "\n"
    }

    private var table: [String] {
        let headings = CompareMetric.shown.map(\.heading)
        let cells = [headings.map(\.top), headings.map(\.bottom)] + rows.map(cells)
        let figures = BenchFormat.aligned(cells.map { [""] + $0 })
        let names = ["", "backend"] + rows.map(\.candidate.name)
        let available = CompareText.width - (figures.first?.count ?? 0)
        let width = names.map(\.count).filter { $0 <= available }.max() ?? 0
        return zip(names, figures).flatMap { name, figures -> [String] in
            // A long name gets its own line.
            if name.count > width { return [name, String(repeating: " ", count: width) + figures] }
            let padding = String(repeating: " ", count: width - name.count)
            return ["\(name)\(padding)\(figures)"]
        }
    }
}
