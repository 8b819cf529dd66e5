import KVServer

/// A human-readable table with aligned columns. Terminal control characters are escaped.
struct Table {
    let header: [String]
    private(set) var rows: [[String]] = []

    init(_ header: String...) { self.header = header }

    /// Adds a row, which must have one cell for each column of the header.
    mutating func add(_ row: String...) {
        precondition(row.count == header.count)
        rows.append(row.map { Terminal.printable($0) })
    }

    /// The table as newline-terminated lines. The header is bold if colors are enabled.
    func text(hasColour: Bool) -> String {
        let widths = header.indices.map { column in ([header] + rows).map { $0[column].count }.max() ?? 0 }
        func line(_ row: [String]) -> String {
            var line = ""
            for (column, cell) in row.enumerated() {
                line += cell
                if column < row.count - 1 { line += String(repeating: " ", count: widths[column] - cell.count + 2) }
            }
            return line
        }
        let head = line(header.map { $0.uppercased() })
        let first = hasColour ? "\u{1B}[1m\(head)\u{1B}[0m" : head
        return ([first] + rows.map(line)).joined(separator: "\n") + "\n"
    }

    func print() {
        Terminal.write(Array(text(hasColour: Terminal.Stream.output.hasColour).utf8))
    }
}
