import KVDocuments
import KVPlacement
public import KVProtocols
public import Logging

/// Keeps the cluster map: receives heartbeats, detects failures, plans moves, and records events.
///
/// It is never in the path of a client's read or write to a node. Every new map is durable before it is published. Runs
/// on a queue of its own, because its backend blocks.
public actor Controller {
    let settings: ControllerSettings
    let clock: ControllerClock
    let logger: Logger
    let startedAt: Int

    var state: ControllerState
    /// The newest published map; `nil` before the first one.
    public internal(set) var clusterMap: ClusterMap?
    var store: ControllerStore
    var eventLog: EventLog
    var detector: FailureDetector
    var alarm: LossAlarm
    private var isStopping = false
    /// When the alarm was raised.
    var alarmedAt = 0
    var planner: MovePlanner

    /// The newest heartbeat of each member, since this process started.
    var reports: [NodeID: Heartbeat] = [:]
    /// What the clients of each member did since this process started.
    var history: [NodeID: TrafficHistory] = [:]
    var clocks = ClockOffsets()
    var hasToldOfClocks = false
    /// When limited members last reported their limits, since they were announced as degraded.
    var degraded: [NodeID: Int] = [:]
    var quarantineTallies: [NodeID: QuarantineTally] = [:]
    /// The last report of each member whose event loop is blocked.
    var blockages: [NodeID: (condition: NodeCondition, at: Int)] = [:]
    /// Identities that were offered and not yet taken, by name.
    var offers: [String: Offer] = [:]
    /// Processes that claim a name whose owner has sent a heartbeat recently.
    var contenders: [String: Contender] = [:]
    /// The reason for the last refusal of each name.
    var refusals: [String: String] = [:]
    var verdictMemory: VerdictMemory
    /// Nodes that are about to be stopped: others lead what they hold.
    var yielding: [NodeID: Yield] = [:]
    /// The nodes' state as far as it does not match this folder.
    var recovery = RecoveryState()
    /// Why the state can't be stored, while that lasts.
    var storageFailure: String?
    /// The problem of the disk under its folder, although everything is stored.
    var diskProblem: String?
    var tokenProblem: String?

    var firstContact: Int?
    var speed = MoveSpeed()
    var idlePlan: MovePlanner.Input?
    /// Whether there are changes that a crash may lose: they are stored within seconds.
    var isDirty = false
    var lastSaved: Int
    var lastEventsSaved: Int

    private let executor = QueueExecutor(label: "kv.controller")

    nonisolated public var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

    struct Offer: Hashable {
        var id: NodeID
        var incarnation: UInt64
        var boot: UInt64
    }

    struct Contender: Hashable {
        var incarnation: UInt64
        var boot: UInt64
        var address: String
        var since: Int
    }

    struct Yield: Hashable {
        /// The node's boot counter when it was asked to hand over. The request holds until a new process reports a
        /// higher one.
        var boot: UInt64
        var until: Int
        /// Whether its clients are to turn to others: see `farewell`.
        var sendsClientsAway = false
    }

    /// Loads the state that an earlier process stored in `backend`, or creates a cluster with a random number. The
    /// caller closes the backend, after `flush`.
    ///
    /// Blocks on the backend.
    /// - Throws: `StorageError` when the state can't be read, is damaged, of a newer format, or can't be stored.
    public init(
        settings: ControllerSettings, backend: any StorageBackend, logger: Logger, clock: ControllerClock = .system
    ) throws(StorageError) {
        var store = ControllerStore(backend: backend)
        let loaded = try store.load()
        let now = clock.monotonic()
        var state =
            loaded.state
            ?? ControllerState(cluster: UInt64.random(in: 1...UInt64(Int64.max)), name: settings.cluster)
        if loaded.state == nil { try store.save(state, map: nil) }
        for index in state.work.indices { state.work[index].resume(now: now, wall: clock.wall()) }
        self.state = state
        alarm = LossAlarm(acknowledged: state.acknowledged)
        self.settings = settings
        self.clock = clock
        self.logger = logger
        self.store = store
        startedAt = now
        lastSaved = now
        lastEventsSaved = now
        clusterMap = loaded.map
        verdictMemory = VerdictMemory(settings, map: loaded.map, now: now)
        let repairs = state.work.filter { $0.kind == .repair }
        let repairing = loaded.map?.partitions.enumerated().filter { partition in
            repairs.contains { $0.includes(partition.element) }
        }
        planner = MovePlanner(
            limit: settings.movesInFlight, limitPerNode: settings.movesPerNode,
            repairing: Set(repairing?.map(\.offset) ?? []))
        var detector = FailureDetector(
            limits: FailureDetector.Limits(
                failAfter: settings.failAfterMilliseconds, replaceAfter: settings.replaceAfterMilliseconds))
        for record in state.members { detector.watch(record.id, now: now) }
        self.detector = detector
        var log = EventLog(stored: loaded.events)
        let event = log.append(
            .controllerStarted, .info,
            loaded.map.map { "The controller has started with map \($0.epoch) of cluster \(state.name)" }
                ?? "The controller has started; there is no map yet",
            node: nil, wall: clock.wall())
        eventLog = log
        Controller.write(event, to: logger)
        // Values that were fixed when the cluster was created stay, whatever the configuration file says later.
        if let map = loaded.map, map.partitions.count != settings.partitions {
            logger.warning(
                "The number of partitions is fixed when a cluster is created; the stored one counts",
                metadata: ["kv.partitions": "\(map.partitions.count)"])
        }
    }

    /// The number drawn when the cluster was created.
    public var cluster: UInt64 { state.cluster }

    /// Calls `tick` every 100 ms until the task is cancelled, then stores the remaining changes.
    public func run() async {
        while !Task.isCancelled {
            if !isStopping { tick(nowMilliseconds: clock.monotonic()) }
            do {
                try await Task.sleep(for: .milliseconds(100))
            } catch {
                break
            }
        }
        flush()
    }

    /// To be called when the process was told to stop: nodes that can't reach it any more must not count as lost.
    public func stopJudging() { isStopping = true }

    /// Lets time pass: judges the nodes, creates the first map, plans and publishes, and stores pending changes. Blocks
    /// on the backend when there is something to store.
    public func tick(nowMilliseconds now: Int) {
        for change in detector.step(now: now) { note(change) }
        makeFirstMap(now: now)
        watchForLosses(now: now)
        adoptPolicy()
        planMoves(now: now)
        followUp(now: now)
        rememberForVerdict(now: now)
        tellOfClocks()
        if now - lastEventsSaved >= 1000 { storeEvents(now: now) }
        if isDirty, now - lastSaved >= 3000 { storeState(now: now) }
    }

    /// Stores all pending changes. A failure is logged: it loses only the newest events, and the newest boot counters
    /// and positions, which the next heartbeats bring again.
    public func flush() {
        let now = clock.monotonic()
        storeEvents(now: now)
        if isDirty { storeState(now: now) }
    }

    // MARK: Events

    func log(
        _ kind: ClusterEvent.Kind, _ severity: ClusterEvent.Severity, _ message: String, node: String? = nil,
        code: NodeCondition.Code? = nil, _ figures: ClusterEvent.Figures = ClusterEvent.Figures()
    ) {
        let event = eventLog.append(
            kind, severity, message, node: node, code: code?.rawValue, figures: figures, wall: clock.wall())
        Controller.write(event, to: logger)
    }

    private static func write(_ event: ClusterEvent, to logger: Logger) {
        let level: Logger.Level =
            event.severity == .info ? .notice : event.severity == .warning ? .warning : .error
        var metadata: Logger.Metadata = ["kv.event": "\(event.id)"]
        if let node = event.node { metadata["kv.node"] = "\(node)" }
        logger.log(level: level, "\(event.kind.words): \(event.message)", metadata: metadata)
    }

    /// The name of a member or of a former one.
    func name(of node: NodeID) -> String {
        state.nodes.first { $0.id == node }?.name ?? state.former.first { $0.id == node }?.name ?? "node \(node)"
    }

    static func seconds(_ milliseconds: Int) -> String {
        let tenths = (milliseconds + 50) / 100
        return "\(tenths / 10).\(tenths % 10) s"
    }
}
