import KVEssentials
import KVServer

/// A human-readable table with aligned columns. Terminal control characters are escaped.
struct Table {
    let header: [String]
    private(set) var rows: [[String]] = []

    init(_ header: String...) { self.header = header }

    /// Adds a row, which must have one cell for each column of the header.
    mutating func add(_ row: String...) { add(row) }

    mutating func add(_ row: [String]) {
        precondition(row.count == header.count)
        rows.append(row.map { Terminal.printable($0) })
    }

    /// The table as newline-terminated lines. The header is bold if colors are enabled.
    func text(hasColour: Bool) -> String {
        var lines: [String] = Wording.table([header.map { $0.uppercased() }] + rows)
        if hasColour { lines[0] = "\u{1B}[1m\(lines[0])\u{1B}[0m" }
        return lines.joined(separator: "\n") + "\n"
    }

    func print() {
        Terminal.write(Array(text(hasColour: Terminal.Stream.output.hasColour).utf8))
    }
}
