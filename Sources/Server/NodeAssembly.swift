import AsyncHTTPClient
import KVBackends
package import KVConfiguration
import KVController
import KVHTTP
import KVLimits
import KVMigration
import KVNode
import KVNodeHTTP
package import KVProtocols
import KVReplication
import KVSecurity
import KVService
import KVStorage
import KVTransport
package import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle

/// Builds and runs a node from its configuration: a backend, the replication core with its policy, the heartbeats and
/// the listeners. `kv node`, `Server` and `StoreNode` all run a node through this type.
package struct NodeAssembly: Service {
    private struct OpenedStorage {
        let directory: DataDirectory
        let backend: MonitoredBackend
        let changer: BackendChanger
        let foreignFiles: ForeignFileNotes
    }

    private struct EventLoops {
        let core: any EventLoop
        let http: any EventLoopGroup
        let redis: any EventLoopGroup
    }

    private let cluster: ClusterConfiguration
    private let configuration: NodeConfiguration
    private let owner: ServerOwner
    private let logger: Logger
    private let factories: [BackendFactory]
    private let budget: ResourceBudget
    private var maximumWatches: Int { budget.maximumWatches(configured: configuration.limits.maxStreams) }
    private let arguments: [String]?
    private var opensPorts: Bool { owner.hostApplication?.opensPorts ?? true }

    /// - Parameters:
    ///   - factories: the backends that the configuration may name.
    ///   - arguments: see `NodeLaunch.arguments`.
    package init(
        cluster: ClusterConfiguration, configuration: NodeConfiguration, owner: ServerOwner, logger: Logger,
        factories: [BackendFactory] = BackendRegistry.standard, arguments: [String]? = nil
    ) {
        self.cluster = cluster
        self.configuration = configuration
        self.owner = owner
        self.logger = logger
        self.factories = factories
        self.arguments = arguments
        budget = ResourceBudget(
            MemoryPlan.Components(configuration), memoryBytes: configuration.limits.memoryBytes,
            sharesProcess: owner.hostApplication != nil, logger: logger)
    }

    // MARK: Lifecycle

    /// Serves until the `ServerOwner` stops the node. The node moves its data aside and rejoins as a new node in two
    /// cases: the controller has replaced the node, or its data is corrupt and the other replicas are complete.
    /// - Throws: `StorageError`, `HTTPServerError` or `PeerNetworkError` if the node cannot start or continue.
    package func run() async throws {
        try UnexpandedPath.check(configuration.backend.path)
        while true {
            let security = try ServerSecurity(directory: cluster.securityDirectory, name: configuration.name)
            let replacement = BackendReplacement(
                cluster: cluster, configuration: configuration, factories: factories, security: security, logger: logger
            )
            let recovery = CorruptionRecovery(replacement)
            do {
                return try await withOpenedStorage(replacement, recovery) { storage in
                    try await withLoops { try await serve(storage, on: $0, security, recovery) }
                }
            } catch let replaced as NodeReplaced {
                let oldDataPath = try await onBlockingExecutor { try replacement.setup.setAside() }
                logger.warning(
                    """
                    rejoining as a new node and resyncing from the other replicas; delete the old data when the \
                    cluster is healthy
                    """,
                    metadata: [
                        "kv.node": "\(configuration.name)", "reason": "\(replaced.reason)", "folder": "\(oldDataPath)",
                    ])
            } catch let corruption as CorruptDataError {
                owner.hostApplication?.reportStartDelayed(
                    by: HealthFinding(.backendCorrupt, corruption.error.description))
                try await onBlockingExecutor { try await recovery.quarantineAtStartup(corruption) }
            } catch let rebuild as CorruptionRecovery.RebuildRequired {
                owner.hostApplication?.reportStartDelayed(by: HealthFinding(.backendCorrupt, rebuild.reason))
                try await onBlockingExecutor { try recovery.quarantine.moveData(reason: rebuild.reason) }
            }
        }
    }

    // MARK: The backend

    /// Locks the data directory and opens its backend for `body`. Both are released on every path, because the process
    /// may continue and open them again.
    private func withOpenedStorage(
        _ replacement: BackendReplacement, _ recovery: CorruptionRecovery, _ body: (OpenedStorage) async throws -> Void
    ) async throws {
        let setup = replacement.setup
        let backendToConvert = try await onBlockingExecutor { try setup.backendToConvert() }
        try await MigrationProbe(cluster: cluster, security: replacement.security).check(configuration)
        if backendToConvert == nil { try await onBlockingExecutor { try await replacement.setAsideDataIfNeeded() } }
        let directory = try await runOpenStep {
            try DataDirectory(
                path: configuration.backend.path, backendType: backendToConvert?.type ?? configuration.backend.type)
        }
        DirectoryReport(directory).log(to: logger)
        defer { directory.release() }
        try await runOpenStep { try Migration.raiseMarker(of: directory) }
        try replacement.security.access?.loadClusterTokens(inDataDirectory: directory.path)
        try await recovery.checkForEarlierCorruption()
        let changer = try await runOpenStep {
            try await setup.open(
                in: directory, previous: backendToConvert, reserveBytes: configuration.limits.diskReserveBytes
            ) {
                [cluster] backend throws(StorageError) in
                try Node.metadataNames(in: backend, partitions: cluster.partitions)
            }
        }
        defer { close(changer) }
        let backend = try await runOpenStep { try recovery.monitor(changer.backend) }
        try ServerProcess.requireDurable(backend, type: configuration.backend.type, in: cluster)
        let foreignFiles = ForeignFileNotes(setup: setup, changer: changer, directory: directory)
        try await body(
            OpenedStorage(directory: directory, backend: backend, changer: changer, foreignFiles: foreignFiles))
    }

    /// Closes the backend. A node that started has already closed it and reported any failure, so a failure here is
    /// only logged.
    private func close(_ changer: BackendChanger) {
        changer.stop()
        do { try changer.backend.close() } catch {
            logger.warning("failed to close the backend", metadata: ["error": "\(error)"])
        }
    }

    /// Runs a step that opens the node's data. Retries while the disk is full, and reports corruption as
    /// `CorruptDataError`.
    private func runOpenStep<Result>(_ step: () async throws -> Result) async throws -> Result {
        try await CorruptDataError.wrappingErrors {
            try await StartRetry.retryWhileDiskIsFull(logger) { error in
                owner.hostApplication?.reportStartDelayed(
                    by: HealthFinding(.diskFull, error.description))
            } _: {
                try await onBlockingExecutor(step)
            }
        }
    }

    private func onBlockingExecutor<Result>(_ step: () async throws -> Result) async throws -> Result {
        try await withTaskExecutorPreference(BlockingExecutor(), operation: step)
    }

    // MARK: Threads

    private func withLoops(_ body: (EventLoops) async throws -> Void) async throws {
        try await ServerProcess.withEventLoops(1) { core in
            try await ServerProcess.withEventLoops(httpThreads, orShared: core) { http in
                // Each Redis listener gets its own event loop, because one Redis client can keep that loop busy for
                // longer than heartbeats or other databases can wait.
                try await ServerProcess.withEventLoops(configuration.redis.count, orShared: core) { redis in
                    try await body(EventLoops(core: core.next(), http: http, redis: redis))
                }
            }
        }
    }

    /// The number of event loops dedicated to HTTP. With few CPUs, HTTP shares the loop of the node's core and the peer
    /// links, so a request needs no thread switch, and concurrent messages are processed together. With many CPUs, HTTP
    /// has its own loops, so that it does not compete with the node's core.
    private var httpThreads: Int {
        if let configured = configuration.httpThreads { return configured }
        let cpuCount = System.coreCount
        return cpuCount < 8 ? 0 : min(cpuCount / 4, 8)
    }

    // MARK: The replication core

    private func serve(
        _ storage: OpenedStorage, on loops: EventLoops, _ security: ServerSecurity, _ recovery: CorruptionRecovery
    ) async throws {
        try await HTTPControllerLink.withClient(security.certificates?.client) { client in
            let controlPlane = try ControlPlane(
                cluster: cluster, node: configuration,
                hostNotes: try await onBlockingExecutor { makeHostNotes(security, storage) },
                host: owner.hostApplication)
            let node = try await runOpenStep {
                try makeNode(
                    storage, controller: makeControllerLink(storage, security, controlPlane, client), security,
                    loops.core)
            }
            do {
                try storage.changer.start()
                try await run(node, storage, controlPlane, on: loops, security, recovery)
            } catch {
                // The node's threads would otherwise outlive a start that has failed.
                await node.discard()
                throw error
            }
        }
    }

    private func makeNode(
        _ storage: OpenedStorage, controller: any ControllerLink, _ security: ServerSecurity, _ loop: any EventLoop
    ) throws -> Node {
        var settings = settings
        settings.launch = NodeLaunch(
            directory: storage.directory.path, arguments: arguments,
            isJoined: try Enrollment.read(in: storage.directory.path) != nil,
            mayCreateCluster: cluster.allowBootstrap && cluster.isFounder(configuration))
        if cluster.securityDirectory?.hasPrefix("/") == false {
            settings.launch?.workingDirectory = DataDirectory.canonicalPath(of: ".")
        }
        settings.currentBackend = { [changer = storage.changer] in
            let current = changer.current
            return BackendLabel(type: current.type, name: current.name)
        }
        return try Node(
            settings: settings, directory: storage.directory, backend: storage.backend,
            storageSettings: storageSettings,
            controller: controller, loop: loop, logger: logger
        ) { identity, onEvent in
            PeerNetwork(
                identity: identity,
                listen: opensPorts ? (configuration.peerListen.host, configuration.peerListen.port) : nil,
                group: loop, settings: linkSettings, certificates: security.certificates, logger: logger,
                onEvent: onEvent)
        }
    }

    private var settings: NodeSettings {
        var settings = NodeSettings(
            name: configuration.name, clusterName: cluster.name, policy: cluster.policy,
            partitions: cluster.partitions, address: configuration.advertise.description,
            peerAddress: configuration.peerAdvertise.description, zone: configuration.zone,
            weight: configuration.weight,
            backend: configuration.backend.type, heartbeatMilliseconds: UInt64(cluster.heartbeat.milliseconds),
            maximumValueLength: configuration.limits.maxValueBytes,
            maximumOperations: configuration.limits.maxInflight, version: KVVersion.current)
        settings.machine.scaleTimeouts(by: cluster.timeoutScale)
        settings.verifiesReads = cluster.verifyReads
        settings.isolatesZones = cluster.isolateZones
        settings.controlAddress = configuration.control?.advertise.description
        settings.settingsChecksum = ControllerSettings(cluster).checksum
        settings.maximumTotalBackupQueueBytes = budget.memory.backupBytes
        settings.makeApplication = RedisAssembly.applicationFactory(configuration.limits)
        return settings
    }

    private var linkSettings: PeerNetworkSettings {
        var settings = PeerNetworkSettings()
        settings.timeoutScale = cluster.timeoutScale
        return settings
    }

    private var storageSettings: NodeStorage.Settings {
        var storage = NodeStorage.Settings(
            seed: settings.digestSeed, segmentBytes: configuration.limits.journalSegmentBytes,
            overlayLimitBytes: configuration.limits.overlayBytes,
            scrubBytesPerSecond: configuration.limits.scrubBytesPerSecond,
            scrubPassMilliseconds: UInt64(configuration.limits.scrubInterval.milliseconds),
            reserveBytes: configuration.limits.diskReserveBytes)
        storage.reserves = Reserves(cluster.nodes + [configuration])
        return storage
    }

    // MARK: Heartbeats

    /// Creates the link for heartbeats. The core fills in its own state, each contributor adds its fields, and
    /// `controlPlane` finds the active controller.
    private func makeControllerLink(
        _ storage: OpenedStorage, _ security: ServerSecurity, _ controlPlane: ControlPlane, _ client: HTTPClient
    ) throws -> any ControllerLink {
        var contributors: [any HeartbeatContributor] = [
            storage.backend,
            BackendChangeReporter(changer: storage.changer),
            try EnrollmentReporter(
                cluster, dataDirectory: configuration.backend.path, access: security.access, audit: security.audit,
                logger: logger),
            CredentialReporter(certificates: security.certificates, access: security.access),
            controlPlane.hostNotes, configuration.limits.requestSizes, controlPlane.historyCopy, controlPlane.lossWatch,
            try AbsenceReporter(storage.directory, heartbeatInterval: cluster.heartbeat, logger: logger) {
                controlPlane.status
            },
        ]
        if configuration.control != nil || owner.hostApplication != nil {
            contributors.append(controlPlane.rolloutGate)
        }
        if let host = owner.hostApplication { contributors.append(host.departure) }
        let http = HTTPControllerLink(
            scheme: security.scheme, address: cluster.controlAddresses[0].description, client: client,
            certificates: security.certificates)
        return ContributingLink(link: controlPlane.makeLink(http, logger: logger), contributors: contributors)
    }

    private func makeHostNotes(_ security: ServerSecurity, _ storage: OpenedStorage) -> HostNotes {
        HostNotes(
            listening: [configuration.listen, configuration.peerListen, configuration.control?.listen],
            advertised: [configuration.advertise, configuration.control?.advertise]
                + configuration.redis.map(\.advertise),
            certificates: security.certificates, foreignFiles: storage.foreignFiles, logger: logger)
    }

    // MARK: Listeners

    private func run(
        _ node: Node, _ storage: OpenedStorage, _ controlPlane: ControlPlane, on loops: EventLoops,
        _ security: ServerSecurity,
        _ recovery: CorruptionRecovery
    ) async throws {
        if storage.directory.ballast.isShort {
            logger.warning(
                "disk full: starting with reserved space; writes other than deletes are rejected until space is freed",
                metadata: ["folder": "\(storage.directory.path)"])
        }
        let (backend, redisValueBytes) = (storage.backend, configuration.limits.maxRedisValueBytes)
        let sampler = RequestSampler()
        let redis = try RedisAssembly(
            configuration, valueBytes: redisValueBytes, budget: budget, node: node, security: security,
            sampler: sampler, loops: loops.redis, logger: logger)
        let service = KeyService(
            node: node, maximumWatches: maximumWatches,
            maximumResponseBytes: budget.memory.responseBytes, maximumRedisValueLength: redisValueBytes,
            sampler: sampler, frontEndMetrics: frontEndMetrics(adding: redis.metrics))
        let http: NodeHTTPServer? =
            opensPorts ? makeHTTPServer(service, security, controlPlane.lossWatch, loops.http) : nil
        // Listeners stop in reverse order. The HTTP port must stop last, because the control port forwards key
        // operations to it.
        var listeners: [any Service] = redis.listeners
        if let http { listeners.insert(http, at: 0) }
        listeners += controlPlane.attach(node, security: security, budget: budget, logger: logger)
        let checks = HostChecks(
            corruptionReason: { backend.corruptionReason }, rolloutObstacle: { controlPlane.rolloutGate.obstacle })
        if let host = owner.hostApplication {
            let httpAPI = InProcessServer(service, access: security.access) { controlPlane.lossWatch.loss }
            listeners.append(host.makeListener(for: service, checks: checks, httpAPI: httpAPI))
        }
        let leave: @Sendable () async -> Void = {
            http?.windDown()
            await controlPlane.flush()
            await node.leave()
        }
        try await ServerProcess.run(
            core: { try await recovery.supervise(backend, runNode: { try await node.run() }, leave: leave) },
            listeners: listeners, security: security, logger: logger, owner: owner, beforeShutdown: leave)
    }

    private func makeHTTPServer(
        _ service: KeyService, _ security: ServerSecurity, _ lossWatch: LossWatch, _ loops: any EventLoopGroup
    ) -> NodeHTTPServer {
        NodeHTTPServer(
            sharing: service, host: configuration.listen.host, port: configuration.listen.port,
            limits: budget.httpLimits(
                keepAlive: configuration.limits.keepAlive, watches: maximumWatches, logger: logger),
            hosts: AcceptedHosts(of: cluster), security: security,
            maximumBodyLength: configuration.limits.maxBodyBytes,
            controllerURL: configuration.control?.publicURL ?? cluster.consoleURLs[0],
            loss: { lossWatch.loss }, eventLoopGroup: loops, logger: logger,
            onBound: { [logger, configuration] _ in
                logger.notice(
                    "node started; it listens for clients and peers",
                    metadata: [
                        "kv.node": "\(configuration.name)", "address": "\(configuration.listen)",
                        "peers": "\(configuration.peerListen)", "backend": "\(configuration.backend.type)",
                    ])
            })
    }

    private func frontEndMetrics(adding others: @escaping KeyService.FrontEndMetrics) -> KeyService.FrontEndMetrics {
        let budget = NodeStatus.Counter(
            name: "memory_budget_bytes", help: "The memory budget: limits.memory_bytes or its default.",
            value: UInt64(budget.memory.totalBytes))
        return {
            let (counters, gauges) = others()
            let lost = NodeStatus.Counter(
                name: "log_lines_lost", help: "Log lines that were lost because standard error was blocked or failed.",
                value: UInt64(LogWriter.shared.lostLines?.count ?? 0))
            return (counters + [lost], gauges + [budget])
        }
    }
}
