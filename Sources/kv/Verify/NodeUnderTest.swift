import FoundationEssentials
import Glibc
import KVBackendBench
import KVClient
import KVConformance
import KVServer

/// The node that `kv backend verify` tests: a cluster of one node with an embedded controller, which runs as a child
/// process on loopback.
final class NodeUnderTest {
    /// The time limit of each step. Only a node that hangs should reach it.
    static let stepTimeout = Duration.seconds(120)

    let log = NodeLog()
    let probe: NodeProbe
    private let ports: [ReservedPort]
    private let configurationPath: String
    /// The node's process; `nil` before the start and after a requested exit.
    private var child: ChildProcess?

    /// - Parameters:
    ///   - backend: the type and options of the backend to test.
    ///   - directory: an existing directory for the configuration and the data.
    init(_ backend: CompareCandidate, in directory: String) throws {
        let (client, peer, control) = (try ReservedPort(), try ReservedPort(), try ReservedPort())
        ports = [client, peer, control]
        // Use a transport without credentials, because the default transport would use KV_TOKEN and KV_CA.
        let transport = Transport(Access(), isTracingEnabled: false)
        probe = NodeProbe(
            endpoint: Endpoint(
                url: "http://\(client.address)", timeout: NodeUnderTest.stepTimeout, transport: .success(transport))
        )
        configurationPath = "\(directory)/node.json"
        // Frequent heartbeats shorten the start, and the limits let the node run on a small test disk.
        let configuration = """
            {"cluster": {"name": "verify", "partitions": \(ConformanceSuite.partitions), "heartbeat_ms": 100},
             "controller": {"embedded": true},
             "nodes": [{"name": "verify", "listen": "\(client.address)", "peer_listen": "\(peer.address)",
                        "control_listen": "\(control.address)",
                        "limits": {"disk_reserve_bytes": 0, "journal_segment_bytes": 4194304},
                        "backend": \(backend.configuration(path: "\(directory)/node"))}]}
            """
        try Data(configuration.utf8).write(to: URL(filePath: configurationPath))
    }

    /// Starts the node, and returns when it can serve.
    func start() async throws {
        child = ChildProcess(
            executable: "/proc/self/exe", arguments: [ParentWatch.flag, "node", "--config", configurationPath],
            inheritsSettings: false
        ) { [log] in log.append($0) }
        try await runSupervised { [probe] in try await probe.waitUntilReady() }
    }

    /// Runs `work`, and cancels it if the node exits or reports corruption, or if the step times out.
    func runSupervised(_ work: @escaping @Sendable () async throws -> Void) async throws {
        try await withThrowingTaskGroup(of: Void.self) { [child, log] group in
            group.addTask { try await work() }
            group.addTask {
                try await NodeUnderTest.poll {
                    try NodeUnderTest.checkLog(log)
                    guard let termination = child?.terminationIfExited else { return false }
                    throw CommandFailure(.error, "the node \(termination)")
                }
            }
            defer { group.cancelAll() }
            try await group.next()
        }
        try NodeUnderTest.checkLog(log)
    }

    /// Sends SIGTERM, and expects a clean exit.
    func stop() async throws {
        child?.send(SIGTERM)
        try await awaitExit(expecting: .status(0))
    }

    func kill() async throws {
        child?.send(SIGKILL)
        try await awaitExit(expecting: .signal(SIGKILL))
    }

    /// Kills the node after a failure, so that its log is complete and its files can be removed.
    /// - Returns: how the node exited; `nil` if it exited by SIGKILL, as this call intends, or if there was no process.
    func killAfterFailure() async throws -> ChildProcess.Termination? {
        child?.send(SIGKILL)
        let termination = try await awaitExit()
        return termination == .signal(SIGKILL) ? nil : termination
    }

    private func awaitExit(expecting expected: ChildProcess.Termination) async throws {
        if let termination = try await awaitExit(), termination != expected {
            throw CommandFailure(.error, "the node \(termination)")
        }
        try NodeUnderTest.checkLog(log)
    }

    private func awaitExit() async throws -> ChildProcess.Termination? {
        guard let running = child else { return nil }
        try await NodeUnderTest.poll { running.terminationIfExited != nil }
        child = nil
        return running.terminationIfExited
    }

    private static func checkLog(_ log: NodeLog) throws {
        guard let line = log.firstCorruptionLine else { return }
        throw CommandFailure(.error, "the node reported corruption: \(line)")
    }

    private static func poll(until isDone: @Sendable () throws -> Bool) async throws {
        let deadline = ContinuousClock.now + stepTimeout
        while try !isDone() {
            guard ContinuousClock.now < deadline else {
                throw CommandFailure(.error, "timed out after \(stepTimeout.components.seconds) s")
            }
            try await Task.sleep(for: NodeProbe.pollInterval)
        }
    }
}
