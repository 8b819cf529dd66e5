import FoundationEssentials
public import KVClient
public import KVProtocols
@_exported public import KVStore
import KVSystem
public import Logging

/// Runs `body` with a temporary cluster in this process, and then stops it and deletes its data, even after an error.
///
/// ```swift
/// @Test func countsVisits() async throws {
///     try await withTestCluster { cluster in
///         try await cluster.store.increment("visits")
///         try await cluster.stop(0)
///         #expect(try await cluster.nodes[1].store.increment("visits") == 2)
///     }
/// }
/// ```
///
/// The nodes are real, with free ports on loopback and data in the temporary directory, so tests can run in parallel.
/// `body` starts when every partition has a leader.
/// - Parameters:
///   - count: the number of nodes, from 1 to 16.
///   - policy: the number of replicas and the quorums.
///   - backend: returns a node's backend for its data directory. The default is `lmdb`, or `file` if the package is
///     built without the `LMDB` trait.
///   - settings: further settings for every node, as for `StoreNode`.
///   - logger: receives the nodes' logs. By default, only errors and the audit trail are logged.
///   - body: the test.
/// - Throws: the error of `body`, or else `StoreNode.Failure` if a node has failed, or did not start within a minute.
public nonisolated(nonsending) func withTestCluster<Value>(
    nodes count: Int = 3, policy: ReplicationPolicy = .standard,
    backend: (@Sendable (_ path: String) -> StoreNode.Backend)? = nil,
    settings: [String: OptionValue] = [:], logger: Logger? = nil,
    _ body: nonisolated(nonsending) (TestCluster) async throws -> Value
) async throws -> Value {
    var errorOnlyLogger = Logger(label: "kvstore")
    errorOnlyLogger.logLevel = .error
    let cluster = try TestCluster(
        count: count, policy: policy, backend: backend ?? TestCluster.defaultBackend, settings: settings,
        logger: logger ?? errorOnlyLogger)
    let result: Result<Value, any Error>
    do {
        try await cluster.startAll()
        result = .success(try await body(cluster))
    } catch {
        result = .failure(error)
    }
    let failure = await cluster.tearDown()
    let value = try result.get()
    if let failure { throw failure }
    return value
}

/// The cluster of ``withTestCluster(nodes:policy:backend:settings:logger:_:)``.
public actor TestCluster {
    /// The nodes, named `node1`, `node2` and so on. A node's `store` is the in-process client that an application would
    /// use.
    public nonisolated let nodes: [StoreNode]
    /// The nodes' addresses, in the same order.
    public nonisolated let members: [StoreNode.Member]
    /// A client that uses HTTP, and fails over between the nodes.
    public nonisolated let store: StoreClient

    private let directory: URL
    private let ports: [ReservedPort]
    private var runs: [Int: NodeRun] = [:]

    static func defaultBackend(_ path: String) -> StoreNode.Backend {
        #if LMDB
        .lmdb(path)
        #else
        .file(path)
        #endif
    }

    init(
        count: Int, policy: ReplicationPolicy, backend: @Sendable (String) -> StoreNode.Backend,
        settings: [String: OptionValue],
        logger: Logger
    ) throws {
        guard 1...16 ~= count else { throw StoreNode.Failure("a test cluster has 1 to 16 nodes, not \(count)") }
        let ports = try (0..<3 * count).map { _ in
            do throws(StorageError) { return try ReservedPort() } catch { throw StoreNode.Failure(error.message) }
        }
        let members = (0..<count).map { index in
            StoreNode.Member(
                "node\(index + 1)", port: ports[3 * index].number, peerPort: ports[3 * index + 1].number,
                controlPort: ports[3 * index + 2].number)
        }
        let directory = FileManager.default.temporaryDirectory.appending(path: "kvstore-test-\(UUID().uuidString)")
        // Shorten the heartbeat interval, because forming a cluster takes a few rounds of heartbeats.
        let settings = settings.merging(["cluster.heartbeat_ms": 100]) { given, _ in given }
        nodes = try members.map { member in
            let description = NodeDescription(
                name: member.name, backend: backend(directory.appending(path: member.name).path), policy: policy,
                members: members, settings: settings)
            return try StoreNode(description, hasNoEarlierCluster: true, logger: logger)
        }
        store = try StoreClient(members.map { "\($0.host):\($0.port)" })
        self.members = members
        self.ports = ports
        self.directory = directory
    }

    /// Stops a node gracefully, and keeps its data. Does nothing if the node is already stopped.
    /// - Parameter index: the node's position in ``nodes``.
    /// - Throws: `StoreNode.Failure` if there is no such node, or the node has failed.
    public func stop(_ index: Int) async throws {
        try checkNodeIndex(index)
        guard let run = runs[index] else { return }
        defer { if runs[index] === run { runs[index] = nil } }
        try await run.stop()
    }

    /// Starts a stopped node with its data and ports, and waits until it accepts calls. Does nothing if the node is
    /// already running.
    /// - Parameter index: the node's position in ``nodes``.
    /// - Throws: `StoreNode.Failure` if there is no such node, or the node fails or does not start within a minute.
    public func start(_ index: Int) async throws {
        try checkNodeIndex(index)
        if runs[index] == nil { runs[index] = NodeRun(nodes[index]) }
        try await wait(for: index) { await $0.hasJoined }
    }

    func startAll() async throws {
        for index in nodes.indices { runs[index] = NodeRun(nodes[index]) }
        for index in nodes.indices {
            try await wait(for: index) { node in
                let health = await node.health()
                return health.isReady && !health.problems.contains { $0.code == "no_leader" }
            }
        }
    }

    /// Stops all nodes and deletes their data. Returns the first failure.
    func tearDown() async -> (any Error)? {
        var failure: (any Error)?
        for run in runs.values { run.cancel() }
        for index in nodes.indices {
            do { try await stop(index) } catch { failure = failure ?? error }
        }
        guard FileManager.default.fileExists(atPath: directory.path) else { return failure }
        do { try FileManager.default.removeItem(at: directory) } catch { failure = failure ?? error }
        return failure
    }

    private func checkNodeIndex(_ index: Int) throws {
        guard !nodes.indices.contains(index) else { return }
        throw StoreNode.Failure("the test cluster has no node \(index); use 0 to \(nodes.count - 1)")
    }

    private func wait(for index: Int, until isReady: @Sendable (StoreNode) async -> Bool) async throws {
        let (node, deadline) = (nodes[index], ContinuousClock.now + .seconds(60))
        while await !isReady(node) {
            if let failed = runs.first(where: { $0.value.hasEnded }) { try await stop(failed.key) }
            guard ContinuousClock.now < deadline else {
                let problems = await node.health().problems.map(\.description).joined(separator: "; ")
                throw StoreNode.Failure("\(node.name) did not start within a minute: \(problems)")
            }
            try await Task.sleep(for: .milliseconds(10))
        }
    }
}
