import ArgumentParser
import Glibc
import KVHTTP
import KVProtocols
import KVSnapshot

/// `kv snapshot diff`
struct DiffSnapshot: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "diff",
        abstract: "List the keys that have changed since a snapshot, in the cluster or a later file.",
        discussion: """
            Each line has a change and a key. The changes are added, deleted, expired, changed (another value) and \
            ttl (only another expiry). Exits with status 0 whether or not there are any. Keys are sorted in TMPDIR.

            The second argument is a later snapshot if it is -, if a file has that name, or with --prefix. Otherwise \
            it is a prefix, and the exit status is 1 if it matches no key in the snapshot or the cluster and does \
            not end with /. In scripts, use --prefix.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    @Option(help: "Include only keys with this prefix.") var prefix: String?
    @Flag(help: "Also print each key's value before and after the change.") var values = false

    @Argument(help: "The snapshot file, or - for standard input.", completion: .file()) var file: String

    @Argument(
        help: "A later snapshot, in place of the cluster, or else a prefix.",
        completion: .file())
    var later: String?

    /// With `--prefix`, the second argument can only be a file.
    private var laterFile: String? {
        guard let later, later != "-", prefix == nil else { return later }
        var status = stat()
        return stat(later, &status) == 0 && status.st_mode & S_IFMT != S_IFDIR ? later : nil
    }

    func validate() throws {
        try PrefixOptions.rejectEmpty(prefix)
        guard later != "" else {
            throw ValidationError("the later snapshot or the prefix is empty, possibly because a variable is unset")
        }
        guard file != "-" || later != "-" else { throw ValidationError("only one snapshot can be standard input") }
    }

    func run() async throws {
        var reader: SnapshotReader = try SnapshotInput(file).reader(report: TransferPrinter.shared.show)
        var diff: SnapshotDiff = try await compare(&reader)
        if diff.isFirstEmpty { Output.note("warning: no key of the snapshot matches") }
        var printer = RowPrinter(
            output.output ?? .raw, field: "changes",
            table: values ? Table("change", "key", "before", "after") : Table("change", "key"))
        try diff.forEach(report: TransferPrinter.shared.show) { add($0, to: &printer) }
        printer.finish()
        let scope: String = diff.prefix.isEmpty ? "" : " with the prefix \(ImportReport.quoted(diff.prefix))"
        Output.note(
            "\(counted(printer.count, "difference")) since \(reader.head.createdText), "
                + "\(counted(diff.unchangedCount, "key"))\(scope) unchanged")
    }

    private func compare(_ reader: inout SnapshotReader) async throws -> SnapshotDiff {
        defer { TransferPrinter.shared.show(.progressEnded) }
        if let laterFile {
            var second: SnapshotReader
            do { second = try SnapshotInput(laterFile).reader(report: TransferPrinter.shared.show) } catch let error
                as SnapshotError
            {
                throw CommandFailure(.error, "\(laterFile): \(error); to select keys, use --prefix")
            }
            return try SnapshotDiff(&reader, &second, prefix: prefix, keepsValues: values)
        }
        let diff = try await SnapshotDiff(&reader, target.context(), prefix: prefix ?? later, keepsValues: values)
        // A mistyped file name must not look like two equal snapshots.
        if let later, !later.hasSuffix("/"), diff.isEmpty {
            throw CommandFailure(.error, "\(later) is neither a file nor the prefix of a key")
        }
        return diff
    }

    private func add(_ difference: SnapshotDiff.Difference, to printer: inout RowPrinter) {
        let (change, key): (String, Key) = (difference.change.rawValue, difference.key)
        let shown: [[UInt8]] = values ? [difference.before?.value ?? [], difference.after?.value ?? []] : []
        printer.add(
            raw: [Array(change.utf8), key.bytes] + shown.map { Output.field($0, of: key.description) },
            cells: [change, key.description] + shown.map { RowPrinter.cell($0, of: key.description) }
        ) { json in
            json.name("change")
            json.string(change)
            json.name("key")
            json.string(utf8: key.bytes)
            guard values else { return }
            Self.write(difference.before, named: "before", to: &json)
            Self.write(difference.after, named: "after", to: &json)
        }
    }

    private static func write(_ record: Record?, named name: StaticString, to json: inout JSONWriter) {
        guard let record else { return }
        json.name(name)
        json.beginObject()
        json.fields(of: record, includingValue: true)
        json.endObject()
    }
}
