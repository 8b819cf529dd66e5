import ArgumentParser
import KVClient
import KVDocuments
import KVServer

/// `kv controller retire`
struct RetireController: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "retire", abstract: "Switch a running cluster from its separate controller to the embedded one.",
        discussion: """
            Every node must be up and have a control_listen address. The command returns when a node has taken over. \
            If it is interrupted, run it again. The switch cannot be undone.
            """)

    @ParentCommand var parent: RunController
    @OptionGroup var target: TargetOptions

    func run() async throws {
        // Reject these options, because ignoring them could retire the controller of a different cluster than the user
        // intended.
        guard parent.server.configuration.config == nil, parent.listen == nil, parent.data == nil else {
            throw ValidationError(
                "--config, --listen and --data-dir do not apply; select the cluster with --url or KV_URL")
        }
        let client = try target.controllerClient()
        _ = try await client.request(.post, "/controller/retire")
        let controllerNode: String = try await Retry(for: .seconds(60)).run(
            timeoutMessage: {
                "\($0); keep the retired controller running, check `kv status` and run this command again"
            },
            {
                guard let controllerNode = try await client.fetchDocument("/health", as: HealthDocument.self).active
                else {
                    throw CommandFailure(.error, "no node has taken over yet", isTransient: true)
                }
                return controllerNode
            })
        Output.note(
            """
            the controller now runs on \(Terminal.printable(controllerNode)). Point clients at the nodes' control ports, stop \
            the old controller, and set "controller": {"embedded": true} in the configuration
            """)
    }
}
