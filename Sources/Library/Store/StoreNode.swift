public import FoundationEssentials
public import KVClient
import KVConfiguration
public import KVProtocols
import KVServer
public import Logging
public import ServiceLifecycle

/// A node of the store that runs inside your program.
///
/// ```swift
/// let node = try StoreNode(backend: .lmdb("data"))
/// try await node.withStore { store in
///     try await store.put("greeting", "hello")
/// }
/// ```
///
/// It is the node that `kv node` runs. With `members`, it also has the HTTP API, peer port and web console. Unlike
/// `kv node`, it leaves SIGTERM, SIGINT, resource limits and the process's exit to your program. Several nodes can run
/// in one process.
public final class StoreNode: Service {
    /// Why a node cannot be created, start or continue.
    public struct Failure: LocalizedError, CustomStringConvertible {
        /// The problem and its fix. An invalid configuration has one line for each problem.
        public let description: String
        /// The underlying error, if the data directory or the backend caused the failure.
        public let storageError: StorageError?

        public var errorDescription: String? { description }

        package init(_ description: String) {
            self.description = description
            storageError = nil
        }

        init(_ error: any Error) {
            description = "\(error)"
            storageError = error as? StorageError
        }
    }

    /// The node's name in its cluster.
    public let name: String

    /// A client that reaches the cluster's keys through this node, without HTTP.
    ///
    /// The client has the API, limits and outcomes of any `StoreClient`, and a timeout of 10 seconds. It needs no
    /// token, and may use every key. It never fails over: while this node is not running or has no quorum, calls wait
    /// until their timeout. It remains valid when the node runs again.
    public let store: StoreClient

    /// The cluster's configuration as JSON, for commands that need a configuration file, such as
    /// `kv security init --config`. If the node was created without a configuration file, the other members' backends
    /// and settings are placeholders. The text includes the secret options of backends.
    public let configurationJSON: String

    private static let pollInterval: Duration = .milliseconds(50)

    private let frontEnd: LocalFrontEnd
    private let runner: NodeRunner
    /// Why this node cannot create its cluster; `nil` if it can.
    private let bootstrapObstacle: String?

    /// Creates a node without a configuration file. The arguments are validated by the same rules as such a file. No
    /// port or directory is opened until the node runs.
    /// - Parameters:
    ///   - name: this node's name in `members`.
    ///   - backend: where this node stores its data. Each node may use a different type.
    ///   - policy: the number of replicas and the quorums. A cluster with fewer nodes than replicas has one replica per
    ///     node.
    ///   - members: all nodes, including this one, in the same order on every node. The first member creates the
    ///     cluster; see ``bootstrap()``. The default is only this node, which opens no port unless you give
    ///     `listenHost`, `securityDirectory` or a setting with a listening address.
    ///   - listenHost: the local address to listen on, such as `0.0.0.0`. The default is the member's host.
    ///   - securityDirectory: the certificates and tokens from `kv security init`. It turns on TLS and authentication,
    ///     and is required for addresses other than loopback, unless you set `cluster.allow_insecure_network`.
    ///   - settings: additional settings of the configuration file, by path. For example, `cluster.name` is a cluster
    ///     setting, and `limits.memory_bytes` is a setting of this node. Cluster settings must be equal on all members.
    ///     Numbers and Booleans may be text, such as `"8"` or `"true"`.
    ///   - logger: receives all of the node's log.
    /// - Throws: ``Failure``, which lists every problem with the arguments.
    public convenience init(
        _ name: String = "node1", backend: Backend, policy: ReplicationPolicy = .standard, members: [Member]? = nil,
        listenHost: String? = nil, securityDirectory: String? = nil, settings: [String: OptionValue] = [:],
        logger: Logger = Logger(label: "kvstore")
    ) throws(Failure) {
        let description = NodeDescription(
            name: name, backend: backend, policy: policy, members: members, listenHost: listenHost,
            securityDirectory: securityDirectory, settings: settings)
        try self.init(description, logger: logger)
    }

    /// Creates a node without a configuration file, from settings that are all text, such as those from the
    /// environment. Otherwise the same as the initializer that takes `OptionValue` settings.
    @_disfavoredOverload
    public convenience init(
        _ name: String = "node1", backend: Backend, policy: ReplicationPolicy = .standard, members: [Member]? = nil,
        listenHost: String? = nil, securityDirectory: String? = nil, settings: [String: String],
        logger: Logger = Logger(label: "kvstore")
    ) throws(Failure) {
        try self.init(
            name, backend: backend, policy: policy, members: members, listenHost: listenHost,
            securityDirectory: securityDirectory, settings: settings.mapValues(OptionValue.string), logger: logger)
    }

    /// Creates a node from `description`.
    /// - Parameter hasNoEarlierCluster: whether it is certain that the nodes never belonged to an earlier cluster. See
    ///   `ControllerSettings.hasNoEarlierCluster`.
    package convenience init(
        _ description: NodeDescription, hasNoEarlierCluster: Bool = false, logger: Logger
    ) throws(Failure) {
        let backends = try Self.backends(adding: description.backend.factory.map { [$0] } ?? [])
        var composed = try description.makeConfiguration()
        composed.convertStringValues()
        let cluster: ClusterConfiguration
        do { cluster = try composed.load(knownBackends: backends) } catch { throw NodeDescription.failure(error) }
        try self.init(
            description.name, in: cluster, text: composed.text, backends: backends,
            hasNoEarlierCluster: hasNoEarlierCluster, opensPorts: description.opensPorts, logger: logger)
    }

    /// Creates a node that a configuration file defines. It reads the file, and opens nothing else yet.
    /// - Parameters:
    ///   - name: this node's name in the file.
    ///   - path: the file, as for `kv node --config`. Its `log` settings have no effect.
    ///   - backends: your own backends, which the file may name in addition to the built-in ones.
    ///   - logger: receives all of the node's log.
    /// - Throws: ``Failure`` with every problem of the file.
    public convenience init(
        _ name: String, configurationFile path: String, backends: [BackendFactory] = [],
        logger: Logger = Logger(label: "kvstore")
    ) throws(Failure) {
        let backends = try Self.backends(adding: backends)
        let (text, cluster): (String, ClusterConfiguration)
        do {
            text = try ClusterConfiguration.readText(ofFile: path)
            cluster = try ClusterConfiguration.load(text: text, source: path, knownBackends: backends)
        } catch {
            throw Failure(error)
        }
        try self.init(name, in: cluster, text: text, backends: backends, logger: logger)
    }

    private init(
        _ name: String, in cluster: ClusterConfiguration, text: String, backends: [BackendFactory],
        hasNoEarlierCluster: Bool = false, opensPorts: Bool = true, logger: Logger
    ) throws(Failure) {
        guard let node = cluster.node(named: name) else { throw .unknownNode(name, among: cluster.nodes.map(\.name)) }
        var logger = logger
        logger[metadataKey: "kv.node"] = "\(name)"
        self.name = name
        configurationJSON = text
        frontEnd = LocalFrontEnd(nodeName: name, hasNoEarlierCluster: hasNoEarlierCluster, opensPorts: opensPorts)
        let remedy: String =
            cluster.controller == nil
            ? "only the first member can; call bootstrap() on \(cluster.nodes[0].name)"
            : "it has a separate controller; run `kv bootstrap`"
        bootstrapObstacle = cluster.isFounder(node) ? nil : "\(name) cannot create the cluster, because \(remedy)"
        store = StoreClient(LocalConnection(frontEnd: frontEnd, timeout: .seconds(10)))
        let assembly = NodeAssembly(
            cluster: cluster, configuration: node, owner: .hostApplication(frontEnd), logger: logger,
            factories: backends)
        runner = NodeRunner(assembly, name: name, frontEnd: frontEnd, logger: logger)
    }

    private static func backends(adding customBackends: [BackendFactory]) throws(Failure) -> [BackendFactory] {
        do { return try Server.backends(adding: customBackends) } catch { throw Failure(error) }
    }

    /// Opens the data directory and serves, until a graceful shutdown or until the task is cancelled.
    ///
    /// Either way the node first waits up to 10 seconds until the calls of `withLock` and `withSession` on ``store``
    /// have returned. It then transfers its leadership, gives the requests in progress up to 10 seconds, flushes its
    /// writes to the backend, releases its ports and directory, and returns. You can then run it again.
    /// - Throws: ``Failure`` in the cases where `kv node` exits with an error: for example, a port or the directory is
    ///   in use, or the data is corrupt and no other node has it. The node keeps running after other failures, which
    ///   ``health()`` reports.
    public func run() async throws(Failure) { try await runner.run() }

    /// Lets this node create a new, empty cluster once all members are running, as `kv bootstrap` does.
    ///
    /// A cluster with an address beyond loopback needs this once. Make it a deliberate step, such as a command-line
    /// flag: a program that calls it at every start creates an empty cluster when its disks are not mounted.
    ///
    /// The call returns immediately; ``waitUntilReady(within:)`` waits for the cluster. It applies to the node's
    /// current run, or to the next if the node is not running. It has no effect if the cluster exists.
    /// - Throws: ``Failure`` unless this node is the first member.
    public func bootstrap() throws(Failure) {
        if let bootstrapObstacle { throw Failure(bootstrapObstacle) }
        frontEnd.requestBootstrap()
    }

    /// Runs the node for the duration of `body`, in a program that has no `ServiceGroup`.
    ///
    /// `body` starts when the node belongs to a cluster, which for a new cluster requires the other members and,
    /// beyond loopback, ``bootstrap()``.
    /// - Throws: the error of `body`, or that of ``run()``, which cancels `body`.
    public func withStore<Value: Sendable>(
        _ body: @escaping @Sendable (StoreClient) async throws -> Value
    ) async throws -> Value {
        try await withThrowingTaskGroup(of: Value.self) { group in
            // The node must outlast a cancelled body, which may still release its locks.
            let nodeTask = Task.detached { try await self.run() }
            group.addTask {
                defer { nodeTask.cancel() }
                while await !self.hasJoined { try await Task.sleep(for: .milliseconds(10)) }
                return try await body(self.store)
            }
            try await nodeTask.value
            guard let value = try await group.next() else { throw CancellationError() }
            return value
        }
    }

    /// The node's own view of its health, as also reported by its `/health` endpoint. It returns within two seconds.
    public func health() async -> Health { await frontEnd.health() }

    /// Waits until ``Health/isReadyForRollout`` is true. You may call this before the node has started.
    /// - Parameter limit: the timeout. With an empty data directory, a node is ready only after its replicas are
    ///   rebuilt.
    /// - Throws: ``Failure`` with the reason, if the node is not ready within `limit`, or `CancellationError`.
    public func waitUntilReady(within limit: Duration = .seconds(600)) async throws {
        let start: ContinuousClock.Instant = .now
        while let obstacle = await health().rolloutObstacle {
            guard ContinuousClock.now - start < limit else {
                throw Failure("\(name) is not ready after \(limit): \(obstacle)")
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    /// Moves this node's replicas to the other members, and permanently removes the node from the cluster.
    ///
    /// On return, the removal is durable and the node has no replicas. ``store`` keeps working until the program stops
    /// the node. The node then disappears from `kv nodes`, and you can delete its directory. The call needs no token,
    /// and can be repeated. After a timeout or a cancellation the drain continues; `kv undrain` cancels the drain.
    /// - Parameter limit: the timeout for moving the replicas.
    /// - Throws: `CancellationError`, or ``Failure`` with the reason if the node is not running, `limit` has elapsed,
    ///   or too few healthy nodes would remain. In the last case, nothing has changed.
    public func decommission(within limit: Duration = .seconds(600)) async throws {
        guard frontEnd.listener != nil else {
            throw Failure("\(name) cannot leave its cluster, because it is not running; call waitUntilReady() first")
        }
        let (request, start) = (frontEnd.departure, ContinuousClock.now)
        request.begin()
        defer { request.end() }
        while true {
            let progress: Departure = request.progress
            if progress.state == .drained { return }
            if progress.state == .rejected { throw Failure(progress.detail) }
            guard ContinuousClock.now - start < limit, frontEnd.listener != nil else {
                throw Failure(
                    "\(name) has not left its cluster yet: \(progress.detail). A drain that has started continues "
                        + "while the node runs; see `kv status`, and call decommission() again")
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    /// Whether the node is running and has a cluster map.
    package var hasJoined: Bool {
        get async { await frontEnd.health().hasJoined }
    }
}

extension StoreNode.Failure {
    static func unknownNode(_ name: String, among names: [String]) -> Self {
        Self("the cluster has no node \"\(name)\"; use one of its names: \(names.joined(separator: ", "))")
    }
}
