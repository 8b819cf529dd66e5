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

    @Option(
        help: ArgumentHelp("Seconds after which the key expires, if this increment creates it.", valueName: "seconds"))
    var ttl: Double?

    @Argument var key: String
    @Argument(help: "The amount to add.") var by: Int64 = 1

    func validate() throws {
        if let ttl, !(ttl > 0 && ttl.isFinite) { throw ValidationError("--ttl must be greater than 0") }
    }

    func run() async throws {
        let expiry = ttl.map { ",\"ttl\":\($0)" } ?? ""
        let answer = try await target.client.request(
            .post, try target.target(key, suffix: "/increment"), headers: [("content-type", "application/json")],
            body: Array("{\"by\":\(by)\(expiry)}".utf8))
        try target.client.printWritten(answer, output.output ?? .raw) { $0.value ?? "" }
    }
}
