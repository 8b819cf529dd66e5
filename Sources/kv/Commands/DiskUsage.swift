import ArgumentParser
import KVDocuments
import KVEssentials
import KVHTTP
import KVServer

/// `kv du`
struct DiskUsage: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "du", abstract: "Show the prefixes and values that take the most space.",
        discussion: """
            Sizes are the bytes of live keys and their values, for one replica and without the backend's overhead; \
            `kv status` shows the space on disk. The servers read every value with the prefix, so a large prefix takes \
            a while. The default prefix is that of the token. A Redis collection includes the internal records that \
            hold its elements. Raw output has the bytes, keys and name of each prefix, and then of the total.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    @Option(help: ArgumentHelp("Group keys up to this text. (default: the first /, : or })", valueName: "text"))
    var delimiter: String?

    @Option(help: "The number of prefixes, and of values, up to 10000.")
    var limit: Int = 10

    @OptionGroup var keys: PrefixOptions

    func validate() throws {
        guard 1...10_000 ~= limit else { throw ValidationError("--limit must be between 1 and 10000") }
        guard delimiter?.isEmpty != true else { throw ValidationError("--delimiter must not be empty") }
    }

    func run() async throws {
        let report: UsageTally.Report = try await scan(target.context())
        switch output.output ?? .table {
        case .json: Terminal.write(Output.json(try JSON.encode(report)))
        case .table: printTables(report)
        case .raw:
            for group in report.prefixes + [.init(prefix: report.prefix, keys: report.keys, bytes: report.bytes)] {
                Terminal.write(
                    Output.row([String(group.bytes), String(group.keys), group.prefix].map { Array($0.utf8) }))
            }
        }
    }

    private func scan(_ context: TransferContext) async throws -> UsageTally.Report {
        var prefix: String = keys.prefix ?? ""
        if prefix.isEmpty {
            prefix = try await context.fetch("/whoami", as: PermissionsDocument.self).prefix
        }
        var tally = UsageTally(
            prefix: prefix, delimiters: delimiter.map { [Array($0.utf8)] } ?? UsageTally.defaultDelimiters, limit: limit
        )
        let progress = ProgressBar()
        defer { progress.erase() }
        try await UsageScan(context: context).run(prefix) { key, size, isInternal in
            if isInternal { tally.addOverhead(key: key, size: size) } else { tally.add(key: key, size: size) }
            if tally.total.keys.isMultiple(of: 100) { progress.show("scanned", UInt64(tally.total.keys), of: 0) }
        }
        return tally.finish()
    }

    private func printTables(_ report: UsageTally.Report) {
        var groups = Table("size", "keys", "prefix")
        func add(_ name: String, keys: Int, bytes: Int) {
            groups.add(Wording.bytes(bytes), Wording.groupedDigits(keys), name)
        }
        for group in report.prefixes { add(group.prefix, keys: group.keys, bytes: group.bytes) }
        let otherKeys: Int = report.prefixes.reduce(report.keys) { $0 - $1.keys }
        if otherKeys > 0, !report.prefixes.isEmpty {
            add("(other keys)", keys: otherKeys, bytes: report.prefixes.reduce(report.bytes) { $0 &- $1.bytes })
        }
        add("(total)", keys: report.keys, bytes: report.bytes)
        groups.print()
        guard !report.largest.isEmpty else { return }
        var values = Table("size", "largest values")
        for value in report.largest { values.add(Wording.bytes(value.size), value.key) }
        Output.line("")
        values.print()
    }
}
