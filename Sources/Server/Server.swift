import KVBackends
import KVConfiguration
public import KVProtocols

/// Runs a cluster's processes inside another application, with that application's own storage backends:
///
/// ```swift
/// let server = try Server(configuration: "cluster.json", engines: [MyBackend.factory])
/// try await server.runNode("worker1")
/// ```
///
/// The processes behave like `kv node` and `kv controller`: they log to standard error, stop cleanly on SIGTERM or
/// SIGINT, and reload their certificates and tokens on SIGHUP unless the application handles it. To run a node inside
/// your own service, use `StoreNode` from the `KVStore` product.
public struct Server: Sendable {
    private let cluster: ClusterConfiguration
    private let factories: [BackendFactory]

    /// A human-readable reason why a server cannot start.
    public struct Failure: Error, CustomStringConvertible {
        public let description: String
    }

    /// - Parameters:
    ///   - path: the cluster's configuration file. It may name the additional backends and the built-in ones.
    ///   - factories: additional backends. Their types must differ from each other and from the built-in ones.
    /// - Throws: `Failure`, which lists all problems in the file.
    public init(configuration path: String, engines factories: [BackendFactory] = []) throws(Failure) {
        self.factories = try Server.backends(adding: factories)
        do throws(ConfigurationProblems) {
            cluster = try ClusterConfiguration.load(path: path, knownBackends: self.factories)
        } catch {
            throw Failure(description: error.description)
        }
    }

    /// The built-in backends and the application's own.
    package static func backends(adding factories: [BackendFactory]) throws(Failure) -> [BackendFactory] {
        // An application's own `rocksdb` backend takes precedence over the built-in one. Some applications registered
        // that type before it was built in, and they must keep working.
        let hasOwnRocksDB = factories.contains { $0.type == "rocksdb" }
        let builtIn = BackendRegistry.standard.filter { !hasOwnRocksDB || $0.type != "rocksdb" }
        let all = builtIn + factories.map { FolderMarker.guarding($0) }
        let types = all.map(\.type)
        if let duplicate = types.first(where: { type in types.count { $0 == type } > 1 }) {
            throw Failure(description: "two backends are registered with the type \"\(duplicate)\"")
        }
        return all
    }

    /// Runs one node until the process receives a stop request.
    /// - Parameter name: the node's name in the configuration.
    /// - Throws: the reason why the node could not start, or why it stopped.
    public func runNode(_ name: String) async throws {
        guard let node = cluster.node(named: name) else {
            let names = cluster.nodes.map(\.name).joined(separator: ", ")
            throw Failure(description: "the configuration has no node '\(name)'; configured nodes: \(names)")
        }
        ProcessLimits.prepare()
        ReloadSignal.install()
        try await NodeAssembly(
            cluster: cluster, configuration: node, owner: .process(stopsOnEndOfInput: false),
            logger: ProcessLogHandler.logger(node.log), factories: factories
        ).run()
    }

    /// Runs the controller until the process receives a stop request.
    /// - Throws: the reason why the controller could not start, or why it stopped.
    public func runController() async throws {
        ProcessLimits.prepare()
        ReloadSignal.install()
        try await ControllerProcess(cluster: cluster, factories: factories).run(stopOnEndOfInput: false)
    }
}
