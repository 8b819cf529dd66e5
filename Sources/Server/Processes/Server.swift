import KVBackends
import KVConfiguration
public import KVProtocols

/// Runs a cluster's processes inside another program, with its own storage engines:
///
/// ```swift
/// let server = try Server(configuration: "cluster.json", engines: [MyEngine.factory])
/// try await server.runNode("worker1")
/// ```
///
/// The processes behave like `kv node` and `kv controller`: they log to standard error, stop cleanly after SIGTERM or
/// SIGINT, and reload their certificates and tokens after SIGHUP unless the program handles it. To run a node inside a
/// service of your own, use `StoreNode` of the product `KVStore`.
public struct Server: Sendable {
    private let cluster: ClusterConfiguration
    private let engines: [BackendFactory]

    /// Why a server can't be started, for people.
    public struct Failure: Error, CustomStringConvertible {
        public let description: String
    }

    /// - Parameters:
    ///   - path: the cluster's configuration file. Its backends may name `engines` as well as those of this package.
    ///   - engines: their types must differ from each other and from those of this package.
    /// - Throws: `Failure` with all problems of the file.
    public init(configuration path: String, engines: [BackendFactory] = []) throws(Failure) {
        self.engines = try Server.backends(adding: engines)
        do throws(ConfigurationProblems) {
            cluster = try ClusterConfiguration.load(path: path, knownBackends: self.engines)
        } catch {
            throw Failure(description: error.description)
        }
    }

    /// The built-in backends and a program's own.
    package static func backends(adding engines: [BackendFactory]) throws(Failure) -> [BackendFactory] {
        // Programs could register their own `rocksdb` before this package had that type, and theirs takes precedence.
        let hasOwnRocksDB = engines.contains { $0.type == "rocksdb" }
        let standard = BackendRegistry.standard.filter { !hasOwnRocksDB || $0.type != "rocksdb" }
        let all = standard + engines.map { FolderMarker.guarding($0) }
        let types = all.map(\.type)
        if let twice = types.first(where: { type in types.count { $0 == type } > 1 }) {
            throw Failure(description: "two backends are registered with the type \"\(twice)\"")
        }
        return all
    }

    /// Runs one node until the process is told to stop.
    /// - Parameter name: the node's name in the configuration.
    /// - Throws: the reason why it can't start, or stopped.
    public func runNode(_ name: String) async throws {
        guard let node = cluster.node(named: name) else {
            let names = cluster.nodes.map(\.name).joined(separator: ", ")
            throw Failure(description: "the configuration has no node '\(name)'; configured nodes: \(names)")
        }
        ProcessLimits.prepare()
        ReloadSignal.install()
        try await NodeAssembly(
            cluster: cluster, configuration: node, owner: .process(stopsOnEndOfInput: false),
            logger: ProcessLog.logger(node.log), engines: engines
        ).run()
    }

    /// Runs the controller until the process is told to stop.
    /// - Throws: the reason why it can't start, or stopped.
    public func runController() async throws {
        ProcessLimits.prepare()
        ReloadSignal.install()
        try await ControllerProcess(cluster: cluster, engines: engines).run(stopOnEndOfInput: false)
    }
}
