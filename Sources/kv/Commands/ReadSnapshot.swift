import ArgumentParser
import KVHTTP
import KVProtocols
import KVServer
import KVSnapshot

/// `kv snapshot ls`
struct ListSnapshot: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ls", abstract: "List the keys of a snapshot in order.",
        discussion: "Needs no cluster. Includes the keys that have expired since. Keys are sorted in TMPDIR.",
        aliases: ["list"])

    @OptionGroup var output: OutputOptions
    @Flag(help: "Also print the values.") var values = false
    @Argument(help: "The snapshot file, or - for standard input.", completion: .file()) var file: String
    @OptionGroup var selection: PrefixOptions

    func run() throws {
        let listing: SnapshotListing = try read()
        if listing.isEmpty { Output.note("warning: no key of the snapshot matches") }
        var printer = RowPrinter(
            output.output ?? .raw, field: "keys",
            table: values ? Table("key", "value", "version") : Table("key", "version"))
        while let saved = try listing.next() {
            let (key, record): (Key, Record) = (saved.key, saved.record)
            let shown: [[UInt8]] = values ? [record.value ?? []] : []
            printer.add(
                raw: [key.bytes] + shown.map { Output.field($0, of: key.description) },
                cells: [key.description] + shown.map { RowPrinter.cell($0, of: key.description) } + [
                    "\(record.version)"
                ]
            ) { json in
                json.name("key")
                json.string(utf8: key.bytes)
                json.name("version")
                json.string(record.version)
                json.fields(of: record, includingValue: values)
            }
        }
        printer.finish()
    }

    private func read() throws -> SnapshotListing {
        defer { TransferPrinter.shared.show(.progressEnded) }
        var reader: SnapshotReader = try SnapshotInput(file).reader(report: TransferPrinter.shared.show)
        return try SnapshotListing(
            &reader, prefix: reader.head.effectivePrefix(selection.prefix), values: values ? .whole : .omitted)
    }
}

/// `kv snapshot get`
struct GetFromSnapshot: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Print the value of a key in a snapshot.",
        discussion: "Needs no cluster. Exits with status 3 if the snapshot does not have the key.")

    @Argument(help: "The snapshot file, or - for standard input.", completion: .file()) var file: String
    @Argument(help: "The key.") var key: String

    func run() throws {
        let bytes = Array(key.utf8)
        guard let found = try find(bytes), let value = found.record.value else {
            throw CommandFailure(.notFound, "the snapshot has no key \(ImportReport.quoted(bytes))")
        }
        if !found.isLive(at: WallClock.milliseconds()) { Output.note("this value has expired, so a restore skips it") }
        Terminal.write(Output.value(Output.field(value, of: key)))
    }

    /// Also verifies the rest of the snapshot.
    private func find(_ key: [UInt8]) throws -> SnapshotRecord? {
        defer { TransferPrinter.shared.show(.progressEnded) }
        var reader: SnapshotReader = try SnapshotInput(file).reader(report: TransferPrinter.shared.show)
        var found: SnapshotRecord?
        while let frame = try reader.next() { found = frame.last { $0.key.bytes == key } ?? found }
        return found
    }
}
