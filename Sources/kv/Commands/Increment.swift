import ArgumentParser
import KVDocuments
import KVClient

/// `kv incr`
struct Increment: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "incr", abstract: "Atomically increment a counter and print its new value.",
        discussion: "A key that does not exist starts at 0. Put -- before a negative amount: kv incr -- stock -1")

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var internalRecords: InternalRecordOptions

    @Option(help: .duration("The time to live, if this increment creates the key."))
    var ttl: DurationArgument<Seconds>?

    @Argument(help: "The key.") var key: String
    @Argument(help: "The amount to add.") var by: Int64 = 1

    func validate() throws {
        if let ttl, ttl.seconds == 0 { throw ValidationError("--ttl must be greater than 0") }
    }

    func run() async throws {
        let client: StoreClient = try target.store(writesInternalRecords: internalRecords.treatsAsOrdinaryKeys)
        let expiry = ttl.map { ",\"ttl\":\($0.seconds)" } ?? ""
        let response = try await client.request(
            .post, try target.pathForKey(key, route: .increment), headers: [("content-type", "application/json")],
            body: Array("{\"by\":\(by)\(expiry)}".utf8))
        try client.printWriteResult(response, output.output ?? .raw) { $0.value ?? "" }
    }
}
