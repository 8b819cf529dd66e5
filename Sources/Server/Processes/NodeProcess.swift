import AsyncHTTPClient
import KVBackends
package import KVConfiguration
import KVController
import KVHTTP
import KVNode
import KVNodeHTTP
package import KVProtocols
import KVSecurity
import KVService
import KVStorage
import KVTransport
package import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle

/// Assembles a node from its configuration.
package struct NodeProcess {
    private struct OpenData {
        let folder: DataFolder
        let backend: MonitoredBackend
        let changer: BackendChanger
    }

    let cluster: ClusterConfiguration
    let configuration: NodeConfiguration
    let logger: Logger
    let engines: [BackendFactory]
    private let memory: MemoryPlan

    /// - Parameter engines: those that the configuration may name.
    package init(
        cluster: ClusterConfiguration, configuration: NodeConfiguration, logger: Logger,
        engines: [BackendFactory] = BackendRegistry.standard
    ) {
        (self.cluster, self.configuration, self.logger, self.engines) = (cluster, configuration, logger, engines)
        memory = MemoryPlan(
            MemoryPlan.Demand(configuration), configured: configuration.limits.memoryBytes, logger: logger)
    }

    /// Serves until the process is told to stop.
    /// - Throws: the reason why it can't start, for people: `StorageError`, `HTTPServerError`, `PeerNetworkError`;
    ///   `NodeSucceeded`, `DamagedData` and `CorruptionRecovery.Rebuild` when the node has to begin anew: see `run`.
    func serve(stopOnEndOfInput: Bool) async throws {
        let security = try security
        let setup = replacement(security).setup
        let previous = try setup.previousBackend()
        if previous == nil { try await replacement(security).prepare() }
        let folder = try await opening {
            try DataFolder(path: configuration.backend.path, backendType: previous?.type ?? configuration.backend.type)
        }
        FolderReport(folder).log(to: logger)
        defer { folder.release() }
        try security.access?.keepClusterTokens(inDataDirectory: folder.path)
        let recovery = CorruptionRecovery(replacement(security))
        try await recovery.resume()
        let changer = try await opening {
            try await setup.open(in: folder, previous: previous, reserveBytes: configuration.limits.diskReserveBytes) {
                [cluster] backend throws(StorageError) in
                try Node.metadataNames(in: backend, partitions: cluster.partitions)
            }
        }
        defer { changer.stop() }
        let backend = try await opening { try recovery.monitor(changer.backend) }
        let data = OpenData(folder: folder, backend: backend, changer: changer)
        try ServerProcess.requireDurable(backend, type: configuration.backend.type, in: cluster)
        try await ServerProcess.withLoops(1) { coreLoop in
            try await ServerProcess.withLoops(httpThreads, or: coreLoop) { httpLoops in
                // One Redis client can keep its listener busy for longer than heartbeats or other databases can wait.
                try await ServerProcess.withLoops(configuration.redis.count, or: coreLoop) { redisLoops in
                    try await run(data, security, coreLoop.next(), httpLoops, redisLoops, stopOnEndOfInput)
                }
            }
        }
    }

    var security: ServerSecurity {
        get throws { try ServerSecurity(folder: cluster.securityFolder, name: configuration.name) }
    }

    func replacement(_ security: ServerSecurity) -> BackendReplacement {
        BackendReplacement(
            cluster: cluster, configuration: configuration, engines: engines, security: security, logger: logger)
    }

    /// Runs a step that opens the node's data.
    private func opening<Result>(_ step: () async throws -> Result) async throws -> Result {
        try await DamagedData.naming { try await StartRetry.whileFull(logger, step) }
    }

    /// The number of event loops for HTTP alone. On few processors HTTP shares the loop of the node's core and the peer
    /// links: a request then needs no change of thread, and simultaneous messages are processed together. On many
    /// processors HTTP has loops of its own, so that the core's loop is free for the core.
    private var httpThreads: Int {
        if let configured = configuration.httpThreads { return configured }
        let processors = System.coreCount
        return processors < 8 ? 0 : min(processors / 4, 8)
    }

    private func run(
        _ data: OpenData, _ security: ServerSecurity, _ coreLoop: any EventLoop, _ httpLoops: any EventLoopGroup,
        _ redisLoops: any EventLoopGroup, _ stopOnEndOfInput: Bool
    ) async throws {
        let (folder, backend) = (data.folder, data.backend)
        try await HTTPControllerLink.withClient(security.certificates?.client) { client in
            let control = try ControlPlane(cluster: cluster, node: configuration)
            let node = try await opening { try makeNode(data, security, client, control, coreLoop) }
            try data.changer.start()
            if folder.ballast.isShort {
                logger.warning(
                    """
                    disk full: starting with reserved space; writes other than deletes are rejected until space \
                    is freed
                    """,
                    metadata: ["folder": "\(folder.path)"])
            }
            let redisValueBytes = configuration.limits.maxRedisValueBytes
            let redis = try RedisAssembly(
                configuration, valueBytes: redisValueBytes, memory: memory, node: node, security: security,
                loops: redisLoops, logger: logger)
            let service = KeyService(
                node: node, maximumWatches: configuration.limits.maxStreams, maximumResponseBytes: memory.responseBytes,
                maximumRedisValueLength: redisValueBytes, frontEndMetrics: metrics(adding: redis.metrics),
                now: wallMilliseconds)
            let http = makeServer(service, security, httpLoops)
            // The control port stops first, because it forwards key operations to the other port.
            let listeners: [any Service] =
                [http] + redis.listeners + control.attach(node, security: security, memory: memory, logger: logger)
            let recovery = CorruptionRecovery(replacement(security))
            let leave: @Sendable () async -> Void = {
                http.windDown()
                await control.flush()
                await node.leave()
            }
            try await ServerProcess.run(
                core: { try await recovery.supervise(backend, node: { try await node.run() }, leave: leave) },
                listeners: listeners, security: security, logger: logger, stopOnEndOfInput: stopOnEndOfInput,
                leave: leave)
        }
    }

    private func metrics(adding others: @escaping KeyService.FrontEndMetrics) -> KeyService.FrontEndMetrics {
        let budget = NodeStatus.Counter(
            name: "memory_budget_bytes", help: "The memory budget: limits.memory_bytes or its default.",
            value: UInt64(memory.totalBytes))
        return {
            let (counters, gauges) = others()
            return (counters, gauges + [budget])
        }
    }

    private func makeNode(
        _ data: OpenData, _ security: ServerSecurity, _ client: HTTPClient, _ control: ControlPlane,
        _ loop: any EventLoop
    ) throws -> Node {
        var settings = settings
        settings.currentBackend = { [changer = data.changer] in
            let current = changer.current
            return BackendLabel(type: current.type, name: current.name)
        }
        let http = HTTPControllerLink(
            scheme: security.scheme, address: cluster.controlAddresses[0].description, client: client,
            certificates: security.certificates, access: security.access)
        let link = BackendChangeLink(link: try enrolled(control.link(http), security), changer: data.changer)
        return try Node(
            settings: settings, folder: data.folder, backend: data.backend, storageSettings: storageSettings,
            controller: CorruptionReportingLink(link: link, backend: data.backend), loop: loop, logger: logger
        ) { identity, onEvent in
            PeerNetwork(
                identity: identity, listen: (configuration.peerListen.host, configuration.peerListen.port),
                group: loop, settings: PeerNetworkSettings(), certificates: security.certificates, logger: logger,
                onEvent: onEvent)
        }
    }

    private func enrolled(_ link: any ControllerLink, _ security: ServerSecurity) throws -> EnrolledLink {
        let directory = configuration.backend.path
        return EnrolledLink(
            link: link, ticket: try Enrollment.read(in: directory)?.ticket, access: security.access,
            peers: KnownPeers(dataDirectory: directory), clusterID: SavedClusterID(dataDirectory: directory),
            configured: (Set(cluster.nodes.map(\.name)), try ControllerSettings(cluster).sharedText()), logger: logger,
            audit: security.audit)
    }

    private func makeServer(
        _ service: KeyService, _ security: ServerSecurity, _ loops: any EventLoopGroup
    ) -> NodeHTTPServer {
        NodeHTTPServer(
            sharing: service, host: configuration.listen.host, port: configuration.listen.port,
            limits: memory.httpLimits(keepAlive: configuration.limits.keepAlive, logger: logger),
            hosts: AcceptedHosts(cluster.acceptedHosts), security: security,
            maximumBodyLength: configuration.limits.maxBodyBytes,
            controllerURL: configuration.control?.publicURL ?? cluster.consoleURLs[0],
            eventLoopGroup: loops, logger: logger,
            onBound: { [logger, configuration] _ in
                logger.notice(
                    "node started; it listens for clients and peers",
                    metadata: [
                        "kv.node": "\(configuration.name)", "address": "\(configuration.listen)",
                        "peers": "\(configuration.peerListen)", "backend": "\(configuration.backend.type)",
                    ])
            })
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
        settings.verifiesReads = cluster.verifyReads
        settings.isolatesZones = cluster.isolateZones
        settings.controlAddress = configuration.control?.advertise.description
        settings.settingsChecksum = ControllerSettings(cluster).checksum
        settings.backupBytes = memory.backupBytes
        settings.makeApplication = RedisAssembly.applicationFactory(configuration.limits)
        return settings
    }

    private var storageSettings: NodeStorage.Settings {
        NodeStorage.Settings(
            seed: settings.digestSeed, segmentBytes: configuration.limits.journalSegmentBytes,
            overlayLimitBytes: configuration.limits.overlayBytes,
            scrubBytesPerSecond: configuration.limits.scrubBytesPerSecond,
            scrubPassMilliseconds: UInt64(configuration.limits.scrubInterval.milliseconds),
            reserveBytes: configuration.limits.diskReserveBytes)
    }
}
