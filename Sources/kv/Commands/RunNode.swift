import ArgumentParser
import FoundationEssentials
import KVBackends
import KVConfiguration
import KVServer
import KVStorage

/// `kv node`
struct RunNode: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "node", abstract: "Run one node in the foreground.",
        discussion: """
            On SIGTERM or Ctrl-C, the node completes requests in flight, flushes buffered writes to the backend \
            and exits.

            With --join, the node joins a running cluster and needs no configuration file. It saves its settings in \
            the data directory, so later starts need only --data-dir. Addresses default to free ports on the interface \
            that reaches the cluster.
            """)

    @OptionGroup var server: ServerOptions

    @Option(help: "The node's name. Defaults to KV_NODE_NAME.")
    var name: String?

    @Option(help: ArgumentHelp("The address to listen on for clients.", valueName: "host:port"))
    var listen: String?

    @Option(help: ArgumentHelp("The address to listen on for peers.", valueName: "host:port"))
    var peerListen: String?

    @Option(
        name: .customLong("data-dir"), help: ArgumentHelp("The data directory.", valueName: "dir"),
        completion: .directory)
    var data: String?

    @Option(
        help: ArgumentHelp("Join the cluster at this URL, or with this file from `kv invite`.", valueName: "url|file"),
        completion: .file())
    var join: String?

    @Option(help: ArgumentHelp("The address to listen on for the console and the admin API.", valueName: "host:port"))
    var controlListen: String?

    @Option(help: ArgumentHelp("The address to listen on for Redis clients.", valueName: "host:port"))
    var redisListen: String?

    @Option(help: ArgumentHelp("The database that Redis clients use. Defaults to redis.", valueName: "name"))
    var redisDatabase: String?

    @Option(help: "The node's zone, such as rack2 or rack2/m7.") var zone: String?

    @Option(help: ArgumentHelp("With --join, the storage backend. Defaults to the cluster's.", valueName: "type"))
    var backend: String?

    @Option(help: .plugin("With --join, use the backend in this shared library."), completion: .file())
    var plugin: String?

    @Option(help: ArgumentHelp("With --join, an option for the backend. Can be repeated.", valueName: "name=value"))
    var option: [String] = []

    @Option(help: "With --join, the node's relative share of the replicas. Defaults to 100.") var weight: Int?

    /// The flags whose values a restart or a replacement must keep.
    static let settingFlags: [(flag: String, setting: Overrides.Setting)] = [
        ("--listen", .nodeListen), ("--peer-listen", .nodePeerListen), ("--control-listen", .nodeControlListen),
        ("--redis-listen", .nodeRedisListen), ("--redis-database", .nodeRedisDatabase), ("--zone", .nodeZone),
    ]

    func validate() throws {
        guard join != nil || backend == nil && plugin == nil && option.isEmpty && weight == nil else {
            throw ValidationError(
                "--backend, --plugin, --option and --weight require --join; otherwise use the configuration file")
        }
        if let backend, backend != "plugin", plugin != nil {
            throw ValidationError("specify either --backend \(backend) or --plugin, not both")
        }
        guard join == nil || server.configuration.config == nil else {
            throw ValidationError("--join and --config cannot be combined; a joining node gets the cluster's settings")
        }
    }

    private func loadConfiguration(_ overrides: Overrides) async throws -> ClusterConfiguration {
        guard let data = overrides[.nodeData], !data.isEmpty else {
            guard join == nil else { throw ValidationError("--join requires --data-dir") }
            return try server.load(overrides)
        }
        let directory = JoinedDirectory(data)
        var resolvedOverrides = overrides
        resolvedOverrides.set(.nodeData, to: directory.path, flag: "--data-dir")
        if let join {
            return try await NodeJoin(
                source: join, directory: directory, overrides: resolvedOverrides, weight: weight,
                backendOptions: BackendOption.parse(option, plugin: plugin)
            ).run()
        }
        guard directory.hasJoined || server.configuration.path(overrides) != nil || overrides.node != nil else {
            throw CommandFailure(
                .error,
                "\(directory.path) is not the directory of a joined node. If that node has lost its data, `kv status` "
                    + "shows how to invite it again. For a configured node, set --config and --name")
        }
        guard directory.hasJoined, server.configuration.config == nil else { return try server.load(overrides) }
        var saved = try directory.configuration()
        return try saved.apply(resolvedOverrides, knownBackends: BackendRegistry.standard)
    }

    func run() async throws {
        ReloadSignal.install()
        var overrides = server.overrides()
        if let name { overrides.node = name }
        if let listen { overrides.set(.nodeListen, to: listen, flag: "--listen") }
        if let peerListen { overrides.set(.nodePeerListen, to: peerListen, flag: "--peer-listen") }
        if let data { overrides.set(.nodeData, to: data, flag: "--data-dir") }
        if let controlListen { overrides.set(.nodeControlListen, to: controlListen, flag: "--control-listen") }
        if let redisListen { overrides.set(.nodeRedisListen, to: redisListen, flag: "--redis-listen") }
        if let redisDatabase { overrides.set(.nodeRedisDatabase, to: redisDatabase, flag: "--redis-database") }
        if let zone { overrides.set(.nodeZone, to: zone, flag: "--zone") }
        if let backend { overrides.set(.nodeBackendType, to: backend, flag: "--backend") }
        if plugin != nil { overrides.set(.nodeBackendType, to: "plugin", flag: "--plugin") }
        let cluster = try await loadConfiguration(overrides)
        let names = cluster.nodes.map(\.name).joined(separator: ", ")
        guard let name = overrides.node ?? (cluster.nodes.count == 1 ? cluster.nodes[0].name : nil) else {
            throw CommandFailure(.error, "no node name was specified; set --name or KV_NODE_NAME to one of: \(names)")
        }
        guard let node = cluster.node(named: name) else {
            throw CommandFailure(.error, "the configuration has no node '\(name)'; choose from: \(names)")
        }
        ProcessLimits.prepare()
        try await NodeAssembly(
            cluster: cluster, configuration: node, owner: .process(stopsOnEndOfInput: server.stopOnEndOfInput),
            logger: ProcessLogHandler.logger(node.log), arguments: launchArguments(of: node, overrides)
        ).run()
    }

    /// Returns the command-line options that give a replacement node the same listeners as this node. Omits the
    /// listeners that match the defaults of `kv node --join`.
    private static func listenerOptions(of node: NodeConfiguration) -> [String] {
        let candidates: [(option: String, address: NetworkAddress?, standard: Int?)] = [
            ("--listen", node.listen, 8001), ("--peer-listen", node.peerListen, 9001),
            ("--control-listen", node.control?.listen, 8000), ("--redis-listen", node.redis.first?.listen, nil),
        ]
        let options: [String] = candidates.flatMap { option, address, defaultPort -> [String] in
            guard let address, address.isLoopback || address.host != node.advertise.host || address.port != defaultPort
            else { return [] }
            return [option, address.description]
        }
        return options + (node.redis.first.map { ["--redis-database", $0.database] } ?? [])
    }

    /// Returns the arguments of `kv node` that start this node. The cluster shows them to the operator if the node is
    /// down; see `NodeLaunch.arguments`. The paths are absolute, because the operator may run the command in any
    /// directory.
    private func launchArguments(of node: NodeConfiguration, _ overrides: Overrides) -> [String] {
        let dataDirOption: [String] = ["--data-dir", DataDirectory.canonicalPath(of: node.backend.path)]
        if JoinedDirectory(node.backend.path).hasJoined { return dataDirOption + Self.listenerOptions(of: node) }
        let configOption: [String] =
            server.configuration.path(overrides).map { ["--config", URL(fileURLWithPath: $0).path] } ?? []
        let configurationDeterminesDirectory: Bool = overrides[.nodeData] == nil && node.backend.path.hasPrefix("/")
        // Each is one argument, because a controller rejects a heartbeat with more than 15.
        let flags: [String] = Self.settingFlags.compactMap { flag, setting in
            overrides[setting].flatMap { $0.isEmpty ? nil : "\(flag)=\($0)" }
        }
        return configOption + ["--name", node.name] + (configurationDeterminesDirectory ? [] : dataDirOption) + flags
    }
}
