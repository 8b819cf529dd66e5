import ArgumentParser
import KVClient
import KVProtocols

/// `kv remove`
struct Remove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Drain a node and permanently remove it from the cluster.",
        discussion: """
            Returns as soon as the controller has saved the request. Run `kv moves` to see the progress. The \
            controller does not wait for a node that is down. A removed node can rejoin only after its data \
            directory is wiped. To cancel, run `kv undrain` while the node still has replicas.
            """)

    @OptionGroup var target: TargetOptions
    @Argument(help: "The node's name.") var name: String

    func run() async throws {
        let client = target.controller()
        _ = try await client.request(.delete, "/nodes/\(name.percentEncoded)")
        Output.note("\(name) will be removed once its replicas have moved; run `kv moves` to see the progress")
    }
}
