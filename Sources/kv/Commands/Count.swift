import ArgumentParser
import KVDocuments

/// `kv count`
struct Count: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Count keys.",
        discussion: "The servers scan the keys, so concurrent changes may or may not be counted.")

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var internalRecords: InternalRecordOptions

    @Option(help: "Send the request to this node.")
    var node: String?

    @OptionGroup var keys: PrefixOptions
    @OptionGroup var range: RangeOptions

    private var prefix: String? { keys.prefix }

    func run() async throws {
        let count: Int = try await countKeys(target.context(node: node))
        switch output.output ?? .raw {
        case .raw: Output.line(String(count))
        case .json: Output.line("{\"count\":\(count)}")
        case .table:
            var table = Table("prefix", "count")
            table.add(prefix ?? "", String(count))
            table.print()
        }
    }

    private func countKeys(_ context: TransferContext) async throws -> Int {
        var mayHaveRedisRecords: Bool = internalRecords.hidesInternalRecords(under: prefix)
        if mayHaveRedisRecords, prefix?.isEmpty ?? true {
            // The keys of a Redis database start with a hash tag. Most clusters have no such key, and can use the
            // faster server-side count.
            let page: KeysDocument = try await context.list("{", cursor: nil, limit: 1).page
            mayHaveRedisRecords = !page.keys.isEmpty || page.nextCursor != nil
        }
        guard mayHaveRedisRecords else {
            return try await PrefixRequest(context: context, prefix: prefix).count(in: range.parameters)
        }
        return try await InternalRecordFilter(context: context).count(prefix, in: range.parameters)
    }
}
