import KVBackends
package import KVConfiguration
import KVController
import KVControllerHTTP
import KVHTTP
package import KVProtocols
import KVSecurity
import KVStorage
package import Logging
import NIOCore

/// Assembles the controller from its configuration.
package struct ControllerProcess {
    let cluster: ClusterConfiguration
    let logger: Logger
    let engines: [BackendFactory]

    /// - Parameter engines: those that the configuration may name.
    package init(
        cluster: ClusterConfiguration, logger: Logger, engines: [BackendFactory] = BackendRegistry.standard
    ) {
        (self.cluster, self.logger, self.engines) = (cluster, logger, engines)
    }

    /// Serves until the process is told to stop.
    /// - Throws: the reason why it can't start, for people: `StorageError`, `HTTPServerError`.
    package func run(stopOnEndOfInput: Bool) async throws {
        do {
            try await start(stopOnEndOfInput: stopOnEndOfInput)
        } catch let error as StorageError where error.code == .damaged {
            // The engine's own advice is meant for nodes. The nodes know everything that the folder contained.
            throw StorageError(
                .damaged,
                """
                the controller's data directory is corrupt. Move it away, restart the controller, and run `kv \
                recover` to rebuild the cluster map from the nodes
                """, cause: error.description, path: cluster.controller.backend.path)
        }
    }

    private func start(stopOnEndOfInput: Bool) async throws {
        let configuration = cluster.controller
        let security = try ServerSecurity(folder: cluster.securityFolder, name: "controller")
        let folder = try await StartRetry.whileFull(logger) {
            try DataFolder(path: configuration.backend.path, backendType: configuration.backend.type)
        }
        FolderReport(folder).log(to: logger)
        let backend = try await StartRetry.whileFull(logger) {
            try await EngineOpening.open(
                configuration.backend, of: engines, in: folder, partitions: cluster.partitions, logger: logger)
        }
        try ServerProcess.requireDurable(backend, type: configuration.backend.type, in: cluster)
        let controller = try await StartRetry.whileFull(logger) {
            try Controller(settings: settings, backend: RelievedBackend(backend, folder.ballast), logger: logger)
        }
        try await ServerProcess.withLoops(ServerProcess.httpThreads) { loops in
            try await ServerProcess.run(
                core: {
                    async let watching: Void = ControllerProcess.watch(folder.ballast, security.access, for: controller)
                    await controller.run()
                    await watching
                }, listeners: [makeServer(controller, security, loops)], security: security,
                logger: logger,
                stopOnEndOfInput: stopOnEndOfInput, leave: { await controller.stopJudging() })
        }
        try backend.close()
        folder.release()
        logger.notice("controller stopped, state saved")
    }

    /// Runs until cancelled.
    private static func watch(_ ballast: Ballast, _ access: AccessControl?, for controller: Controller) async {
        while !Task.isCancelled {
            await controller.note(diskIsFull: ballast.isShort)
            await controller.note(tokenError: access?.reloadError)
            do { try await Task.sleep(for: .seconds(1)) } catch { return }
        }
    }

    private func makeServer(
        _ controller: Controller, _ security: ServerSecurity, _ loops: any EventLoopGroup
    ) -> ControllerHTTPServer {
        ControllerHTTPServer(
            service: controller, host: cluster.controller.listen.host, port: cluster.controller.listen.port,
            limits: HTTPServerLimits(
                keepAlive: cluster.nodes.map(\.limits.keepAlive).max() ?? .seconds(120),
                maximumConnections: ProcessLimits.connections(logger: logger)),
            hosts: AcceptedHosts(cluster.acceptedHosts), security: security,
            maximumBodyLength: cluster.nodes.map(\.limits.maxBodyBytes).max() ?? 0,
            maximumStreams: cluster.nodes.map(\.limits.maxStreams).reduce(0, +), eventLoopGroup: loops, logger: logger,
            onBound: { [logger, configuration = cluster.controller] _ in
                logger.notice(
                    "controller started",
                    metadata: ["address": "\(configuration.listen)", "url": "\(configuration.publicURL)"])
            })
    }

    private var settings: ControllerSettings {
        var settings = ControllerSettings(
            cluster: cluster.name, partitions: cluster.partitions, policy: cluster.policy,
            nodes: cluster.nodes.map(\.name), heartbeatMilliseconds: cluster.heartbeat.milliseconds,
            failAfterMilliseconds: cluster.failAfter.milliseconds,
            replaceAfterMilliseconds: cluster.replaceAfter.milliseconds,
            bootstrapWaitMilliseconds: cluster.bootstrapWait.milliseconds)
        for node in cluster.nodes where !node.publicURL.hasSuffix("://\(node.advertise)") {
            settings.publicURLs[node.name] = node.publicURL
        }
        return settings
    }
}
