import KVBackends
package import KVConfiguration
import KVController
import KVControllerHTTP
import KVEssentials
import KVHTTP
package import KVProtocols
import KVSecurity
import KVStorage
import Logging
import NIOCore

/// Runs a separate controller, which has its own process instead of being embedded in the nodes.
package struct ControllerProcess {
    let cluster: ClusterConfiguration
    let configuration: ControllerConfiguration
    let logger: Logger
    let factories: [BackendFactory]

    /// - Parameter factories: the backends that the configuration may name.
    /// - Throws: if the configuration has no separate controller.
    package init(cluster: ClusterConfiguration, factories: [BackendFactory] = BackendRegistry.standard) throws {
        guard let configuration = cluster.controller else {
            throw Server.Failure(
                description: "cannot start a separate controller: the configuration embeds it in the nodes. "
                    + "Run `kv node` on each machine instead")
        }
        self.cluster = cluster
        self.configuration = configuration
        self.factories = factories
        logger = ProcessLogHandler.logger(configuration.log)
    }

    /// Serves until the process receives a stop request.
    /// - Throws: a `StorageError` or `HTTPServerError` with a human-readable reason why the controller cannot start.
    package func run(stopOnEndOfInput: Bool) async throws {
        do {
            try await serve(stopOnEndOfInput: stopOnEndOfInput)
        } catch let error as StorageError where error.code == .damaged {
            // Replace the advice in the backend's error message, which is meant for nodes. The controller's state can
            // be rebuilt from the nodes.
            throw StorageError(
                .damaged,
                """
                the controller's data directory is corrupt. Run `kv rejoin controller --as-new --data-dir \
                \(Wording.shellQuoted(DataDirectory.canonicalPath(of: configuration.backend.path)))`, restart the controller, and \
                run `kv recover` to rebuild the cluster map from the nodes
                """, cause: error.description, path: configuration.backend.path)
        }
    }

    private func serve(stopOnEndOfInput: Bool) async throws {
        try UnexpandedPath.check(configuration.backend.path)
        let security = try ServerSecurity(directory: cluster.securityDirectory, name: "controller")
        let setup = BackendSetup(
            configuration: configuration.backend, factories: factories, partitions: cluster.partitions, logger: logger)
        let previous = try setup.backendToConvert()
        let directory = try await StartRetry.retryWhileDiskIsFull(logger) {
            try DataDirectory(
                path: configuration.backend.path, backendType: previous?.type ?? configuration.backend.type)
        }
        DirectoryReport(directory).log(to: logger)
        try security.access?.loadClusterTokens(inDataDirectory: directory.path)
        let changer = try await StartRetry.retryWhileDiskIsFull(logger) {
            try await setup.open(in: directory, previous: previous, isController: true) {
                backend throws(StorageError) in
                try Controller.metadataNames(in: backend)
            }
        }
        try await MigrationProbe(cluster: cluster, security: security)
            .check(controllerMap: Controller.storedMap(in: changer.backend))
        // If the configuration names another backend than the one that holds the state, convert the state now. It is
        // small, so this is done synchronously. If the conversion fails, the controller keeps using the old backend.
        changer.attemptChange()
        let backend = changer.backend
        try ServerProcess.requireDurable(backend, type: configuration.backend.type, in: cluster)
        var settings = ControllerSettings(cluster)
        settings.expectsCluster = KnownPeers(dataDirectory: directory.path).fileExists
        let controller = try await StartRetry.retryWhileDiskIsFull(logger) { [settings] in
            try Controller(settings: settings, backend: BallastBackend(backend, directory.ballast), logger: logger)
        }
        let tokenSynchronizer = ControllerTokenSync(controller: controller, security: security, logger: logger)
        let notes = HostNotes(
            listening: [configuration.listen], advertised: [configuration.advertise],
            certificates: security.certificates,
            foreignFiles: ForeignFileNotes(setup: setup, changer: changer, directory: directory), logger: logger)
        try await ServerProcess.withEventLoops(ServerProcess.httpThreadCount) { loops in
            try await ServerProcess.run(
                core: {
                    async let healthReporting: Void = Self.reportHostHealth(
                        directory.ballast, security.access, notes, for: controller)
                    async let tokenSync: Void = tokenSynchronizer.run()
                    await controller.run()
                    _ = await (healthReporting, tokenSync)
                }, listeners: [makeServer(controller, security, loops)], security: security,
                logger: logger,
                owner: .process(stopsOnEndOfInput: stopOnEndOfInput),
                beforeShutdown: { await controller.stopFailureDetection() }
            )
        }
        try backend.close()
        directory.release()
        logger.notice("controller stopped, state saved")
    }

    /// Reports a full disk, token reload errors and other problems of this machine to the controller every second,
    /// until cancelled.
    private static func reportHostHealth(
        _ ballast: Ballast, _ access: AccessControl?, _ notes: HostNotes, for controller: Controller
    ) async {
        while !Task.isCancelled {
            await controller.note(diskIsFull: ballast.isShort)
            await controller.note(tokenError: access?.reloadError)
            await controller.note(hostNotes: notes.currentNotes)
            do { try await Task.sleep(for: .seconds(1)) } catch { return }
        }
    }

    private func makeServer(
        _ controller: Controller, _ security: ServerSecurity, _ loops: any EventLoopGroup
    ) -> ControllerHTTPServer {
        let budget = ResourceBudget(.controller, memoryBytes: nil, sharesProcess: false, logger: logger)
        return cluster.makeControlServer(controller, on: configuration.listen, security, budget, loops, logger) {
            [logger, configuration] in
            logger.notice(
                "controller started",
                metadata: ["address": "\(configuration.listen)", "url": "\(configuration.publicURL)"])
        }
    }
}
