import ArgumentParser
import FoundationEssentials
import KVClient
import KVProtocols

/// `kv ttl`
struct TimeToLive: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ttl", abstract: "Show, renew or remove the time to live of a key.",
        discussion: """
            Prints the remaining seconds, rounded up, or "none" if the key does not expire. Changing the TTL keeps the \
            value and gives the key a new version. The exit status is 3 if the key does not exist or has expired.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    /// `--internal` (`treatsAsOrdinaryKeys`), which skips the checks that protect the records of Redis databases.
    @OptionGroup var internalRecords: InternalRecordOptions

    @Flag(help: "Remove the TTL, so that the key does not expire.")
    var remove = false

    @Option(help: ArgumentHelp("Change the TTL only if the key has this version.", valueName: "version"))
    var ifVersion: String?

    @Option(help: "Send the request to this node.")
    var node: String?

    @Argument(help: "The key.") var key: String

    @Argument(help: .duration("The new time to live, from now."))
    var duration: DurationArgument<Seconds>?

    func validate() throws {
        if key.isEmpty { throw ValidationError("the key is empty; keys must be 1 to 480 bytes long") }
        if remove, duration != nil { throw ValidationError("--remove cannot be combined with a duration") }
        if duration?.seconds == 0 { throw ValidationError("the TTL must be positive; to remove it, use --remove") }
        if ifVersion != nil, !remove, duration == nil {
            throw ValidationError("--if-version requires a duration or --remove")
        }
    }

    func run() async throws {
        let context: TransferContext = try target.context(
            node: node, writesInternalRecords: internalRecords.treatsAsOrdinaryKeys)
        let client: StoreClient = context.store
        if !internalRecords.treatsAsOrdinaryKeys, duration != nil || remove {
            try await RedisWriteGuard(context: context).checkWrite(key, mayDiscardValue: !remove)
        }
        let path: String = try target.pathForKey(key, [("node", node)], route: .ttl)
        var headers = ifVersion.map { [("if-match", "\"\($0)\"")] } ?? []
        if duration != nil { headers.append(("content-type", "application/json")) }
        let response = try await client.request(
            duration != nil ? .put : remove ? .delete : .get, path, headers: headers,
            body: duration.map { Array("{\"ttl\":\($0.seconds)}".utf8) })
        let document = try client.decode(TTLDocument.self, from: response)
        let seconds = document.ttl.map { String(Int64(exactly: $0.rounded(.up)) ?? .max) } ?? "none"
        switch output.output ?? .raw {
        case .raw: Output.line(seconds)
        case .json: response.printJSON()
        case .table:
            var table = Table("key", "ttl", "version")
            table.add(document.key, seconds, document.version)
            table.print()
        }
    }
}
