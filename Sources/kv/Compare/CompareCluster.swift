import FoundationEssentials
import Glibc
import KVBackendBench
import KVClient
import KVDocuments
import KVLoad
import KVServer
import Synchronization

/// A temporary cluster of `kv backend compare`. Its nodes and its controller are child processes on loopback.
final class CompareCluster: Sendable {
    private struct Node {
        let name: String
        let client: ReservedPort
        let peer: ReservedPort
    }

    private static let requestTimeout = Duration.seconds(60)
    /// The time limit for starting and for flushing. Only a cluster that hangs should reach it.
    private static let waitTimeout = Duration.seconds(600)
    private static let pollInterval = Duration.milliseconds(100)

    /// The name of the backend.
    let name: String
    private let nodes: [Node]
    private let controller: ReservedPort
    private let configurationPath: String
    private let children = Mutex<[(process: ChildProcess, log: NodeLog)]>([])
    /// A transport without credentials, because the default transport would use KV_TOKEN and KV_CA.
    private let transport = Transport(Access(), isTracingEnabled: false)

    /// - Parameter directory: a directory to create for the configuration and the data. Its parent must be private,
    ///   because the backend's options can be secret.
    init(_ backend: CompareCandidate, in directory: String, for workload: ClusterWorkload) throws {
        name = backend.name
        nodes = try (1...ComparePlan.nodeCount).map {
            try Node(name: "node\($0)", client: ReservedPort(), peer: ReservedPort())
        }
        controller = try ReservedPort()
        configurationPath = "\(directory)/cluster.json"
        let entries = nodes.map { node in
            """
            {"name": "\(node.name)", "listen": "\(node.client.address)", "peer_listen": "\(node.peer.address)",
             "limits": {"max_value_bytes": \(max(1 << 20, workload.maximumValueLength))},
             "backend": \(backend.configuration(path: "\(directory)/\(node.name)"))}
            """
        }
        let controllerBackend = CompareCandidate(name: "memory", type: "memory")
        // The controller is a separate process, because an embedded one would fail over after each pause. It must not
        // take a pause for a failure of the nodes either.
        let configuration = """
            {"cluster": {"name": "compare", "partitions": \(workload.partitionCount), "fail_after_ms": "10m",
                         "allow_volatile_storage": true},
             "controller": {"listen": "\(controller.address)",
                            "backend": \(controllerBackend.configuration(path: "\(directory)/controller"))},
             "nodes": [\(entries.joined(separator: ", "))]}
            """
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: false)
        try Data(configuration.utf8).write(to: URL(filePath: configurationPath))
    }

    var endpoints: [LoadEndpoint] { nodes.map { LoadEndpoint(host: "127.0.0.1", port: $0.client.number) } }

    func makeClient() async throws -> StoreClient {
        try await StoreClient([endpoint(nodes[0].client)]).discoveringNodes()
    }

    private var probes: [NodeProbe] { nodes.map { NodeProbe(endpoint: endpoint($0.client)) } }

    private func endpoint(_ port: ReservedPort) -> Endpoint {
        Endpoint(url: "http://\(port.address)", timeout: Self.requestTimeout, transport: .success(transport))
    }

    // MARK: Processes

    /// Starts the processes. The caller must call `kill`.
    func start() {
        for command in [["controller"]] + nodes.map({ ["node", "--name", $0.name] }) {
            let log = NodeLog()
            let child = ChildProcess(
                executable: "/proc/self/exe",
                arguments: [ParentWatch.flag] + command + ["--config", configurationPath],
                inheritsSettings: false
            ) { log.append($0) }
            children.locked { $0.append((child, log)) }
        }
    }

    func kill() async {
        let started = children.locked { $0.map(\.process) }
        for child in started { child.send(SIGKILL) }
        for child in started { _ = await child.termination }
    }

    /// Resumes the processes, runs `work`, and pauses them.
    /// - Throws: if `work` does, if a process exits, or if a node reports a fault of its storage.
    func takeTurn<Value: Sendable>(_ work: @escaping @Sendable () async throws -> Value) async throws -> Value {
        signalProcesses(SIGCONT)
        defer { signalProcesses(SIGSTOP) }
        do {
            let value = try await Self.run(work) {
                while self.exitMessage == nil { try await Task.sleep(for: Self.pollInterval) }
                return "a process exited"
            }
            for probe in probes { try await probe.checkHealth() }
            return value
        } catch {
            try Task.checkCancellation()
            let reason = exitMessage ?? CommandFailure(error)?.message ?? "\(error)"
            throw CommandFailure(.error, "cannot measure \(name) in a cluster: \(reason)")
        }
    }

    private func signalProcesses(_ signal: Int32) {
        for (child, _) in children.locked({ $0 }) { child.send(signal) }
    }

    /// Describes a process that has exited; `nil` while all are running.
    private var exitMessage: String? {
        children.locked { $0 }.compactMap { child, log in
            child.terminationIfExited.map { (["a process \($0)"] + log.lastLines).joined(separator: "\n    ") }
        }.first
    }

    // MARK: Waiting

    /// Returns when every partition is led by its preferred leader, so that all clusters spread their load alike.
    func waitUntilSettled() async throws {
        try await wait(for: "start") { [self] in
            for probe in probes { try await probe.waitUntilReady() }
            while try await !isSettled() { try await Task.sleep(for: Self.pollInterval) }
        }
    }

    func waitUntilFlushed() async throws {
        try await wait(for: "flush their writes") { [self] in
            for probe in probes { try await probe.waitUntilFlushed() }
        }
    }

    private func isSettled() async throws -> Bool {
        let map = try await endpoint(controller).fetchDocument("/partitions", as: PartitionsDocument.self)
        return map.partitions.allSatisfy { $0.state == .ok && $0.synced && $0.leader == $0.members.first }
    }

    private func wait(for goal: String, _ work: @escaping @Sendable () async throws -> Void) async throws {
        try await Self.run(work) {
            try await Task.sleep(for: Self.waitTimeout)
            return "the nodes did not \(goal) within \(Self.waitTimeout.components.seconds) s"
        }
    }

    /// Runs `work`. If `failure` returns first, cancels the work and throws the returned message.
    private static func run<Value: Sendable>(
        _ work: @escaping @Sendable () async throws -> Value,
        until failure: @escaping @Sendable () async throws -> String
    ) async throws -> Value {
        try await withThrowingTaskGroup(of: Value.self) { group in
            group.addTask { try await work() }
            group.addTask { throw CommandFailure(.error, try await failure()) }
            defer { group.cancelAll() }
            guard let value = try await group.next() else { throw CancellationError() }
            return value
        }
    }
}
