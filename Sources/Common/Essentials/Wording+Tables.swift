extension Wording {
    /// The lines of a table whose columns are all aligned left. The rows must have the same number of cells.
    package static func table(_ rows: [[String]]) -> [String] {
        table(rows) { cell, column, width in column == rows[0].count - 1 ? cell : padded(cell, to: width) }
    }

    /// The lines of a table of numbers, in which only the first column is aligned left.
    package static func table(alignedRight rows: [[String]]) -> [String] {
        table(rows) { cell, column, width in
            column == 0 ? padded(cell, to: width) : padded("", to: width - cell.count) + cell
        }
    }

    /// The text, followed by spaces if it is shorter than `width` characters.
    package static func padded(_ text: String, to width: Int) -> String {
        text + String(repeating: " ", count: max(0, width - text.count))
    }

    private static func table(_ rows: [[String]], align: (String, _ column: Int, _ width: Int) -> String) -> [String] {
        let widths = (rows.first ?? []).indices.map { column in rows.map { $0[column].count }.max() ?? 0 }
        return rows.map { row in row.indices.map { align(row[$0], $0, widths[$0]) }.joined(separator: "  ") }
    }
}
