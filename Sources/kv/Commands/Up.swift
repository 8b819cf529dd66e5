import ArgumentParser
import FoundationEssentials
import Glibc
import KVConfiguration
import KVHTTP
import KVProtocols
import KVServer
import Logging
import NIOCore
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

    /// The options that select the cluster's configuration.
    @OptionGroup var source: ConfigurationOptions

    @Flag(help: "Do not restart processes that exit.")
    var noRestart = false

    func run() async throws {
        let overrides = source.overrides()
        let cluster = try source.load(overrides)
        let path = source.path(overrides)
        ProcessLimits.prepare()
        let backend = cluster.controller?.backend ?? cluster.nodes[0].backend
        // The lock and the logs would create the parents of the data directories.
        for backend in [backend] + cluster.nodes.map(\.backend) { try UnexpandedPath.check(backend.path) }
        let lock = try InstanceLock(path: ClusterSupervisor.siblingPath(backend.path, ".up"))
        defer { withExtendedLifetime(lock) {} }
        try await Up.requireFreePorts(of: cluster)
        let origin: String = path.map { "from \($0)" } ?? "built-in configuration"
        Output.note("cluster '\(cluster.name)': \(counted(cluster.nodes.count, "node")), \(origin)")
        for line in DirectoryReport.startupLines(for: cluster) { Output.note(Terminal.printable(line)) }
        let supervisor = try ClusterSupervisor(
            cluster: cluster, configurationPath: path, executable: try Up.executablePath(),
            restartsOnFailure: !noRestart)
        let silentLogger = Logger(label: "kv") { _ in SwiftLogNoOpLogHandler() }
        let group = ServiceGroup(
            configuration: ServiceGroupConfiguration(
                services: [
                    .init(
                        service: supervisor, successTerminationBehavior: .gracefullyShutdownGroup,
                        failureTerminationBehavior: .cancelGroup)
                ],
                gracefulShutdownSignals: [.sigterm, .sigint], logger: silentLogger))
        try await group.run()
        Output.note("cluster '\(cluster.name)' is stopped")
    }

    /// Throws if a port of the cluster is in use. Without this check, another cluster on that port would receive this
    /// cluster's heartbeats, and the other cluster's health would be shown instead.
    private static func requireFreePorts(of cluster: ClusterConfiguration) async throws {
        var listeners: [(String, NetworkAddress?)] = [("controller", cluster.controller?.listen)]
        for node in cluster.nodes { listeners += [(node.name, node.control?.listen), (node.name, node.listen)] }
        for case (let name, let address?) in listeners {
            do {
                try await ThisMachine.checkCanListen(on: address)
            } catch let error as IOError {
                let problem = HTTPServerError(host: address.host, port: address.port, errno: error.errnoCode)
                throw CommandFailure(.error, "cannot start \(name): \(problem)")
            }
        }
    }

    private static func executablePath() throws(CommandFailure) -> String {
        guard let path = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe") else {
            throw CommandFailure(.error, "cannot start the cluster: the path of the kv binary is unknown")
        }
        return path
    }
}
