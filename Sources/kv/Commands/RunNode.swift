import ArgumentParser
import KVConfiguration
import KVServer

/// `kv node`
struct RunNode: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "node", abstract: "Run one node in the foreground.",
        discussion: """
            On SIGTERM or Ctrl-C, the node completes requests in flight, flushes buffered writes to the backend \
            and exits.
            """)

    @OptionGroup var server: ServerOptions

    @Option(help: "The node's name in the configuration. Defaults to KV_NODE_NAME.")
    var name: String?

    @Option(help: ArgumentHelp("The address to listen on for clients.", valueName: "host:port"))
    var listen: String?

    @Option(help: ArgumentHelp("The address to listen on for peers.", valueName: "host:port"))
    var peerListen: String?

    @Option(
        name: [.customLong("data-dir"), .long], help: ArgumentHelp("The data directory.", valueName: "dir"),
        completion: .directory)
    var data: String?

    func run() async throws {
        var overrides = server.overrides()
        if let name { overrides.node = name }
        if let listen { overrides.set(.nodeListen, to: listen, flag: "--listen") }
        if let peerListen { overrides.set(.nodePeerListen, to: peerListen, flag: "--peer-listen") }
        if let data { overrides.set(.nodeData, to: data, flag: "--data") }
        let cluster = try server.load(overrides)
        let names = cluster.nodes.map(\.name).joined(separator: ", ")
        guard let name = overrides.node ?? (cluster.nodes.count == 1 ? cluster.nodes[0].name : nil) else {
            throw CommandFailure(.error, "no node name was specified; set --name or KV_NODE_NAME to one of: \(names)")
        }
        guard let node = cluster.node(named: name) else {
            throw CommandFailure(.error, "the configuration has no node '\(name)'; choose from: \(names)")
        }
        ProcessLimits.prepare()
        try await NodeProcess(cluster: cluster, configuration: node, logger: ProcessLog.logger(node.log))
            .run(stopOnEndOfInput: server.stopOnEndOfInput)
    }
}
