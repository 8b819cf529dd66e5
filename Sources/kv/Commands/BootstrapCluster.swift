import ArgumentParser
import KVClient
import KVDocuments
import KVServer

/// `kv bootstrap`
struct BootstrapCluster: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "bootstrap", abstract: "Create a new, empty cluster from nodes that are waiting for one.",
        discussion: """
            The URLs must include the control port of the first configured node, or a separate controller. That \
            process creates the cluster once the configured nodes are running, even if this command has given up by \
            then. If the cluster already exists, the command changes nothing and succeeds.

            With --from, no cluster is created. A node that has lost its data directory rejoins the cluster whose \
            controller runs on a joined node, which its configuration does not list.
            """)

    @OptionGroup var target: TargetOptions

    @Option(help: .duration("How long to wait for the nodes, at most 24h."))
    var wait: DurationArgument<Seconds> = DurationArgument(seconds: 60)

    @Option(help: ArgumentHelp("Rejoin the cluster that this joined node reports.", valueName: "node"))
    var from: String?

    func validate() throws {
        if wait.seconds > 86_400 { throw ValidationError("--wait must be between 0 and 24h") }
    }

    func run() async throws {
        let clients: [StoreClient] = try target.controllerClients()
        let id: String = try await Retry(for: .milliseconds(wait.milliseconds)).runReportingWaits {
            let document: BootstrapDocument = try await request(through: clients)
            guard let id = document.clusterID else {
                throw CommandFailure(.error, document.waiting ?? "there is no cluster yet", isTransient: true)
            }
            return id
        }
        Output.note("the cluster exists, with the ID \(Terminal.printable(id))")
    }

    /// Sends the bootstrap request to each endpoint in turn. Only the first node in the cluster's configuration accepts
    /// the request. That node may be any of the endpoints, and may still be starting.
    private func request(through clients: [StoreClient]) async throws(CommandFailure) -> BootstrapDocument {
        var failures: [CommandFailure] = []
        for client in clients {
            do {
                let response: ServerResponse = try await client.request(
                    .post, target.pathWithQuery("/bootstrap", [("from", from)]))
                return try client.decode(BootstrapDocument.self, from: response)
            } catch {
                failures.append(CommandFailure(converting: error))
            }
        }
        throw CommandFailure(combining: failures)
    }
}
