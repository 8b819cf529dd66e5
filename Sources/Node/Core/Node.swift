public import KVProtocols
import KVReplication
public import KVStorage
public import KVPeers
public import Logging
public import NIOCore
import Synchronization

/// A node, composed of a backend, a replication policy and links to its peers. It serves the cluster's keys through
/// `NodeService`.
///
/// Lifecycle: `init` opens the storage and blocks while it does so, which can take minutes with a large file backend
/// after a crash. `run` serves until its task is cancelled, then stops cleanly: all operations have completed, the
/// write buffer is flushed to the backend, and the journal is empty.
public final class Node: Sendable {
    let settings: NodeSettings
    let core: CoreLoop
    let clusterClock: ClusterClock
    let network: any PeerTransport
    let controller: any ControllerLink
    let stopNoticeLink: StopNoticeLink
    let logger: Logger
    let heartbeatTimer = HeartbeatTimer()
    let watchdog = CoreWatchdog()
    let listings = SharedListings()
    let watchInbox: WatchInbox
    let controllerSession: ControllerSession
    let heartbeatExchange: HeartbeatExchange
    let diskSize: DiskSize
    /// When the node was created, in monotonic milliseconds.
    let createdAt: UInt64 = Clocks.monotonicMilliseconds()
    let latencyWindow = Mutex(LatencyWindow())
    let systemAccess: SystemPartitionAccess
    /// A copy of `ClusterState.level` for other threads.
    let knownLevel = Atomic(ClusterLevel.oldestRunning)

    /// Opens the storage in the data directory and starts the core. The directory must belong to this node and cluster.
    /// - Parameters:
    ///   - directory: the data directory, locked for this process; `run` releases it before returning.
    ///   - loop: runs the core and the peer links. HTTP connections on the same loop are served without a thread
    ///     switch.
    ///   - makeNetwork: creates the transport from this node's identity and the callback for peer events. The
    ///     transport's event loop group must be `loop`.
    /// - Throws: `StorageError` (`.foreign` if the directory holds another node's data), or the errors of
    ///   `makeNetwork`.
    public init(
        settings: NodeSettings, directory: DataDirectory, backend: any StorageBackend,
        storageSettings: NodeStorage.Settings, controller: any ControllerLink, loop: any EventLoop, logger: Logger,
        makeNetwork: (NodeIdentity, @escaping @Sendable (PeerEvent) -> Void) throws -> any PeerTransport
    ) throws {
        let core = CoreLoop(loop: loop)
        let storage = try NodeStorage(
            directory: directory, backend: backend, partitions: settings.partitions, settings: storageSettings,
            notify: { core.enqueue(.storage($0)) })
        let journalPositionAtStart = storage.durablePosition
        let stored: ClusterState.Stored
        do {
            stored = try storage.boot(settings, newIncarnation: UInt64.random(in: 1...UInt64.max))
        } catch {
            try storage.stop()
            throw error
        }
        let network = try makeNetwork(stored.identity) { core.enqueue(.peer($0)) }
        self.settings = settings
        stopNoticeLink = StopNoticeLink(controller)
        self.controller = stopNoticeLink
        self.logger = logger
        self.network = network
        self.core = core
        clusterClock = storage.clock.cluster
        watchInbox = WatchInbox { core.run { _ in } }
        controllerSession = ControllerSession(directory: directory, positionAtStart: journalPositionAtStart)
        heartbeatExchange = HeartbeatExchange(
            settings: settings, session: controllerSession, clock: .system, logger: logger)
        diskSize = DiskSize(of: directory.path)
        let statusBoard = SystemStatusBoard(map: stored.map, clock: .system)
        systemAccess = SystemPartitionAccess(core: core, statusBoard: statusBoard, network: network)
        if let map = stored.map {
            publish(map, as: stored.identity.node)
        }
        core.start { [heartbeatTimer, watchInbox] in
            NodeCore(
                settings: settings, storage: storage, stored: stored, links: network,
                logger: logger, clock: storage.clock,
                diskProbe: DiskProbe(directory: "\(directory.path)/.kv", logger: logger),
                statusBoard: statusBoard, applicationMailbox: core.run, watchInbox: watchInbox,
                requestHeartbeat: { heartbeatTimer.wakeEarly() })
        }
    }

    /// Passes a map that the core has adopted to the parts that run outside the core.
    func publish(_ map: ClusterMap, as node: NodeID) {
        knownLevel.store(max(map.level, ClusterLevel.oldestRunning), ordering: .relaxed)
        network.update(level: level)
        systemAccess.updatePeers(from: map, excluding: node)
    }

    /// Serves until the surrounding task is cancelled, then stops cleanly: other replicas take over the node's
    /// leaderships, its operations finish, and only then do its links close. To transfer the leaderships while clients
    /// are still served, call `leave` before cancelling.
    /// - Throws: if the peer port cannot be bound, or the clean stop fails (acknowledged writes are then in the
    ///   journal); `NodeReplaced` if the node must set its data aside and restart as a new node.
    public func run() async throws {
        // The boot counter reveals a rolled-back data directory, so it must be durable before the controller or any
        // peer sees this boot.
        guard await core.waitUntilDurable() else {
            let error = await core.stop()
            if Task.isCancelled {
                if let error { throw error }
                return
            }
            throw StorageError(.poisoned, "failed to write the journal; see the log for the cause")
        }
        await reportBoot()
        try await stopIfReplaced()
        do {
            _ = try await network.start()
        } catch {
            _ = await core.stop()
            throw error
        }
        await runHeartbeatLoop()
        await core.transferLeadership()
        await drainPeers()
        await network.shutdown()
        try await stopIfReplaced()
        if let error = await core.stop() { throw error }
        logger.notice("node stopped: all writes are flushed to the backend")
    }

    /// Stops a node whose `run` was not called. Does nothing after `run` has returned.
    package func discard() async {
        guard let error = await core.stop() else { return }
        logger.warning("failed to stop the node's storage", metadata: ["error": "\(error)"])
    }
}
