import KVConfiguration
import KVEssentials
import KVServer
import ServiceLifecycle

/// Runs the processes of a cluster. It starts the controller and then the nodes, restarts processes that die, and stops
/// the nodes before the controller.
final class ClusterSupervisor: Service {
    typealias ProcessSpec = ProcessSupervisor.ProcessSpec

    let cluster: ClusterConfiguration
    /// The separate controller; `nil` if the controller is embedded.
    let controller: ProcessSpec?
    let nodes: [ProcessSpec]
    private let executable: String
    private let restartsOnFailure: Bool
    private let watcher: ClusterWatcher
    private let processes = ProcessTable()
    private let maximumNameLength: Int

    /// - Parameters:
    ///   - configurationPath: passed to every process; `nil` for the built-in configuration.
    ///   - restartsOnFailure: whether a process that dies is restarted.
    /// - Throws: `SecurityError` when the controller's certificate can't be used.
    init(cluster: ClusterConfiguration, configurationPath: String?, executable: String, restartsOnFailure: Bool) throws
    {
        self.cluster = cluster
        self.executable = executable
        self.restartsOnFailure = restartsOnFailure
        let commonArguments = ["--stop-on-end-of-input"] + (configurationPath.map { ["--config", $0] } ?? [])
        controller = cluster.controller.map {
            ProcessSpec(
                name: "controller", arguments: ["controller"] + commonArguments,
                logPath: ClusterSupervisor.siblingPath($0.backend.path, ".log"))
        }
        nodes = cluster.nodes.map {
            ProcessSpec(
                name: $0.name, arguments: ["node", "--name", $0.name] + commonArguments,
                logPath: ClusterSupervisor.siblingPath($0.backend.path, ".log"))
        }
        maximumNameLength = nodes.map(\.name.count).reduce(controller?.name.count ?? 0, max)
        watcher = try ClusterWatcher(cluster: cluster, processes: processes)
    }

    /// The path of a file next to a data directory.
    static func siblingPath(_ directory: String, _ suffix: String) -> String {
        var path = directory[...]
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        return path + suffix
    }

    /// Runs until shutdown is requested.
    /// - Throws: `CommandFailure` if a process fails to start before the cluster has been healthy for the first time.
    func run() async throws {
        try await cancelWhenGracefulShutdown { [self] in
            guard let controller else { return try await runNodes() }
            // The stream carries no values. It ends when all nodes have exited, and only then is the controller
            // stopped.
            let (nodesExited, nodesExitedContinuation) = AsyncStream<Never>.makeStream()
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { [self] in
                    try await supervise(controller) { for await _ in nodesExited {} }
                }
                group.addTask { [self] in
                    defer { nodesExitedContinuation.finish() }
                    guard await watcher.waitForController() else { return }
                    try await runNodes()
                }
                while try await group.next() != nil {}
            }
        }
    }

    private func runNodes() async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for node in nodes { group.addTask { [self] in try await supervise(node) {} } }
            group.addTask { [self] in await watcher.watch() }
            while try await group.next() != nil {}
        }
    }

    /// Keeps one process running until cancelled.
    /// - Parameter waitBeforeStopping: awaited after cancellation, before the process is stopped.
    private func supervise(_ spec: ProcessSpec, waitBeforeStopping: @escaping @Sendable () async -> Void) async throws {
        let processSupervisor = ProcessSupervisor(
            spec: spec, executable: executable, restartsOnFailure: restartsOnFailure,
            wasEverHealthy: { [watcher] in watcher.wasEverHealthy },
            printLine: { [self] in printLine(spec.name, $0) },
            onProcessIDChange: { [self] id in
                processes.setProcessID(id, for: spec.name)
                if let id, watcher.wasEverHealthy { printLine(spec.name, "restarted as process \(id)") }
            })
        try await processSupervisor.run(waitBeforeStopping: waitBeforeStopping)
    }

    /// Prints a message about a process, or a line of its output, to the terminal.
    private func printLine(_ name: String, _ line: String) {
        Output.note("\(Wording.padded(name, to: maximumNameLength)) | \(Terminal.printable(line))")
    }
}
