import ArgumentParser
import KVClient
import KVDocuments
import KVServer

/// `kv ls`
struct List: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ls", abstract: "List keys in byte order.", aliases: ["list"])

    /// The number of keys per request.
    static let pageLength = 1_000

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    @Option(help: "The maximum number of keys.")
    var limit: Int?

    @Flag(help: "Also print the values.")
    var values = false

    @Option(help: "Send the request to this node.")
    var node: String?

    @Argument(help: "List only keys with this prefix.")
    var prefix: String?

    func validate() throws {
        if let limit, limit < 1 { throw ValidationError("--limit must be at least 1") }
    }

    func run() async throws {
        let client = target.client(node: node)
        var left = limit ?? Int.max
        var cursor: String?
        var incomplete: Set<Int> = []
        var table = values ? Table("key", "value", "version") : Table("key", "version")
        repeat {
            let path = target.query(
                "/keys",
                [
                    ("prefix", prefix), ("limit", String(min(left, List.pageLength))), ("cursor", cursor),
                    ("values", values ? "true" : nil), ("node", node),
                ])
            let answer = try await client.request(.get, path)
            let page = try client.decode(KeysDocument.self, from: answer)
            switch output.output ?? .raw {
            case .json: answer.printJSON()
            case .raw: printRaw(page)
            case .table:
                for entry in page.keys {
                    if values {
                        let redis = RedisView.line(key: entry.key, value: entry.bytes ?? [])
                        table.add(entry.key, redis ?? entry.value ?? "", entry.version)
                    } else {
                        table.add(entry.key, entry.version)
                    }
                }
            }
            left -= page.keys.count
            incomplete.formUnion(page.incomplete)
            cursor = page.nextCursor
        } while cursor != nil && left > 0
        if output.output == .table { table.print() }
        guard incomplete.isEmpty else {
            throw CommandFailure(
                .error,
                """
                the list is incomplete: keys from \(counted(incomplete.count, "unavailable partition")) are \
                missing; run `kv status` for details
                """)
        }
    }

    /// Prints a key per line, or a key, a tabulator and its value. On a terminal control characters are escaped.
    private func printRaw(_ page: KeysDocument) {
        var bytes: [UInt8] = []
        for entry in page.keys {
            bytes += Output.row(
                [Array(entry.key.utf8)] + (values ? [Output.field(entry.bytes ?? [], of: entry.key)] : []))
        }
        Terminal.write(bytes)
    }
}
