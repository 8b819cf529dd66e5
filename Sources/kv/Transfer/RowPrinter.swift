import KVHTTP
import KVProtocols
import KVSystem

/// Prints any number of rows in an output format, and holds only a few of them in memory.
struct RowPrinter {
    /// The columns of a table are aligned within this many rows.
    private static let rowsPerTable = 10_000
    private static let maximumCellLength = 60

    private let format: OutputFormat
    private let emptyTable: Table
    private var table: Table
    private var buffer: [UInt8]
    private var hasPrintedHeader = false
    private(set) var count = 0

    /// - Parameters:
    ///   - field: the name of the JSON document's array of rows.
    ///   - table: a table without rows.
    init(_ format: OutputFormat, field: String, table: Table) {
        self.format = format
        self.table = table
        emptyTable = table
        buffer = format == .json ? Array("{\"\(field)\":[".utf8) : []
    }

    /// A value for a table. It is shortened, because every row is as wide as the widest.
    static func cell(_ value: [UInt8], of key: String) -> String {
        let text: String =
            RedisView.line(key: key, value: value)
            ?? String(decoding: value.prefix(4 * maximumCellLength + 1), as: UTF8.self)
        return text.count > maximumCellLength ? text.prefix(maximumCellLength) + "..." : text
    }

    /// Adds a row. Only the argument for the printer's format is evaluated.
    /// - Parameter json: writes the fields of the row's object.
    mutating func add(
        raw: @autoclosure () -> [[UInt8]], cells: @autoclosure () -> [String], json: (inout JSONWriter) -> Void
    ) {
        switch format {
        case .raw: buffer += Output.row(raw())
        case .table: table.add(cells())
        case .json:
            var writer = JSONWriter()
            writer.beginObject()
            json(&writer)
            writer.endObject()
            if count > 0 { buffer.append(UInt8(ascii: ",")) }
            buffer += Output.json(writer.finishBytes()).dropLast()
        }
        count += 1
        if buffer.count >= 64 << 10 || table.rows.count >= Self.rowsPerTable { flush() }
    }

    mutating func finish() {
        if format == .json { buffer += "]}\n".utf8 }
        flush()
    }

    private mutating func flush() {
        if format == .table {
            let text: String.UTF8View = table.text(hasColour: Terminal.Stream.output.hasColour).utf8
            buffer += hasPrintedHeader ? text.drop { $0 != UInt8(ascii: "\n") }.dropFirst() : text[...]
            (table, hasPrintedHeader) = (emptyTable, true)
        }
        if Output.isTerminal { TransferPrinter.shared.show(.progressEnded) }
        Terminal.write(buffer)
        buffer.removeAll(keepingCapacity: true)
    }
}

extension JSONWriter {
    /// Writes a record's value and expiry, as the HTTP API does.
    mutating func fields(of record: Record, includingValue: Bool) {
        if includingValue { value(record.value ?? []) }
        guard record.expiresAt != 0 else { return }
        name("expires_at")
        integer(record.expiresAt)
    }
}
