import ArgumentParser
import FoundationEssentials
import KVClient
import KVDocuments
import KVServer

/// `kv ls`
struct List: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ls", abstract: "List keys in byte order.", aliases: ["list"])

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    /// `--internal`, which also lists the internal records of Redis databases.
    @OptionGroup var internalRecords: InternalRecordOptions

    @Option(help: "The maximum number of keys.")
    var limit: Int?

    @Option(
        help: ArgumentHelp(
            "List only the keys that contain this text. With * or ?, it is a pattern for the whole key.",
            valueName: "pattern"))
    var match: String?

    @Flag(help: "Also print the values.")
    var values = false

    @Option(help: "Send the request to this node.")
    var node: String?

    @OptionGroup var keys: PrefixOptions
    @OptionGroup var range: RangeOptions

    private var prefix: String? { keys.prefix }

    func validate() throws {
        if let limit, limit < 1 { throw ValidationError("--limit must be at least 1") }
        if let match, KeySearch(match) == nil { throw ValidationError("--match must be 1 to 480 bytes long") }
    }

    func run() async throws {
        let context: TransferContext = try target.context(node: node)
        var remaining = limit ?? Int.max
        var cursor: String?
        var unavailablePartitions: Set<Int> = []
        var table = values ? Table("key", "value", "version") : Table("key", "version")
        let options: [(String, String?)] = [("values", values ? "true" : nil)] + range.parameters
        var search: KeySearch? = match.flatMap(KeySearch.init)
        defer { search?.endProgress() }
        repeat {
            let pageSize: Int = min(remaining, TransferContext.keysPerPage)
            let (unfilteredPage, response): (KeysDocument, ServerResponse?)
            if let found = try await search?.nextPage(context, prefix, cursor: cursor, limit: pageSize, options) {
                (unfilteredPage, response) = (found, nil)
                if !found.keys.isEmpty || found.nextCursor == nil { search?.endProgress() }
            } else {
                let listed = try await context.list(
                    prefix, cursor: cursor, limit: pageSize, options, acceptsPartialPages: true)
                (unfilteredPage, response) = (listed.page, listed.response)
            }
            let page: KeysDocument =
                internalRecords.hidesInternalRecords(under: prefix)
                ? try await InternalRecordFilter(context: context).apply(to: unfilteredPage) : unfilteredPage
            switch output.output ?? .raw {
            case .json:
                if let response, page.keys.count == unfilteredPage.keys.count {
                    response.printJSON()
                } else {
                    try printJSON(page)
                }
            case .raw: printRaw(page)
            case .table:
                for entry in page.keys {
                    if values {
                        let redisSummary = RedisView.line(key: entry.key, value: entry.bytes ?? [])
                        table.add(entry.key, redisSummary ?? entry.value ?? "", entry.version)
                    } else {
                        table.add(entry.key, entry.version)
                    }
                }
            }
            remaining -= page.keys.count
            unavailablePartitions.formUnion(page.incomplete)
            cursor = page.nextCursor
        } while cursor != nil && remaining > 0
        if output.output == .table { table.print() }
        guard unavailablePartitions.isEmpty else {
            throw CommandFailure(
                .noQuorum,
                """
                the list is incomplete: keys from \(counted(unavailablePartitions.count, "unavailable partition")) are \
                missing; run `kv status` for details
                """)
        }
    }

    /// Prints a page from which keys were removed. Skips the page if nothing is left and more pages follow,
    /// so that a short listing is still a single JSON document.
    private func printJSON(_ page: KeysDocument) throws {
        guard !page.keys.isEmpty || page.nextCursor == nil || !page.incomplete.isEmpty else { return }
        let encoder: JSONEncoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        Terminal.write(Output.json(Array(try encoder.encode(page))))
    }

    /// Prints one line per key: the key alone, or the key, a tab and its value. Control characters are escaped on a
    /// terminal.
    private func printRaw(_ page: KeysDocument) {
        var bytes: [UInt8] = []
        for entry in page.keys {
            bytes += Output.row(
                [Array(entry.key.utf8)] + (values ? [Output.field(entry.bytes ?? [], of: entry.key)] : []))
        }
        Terminal.write(bytes)
    }
}
