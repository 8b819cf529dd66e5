import ArgumentParser
import KVClient
import KVProtocols

/// `kv remove`
struct Remove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Drain a node and permanently remove it from the cluster.",
        discussion: """
            Returns as soon as the controller has saved the request. Run `kv moves` to see the progress. The \
            controller does not wait for a node that is down. A removed node can rejoin only with an empty data \
            directory, after `kv invite`. To cancel, run `kv undrain` while the node still has replicas. For a name \
            that is invited but has not joined, the command withdraws the invitation.
            """)

    @OptionGroup var target: TargetOptions
    @Argument(help: "The node's name.") var name: String

    func run() async throws {
        let client = try target.controllerClient()
        let path = "/nodes/\(name.percentEncoded)"
        let nodeExists = try await client.currentEndpoint().send(.get, path).status != 404
        _ = try await client.request(.delete, path)
        guard nodeExists else { return Output.note("the invitation for \(name) was withdrawn") }
        Output.note("\(name) will be removed once its replicas have moved; run `kv moves` to see the progress")
    }
}
