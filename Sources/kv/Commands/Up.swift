import ArgumentParser
import Foundation
import KVConfiguration
import KVController
import KVProtocols
import KVServer
import Logging
import ServiceLifecycle
import UnixSignals

/// `kv up`
struct Up: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run a whole cluster on this machine, one process per node.",
        discussion: """
            Ctrl-C shuts down the nodes and then the controller. Processes that exit are restarted. Warnings and \
            errors from all processes are printed here. Full logs are written next to each data directory, for \
            example to data/worker1.log.
            """)

    @OptionGroup var source: ConfigurationOptions

    @Flag(help: "Do not restart processes that exit.")
    var noRestart = false

    func run() async throws {
        let overrides = source.overrides()
        let cluster = try source.load(overrides)
        let path = source.path(overrides)
        ProcessLimits.prepare()
        let backend = cluster.controller?.backend ?? cluster.nodes[0].backend
        let lock = try InstanceLock(path: ClusterSupervisor.beside(backend.path, ".up"))
        defer { withExtendedLifetime(lock) {} }
        Output.note(
            """
            cluster '\(cluster.name)': \(counted(cluster.nodes.count, "node")), \
            \(counted(cluster.policy.replicas, "replica")), write quorum \(cluster.policy.write), read quorum \
            \(cluster.policy.read),
            """
                + (path.map { " from \($0)" } ?? " built-in configuration"))
        if let remark = cluster.policy.remark(nodes: cluster.nodes.count) { Output.note(remark) }
        for line in FolderReport.lines(of: cluster) { Output.note(Terminal.printable(line)) }
        let supervisor = try ClusterSupervisor(
            cluster: cluster, configurationPath: path, executable: try Up.executable(), restarts: !noRestart)
        let quiet = Logger(label: "kv") { _ in SwiftLogNoOpLogHandler() }
        let group = ServiceGroup(
            configuration: ServiceGroupConfiguration(
                services: [
                    .init(
                        service: supervisor, successTerminationBehavior: .gracefullyShutdownGroup,
                        failureTerminationBehavior: .cancelGroup)
                ],
                gracefulShutdownSignals: [.sigterm, .sigint], logger: quiet))
        try await group.run()
        Output.note("cluster '\(cluster.name)' is stopped")
    }

    /// The path of this program.
    private static func executable() throws(CommandFailure) -> String {
        guard let path = Bundle.main.executablePath else {
            throw CommandFailure(.error, "cannot start the cluster: the path of the kv binary is unknown")
        }
        return path
    }
}
