import ArgumentParser

/// `kv count`
struct Count: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Count keys.",
        discussion: "The servers scan the keys, so concurrent changes may or may not be counted.")

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    @Option(help: "Send the request to this node.")
    var node: String?

    @Argument(help: "Count only keys with this prefix.")
    var prefix: String?

    func run() async throws {
        let count = try await PrefixRequest(target: target, node: node, prefix: prefix).count()
        switch output.output ?? .raw {
        case .raw: Output.line(String(count))
        case .json: Output.line("{\"count\":\(count)}")
        case .table:
            var table = Table("prefix", "count")
            table.add(prefix ?? "", String(count))
            table.print()
        }
    }
}
