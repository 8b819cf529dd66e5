import ArgumentParser
import KVClient
import KVDocuments
import KVEssentials
import KVServer

/// `kv top`
struct Top: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show the busiest keys, partitions, tokens and clients.",
        discussion: """
            The rates are operations per second over the last 10 seconds, estimated from samples. They include only the \
            keys that the token may read. Other tokens' names and client addresses require admin permission.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    @Option(help: "The number of rows in each table, up to 100.")
    var limit: Int = TopDocument.defaultLimit

    @Option(help: "Show only the requests that this node has received.")
    var node: String?

    func validate() throws {
        guard node?.isEmpty != true else { throw ValidationError("--node must not be empty") }
        guard TopDocument.limitRange.contains(limit) else {
            throw ValidationError("--limit must be between 1 and \(TopDocument.limitRange.upperBound)")
        }
    }

    func run() async throws {
        let client: StoreClient = try node == nil ? target.controllerClient() : target.store(node: node)
        let response: ServerResponse
        do {
            response = try await client.request(
                .get, target.pathWithQuery("/top", [("limit", String(limit)), ("node", node)]))
        } catch {
            throw Self.explain(error)
        }
        let top: TopDocument = try client.decode(TopDocument.self, from: response)
        switch output.output ?? .table {
        case .json: response.printJSON()
        case .table: printTables(top)
        case .raw:
            for (title, rows) in Self.lists(of: top) {
                for row in rows {
                    let fields: [String] = [row.kind ?? title, "\(row.reads)", "\(row.writes)", row.name]
                    Terminal.write(Output.row(fields.map { Array($0.utf8) }))
                }
            }
        }
        guard !top.missing.isEmpty else { return }
        Output.note(
            "these nodes are down or did not report, so any clients of theirs are missing: \(top.missing.joined(separator: ", "))"
        )
    }

    private static func explain(_ failure: CommandFailure) -> CommandFailure {
        var failure: CommandFailure = failure
        if failure.problemCode == nil {
            failure.message += "\nWithout a controller, run `kv top --node NAME --url URL` with that node's own URL."
        }
        return failure
    }

    private static func lists(of top: TopDocument) -> [(title: String, rows: [TopDocument.Row])] {
        [
            ("key", top.keys), ("partition", top.partitions), ("token", top.tokens), ("client", top.clients),
            ("node", top.nodes),
        ].filter { !$0.1.isEmpty }
    }

    private func printTables(_ top: TopDocument) {
        let lists = Self.lists(of: top)
        guard !lists.isEmpty else { return Output.line("no operations in the last \(top.windowSeconds) seconds") }
        for (index, (title, rows)) in lists.enumerated() {
            var table = Table("reads/s", "writes/s", title)
            for row in rows {
                table.add(Self.text(ofRate: row.reads), Self.text(ofRate: row.writes), Self.name(of: row))
            }
            if index > 0 { Output.line("") }
            table.print()
        }
    }

    private static func name(of row: TopDocument.Row) -> String {
        switch row.kind {
        case "prefix": row.name.isEmpty ? "(the empty prefix)" : "\(row.name) (prefix)"
        case "redis": "\(row.name) (Redis)"
        default: row.name
        }
    }

    private static func text(ofRate rate: Double) -> String {
        guard rate > 0 else { return "0" }
        return rate < 9.95
            ? "\((rate * 10).rounded() / 10)" : Wording.groupedDigits(Int64(min(rate, 1e15).rounded()))
    }
}
