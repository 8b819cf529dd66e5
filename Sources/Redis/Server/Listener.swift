import KVNode
import KVOperations
import KVProtocols
import KVRedisCommands
import KVRedisExecutor
import KVSecurity
import KVSystem
import Logging
import NIOCore
import Synchronization

/// The state that the Redis connections of one port share. Use it only on its event loop.
final class Listener: ClientHost {
    private static let sweepIntervalMilliseconds: Int64 = 500
    /// How many milliseconds a shutdown waits for the pipelines in progress.
    private static let shutdownTimeoutMilliseconds: UInt64 = 5_000
    /// How long a new connection may take to authenticate before it can be closed to admit another connection.
    private static let authenticationGraceMilliseconds: UInt64 = 1_000

    var flushCommandAudit: FlushCommandAudit?
    var advertisedMaster: AdvertisedMaster
    var statistics: ListenerStatistics = ListenerStatistics()
    var slowLog: SlowLog = SlowLog()
    /// The size of the queued writes whose connections have closed.
    var abandonedBytes: Int = 0
    let settings: ListenerSettings
    let layout: KeyLayout
    let access: AccessControl?
    let metrics: ListenerMetrics
    let startedAt: UInt64
    /// The random ID that identifies this listener in its messages to the executor.
    let senderID = UInt64.random(in: .min ... .max)
    private(set) lazy var databaseClient = DatabaseClient(
        host: self, settings: settings.databaseClientSettings(sender: senderID))
    private(set) var connections: [Int: Connection] = [:]
    private(set) var isStopping = false
    /// Whether this node cannot reach a quorum of the database's replicas because links to its peers are down. Clients
    /// should then use another listener.
    private(set) var isCutOffFromQuorum = false

    private let node: any ApplicationGateway
    private let loop: any EventLoop
    private let logger: Logger
    /// Returns the monotonic time in nanoseconds.
    private let clock: () -> UInt64
    private var isCheckingLinks = false
    private var lastConnectionID = 0
    /// All connections with an ID up to and including this value have authenticated or closed.
    private var lastCheckedConnectionID = 0
    private var bufferBytes = 0
    private var isAdvanceQueued = false
    private var nextAdvanceAt = UInt64.max
    private var hasStopped = false
    private var unreportedTraffic = Traffic()
    private var lastReportedCounts = (blocked: 0, batches: UInt64(0), resends: UInt64(0))

    init(
        _ settings: ListenerSettings, node: any ApplicationGateway, access: AccessControl?, metrics: ListenerMetrics,
        loop: any EventLoop, logger: Logger, clock: @escaping () -> UInt64 = Clocks.monotonicNanoseconds
    ) throws {
        guard let layout = KeyLayout(database: settings.database) else {
            throw StorageError(.invalid, "a Redis database name must have 1 to 32 of the characters a-z0-9_-")
        }
        self.settings = settings
        self.layout = layout
        self.node = node
        self.access = access
        self.metrics = metrics
        self.loop = loop
        self.logger = logger
        self.clock = clock
        startedAt = clock() / 1_000_000
        advertisedMaster = AdvertisedMaster(ownAddress: settings.address)
    }

    func start() {
        databaseClient.onPoll = { [unowned self] in
            guard let change = advertisedMaster.update(databaseClient.listeners, now: now) else { return }
            SentinelCommand.announce(change, self)
        }
        databaseClient.advance()
        sweep()
    }

    /// Starts a graceful shutdown. Each connection finishes the commands that its client is currently pipelining, sends
    /// their replies, and closes.
    func stop() -> EventLoopFuture<Void> {
        isStopping = true
        for connection in connections.values { connection.beginShutdown() }
        let done = loop.makePromise(of: Void.self)
        awaitConnections(until: now + Self.shutdownTimeoutMilliseconds, done)
        return done.futureResult
    }

    private func awaitConnections(until deadline: UInt64, _ done: EventLoopPromise<Void>) {
        databaseClient.stop()
        if now >= deadline { for connection in connections.values { connection.close() } }
        guard connections.isEmpty else {
            loop.assumeIsolated().scheduleTask(in: .milliseconds(10)) { [self] in
                awaitConnections(until: deadline, done)
            }
            return
        }
        hasStopped = true
        done.succeed()
    }

    // MARK: Connections

    /// Registers a connection, and returns its ID. Returns `nil` at the connection limit.
    func admit(_ connection: Connection) -> Int? {
        if isAtConnectionLimit {
            metrics.droppedConnections.increment()
            guard closeOldestUnauthenticated() else {
                statistics.rejectedConnections += 1
                return nil
            }
        }
        statistics.connections += 1
        metrics.connections.increment()
        lastConnectionID += 1
        connections[lastConnectionID] = connection
        return lastConnectionID
    }

    private var isAtConnectionLimit: Bool {
        metrics.connections.load(ordering: .relaxed) >= settings.maximumConnections
    }

    /// Closes the oldest connection that has not authenticated in time, so that such connections cannot lock out
    /// legitimate clients. Returns whether a connection was closed.
    private func closeOldestUnauthenticated() -> Bool {
        let time = now
        while access != nil, lastCheckedConnectionID < lastConnectionID {
            let connection = connections[lastCheckedConnectionID + 1]
            let waitingSince = connection?.session.flatMap { $0.hasAuthenticated ? nil : $0.createdAt }
            if let waitingSince, time < waitingSince + Self.authenticationGraceMilliseconds { return false }
            lastCheckedConnectionID += 1
            guard waitingSince != nil else { continue }
            connection?.close()
            return true
        }
        return false
    }

    func remove(_ id: Int) {
        if connections.removeValue(forKey: id) != nil { metrics.connections.increment(-1) }
    }

    /// Accounts for a change in a connection's buffer size. If growth takes the total above the limit, closes the
    /// connection with the largest buffers.
    func recordBuffers(grewBy bytes: Int) {
        bufferBytes += bytes
        metrics.bufferBytes.increment(bytes)
        guard bytes > 0, bufferBytes > settings.maximumBufferBytes else { return }
        // If read-only and unauthenticated clients use more than a quarter of the limit, close one of their
        // connections. Otherwise, their many small buffers could cause a writer's connection to be closed.
        let nonWriters = connections.values.filter {
            $0.session?.readOnlyTokenName != nil || $0.session?.hasAuthenticated == false
        }
        let closesNonWriter = nonWriters.reduce(0) { $0 + $1.bufferBytes } > settings.maximumBufferBytes / 4
        let largest = (closesNonWriter ? nonWriters : Array(connections.values)).max { $0.bufferBytes < $1.bufferBytes }
        if let largest { drop(largest, "the listener's buffers are full") }
    }

    /// Closes a connection, logs the reason, and counts the connection as dropped in the metrics.
    func drop(_ connection: Connection, _ reason: String) {
        metrics.droppedConnections.increment()
        logger.warning("closed a Redis connection: \(reason)", metadata: ["client": "\(connection.address)"])
        connection.close()
    }

    /// Records completed requests in the statistics for the web console, INFO and SLOWLOG.
    /// - Parameter startedAt: in microseconds.
    func recordCompletion(_ completion: Completion, requests: [Request], from session: Session, startedAt: UInt64) {
        // The time that a command spends blocked is not latency.
        let duration: UInt64 = requests[0].isBlocking ? 0 : nowMicroseconds - startedAt
        var responded: ArraySlice<Request> = requests[...]
        defer {
            if slowLog.isSlow(microseconds: duration) {
                slowLog.add(responded, microseconds: duration, wallMilliseconds: wallMilliseconds, from: session)
            }
        }
        switch completion {
        case .responses(let responses):
            responded = requests.prefix(responses.count)
            statistics.recordCalls(responded, microseconds: duration)
            let latencyBucket = Traffic.step(of: duration / 1_000)
            let writes = responded.count(where: \.mayWrite)
            unreportedTraffic.writes[latencyBucket] += UInt64(writes)
            unreportedTraffic.reads[latencyBucket] += UInt64(responses.count - writes)
        case .failed(.uncertain):
            unreportedTraffic.unknown += UInt64(requests.count)
            metrics.uncertainCommands.increment(requests.count)
        case .failed:
            unreportedTraffic.refused += UInt64(requests.count)
            metrics.notAppliedCommands.increment(requests.count)
        }
        if case .failed(let failure) = completion, failure == .uncertain || failure == .unavailable {
            node.recordFailure(
                at: layout.rootKey, isWrite: requests.contains(where: \.mayWrite), afterMilliseconds: duration / 1_000)
        }
    }

    /// Runs the periodic checks of all connections, updates the metrics, and schedules its own next run.
    private func sweep() {
        guard !hasStopped else { return }
        let time = now
        for connection in connections.values { connection.performPeriodicChecks(now: time) }
        // The limit is shared with the node's other listeners, which cannot close this listener's connections.
        if isAtConnectionLimit { while closeOldestUnauthenticated() { metrics.droppedConnections.increment() } }
        checkLinks()
        statistics.sample(now: time)
        if unreportedTraffic != Traffic() { node.recordTraffic(exchange(&unreportedTraffic, with: Traffic())) }
        let current = (
            blocked: databaseClient.blockedCount, batches: databaseClient.batchCount,
            resends: databaseClient.resendCount
        )
        metrics.blockedClients.increment(current.blocked - lastReportedCounts.blocked)
        metrics.batches.increment(Int(current.batches - lastReportedCounts.batches))
        metrics.resends.increment(Int(current.resends - lastReportedCounts.resends))
        lastReportedCounts = current
        loop.assumeIsolated().scheduleTask(in: .milliseconds(Self.sweepIntervalMilliseconds)) { [self] in sweep() }
    }

    /// Updates `isCutOffFromQuorum`. While this listener's polls of the leader fail, which leaves
    /// `databaseClient.listeners` empty, it checks the node's links to its peers. Failed polls alone prove nothing:
    /// polls also fail during an election, and when they wait behind a large message on a slow link.
    private func checkLinks() {
        guard databaseClient.listeners.isEmpty else { return updateCutOffState(isCutOff: false) }
        guard !exchange(&isCheckingLinks, with: true) else { return }
        let bound = NIOLoopBound(self, eventLoop: loop)
        node.checkIfCutOff(fromReplicasOf: layout.rootKey) { [loop] isCutOff in
            loop.execute {
                bound.value.isCheckingLinks = false
                bound.value.updateCutOffState(isCutOff: isCutOff && bound.value.databaseClient.listeners.isEmpty)
            }
        }
    }

    private func updateCutOffState(isCutOff: Bool) {
        if exchange(&self.isCutOffFromQuorum, with: isCutOff) != isCutOff {
            logger.notice(
                isCutOff
                    ? "Redis listener cannot reach a quorum: closing subscribers and blocked clients"
                    : "Redis listener recovered",
                metadata: ["database": "\(settings.database)"])
        }
        guard isCutOff else { return }
        // Blocked clients and subscribers would keep waiting without an error. Closing their connections makes them
        // look for another listener.
        for connection in connections.values
        where connection.isBlocked || connection.session?.subscriptions.count ?? 0 > 0 {
            connection.close()
        }
    }

    /// Calls `completion` with the number of followers that must store a write before it is acknowledged: the write
    /// quorum minus the leader.
    func countAcknowledgingFollowers(_ completion: @escaping (Int) -> Void) {
        loop.makeFutureWithTask { [node, root = layout.rootKey] in await node.replication(at: root)?.writeQuorum }
            .assumeIsolated().whenSuccess { completion(($0 ?? 1) - 1) }
    }

    // MARK: ClientHost

    var now: UInt64 { clock() / 1_000_000 }
    var nowMicroseconds: UInt64 { clock() / 1_000 }
    var wallMilliseconds: UInt64 { node.clusterTime }

    func call(_ message: Bytes, timeout: UInt64, completion: @escaping (ApplicationReply) -> Void) {
        // Capture `self` (`bound.value.0`) along with `completion` (`bound.value.1`), because `DatabaseClient` does not
        // keep its host alive.
        let bound = NIOLoopBound((self, completion), eventLoop: loop)
        node.call(at: layout.rootKey, message, timeoutMilliseconds: timeout) { [loop] in
            loop.execute { bound.value.0.databaseClient.recordLostLeader() }
        } completion: { [loop] reply in
            loop.execute { bound.value.1(reply) }
        }
    }

    func schedule(after milliseconds: UInt64) {
        guard !hasStopped else { return }
        guard milliseconds > 0 else {
            // This runs after the event loop has read all ready sockets, so that their commands share a batch.
            guard !exchange(&isAdvanceQueued, with: true) else { return }
            return loop.assumeIsolated().execute { [self] in
                isAdvanceQueued = false
                databaseClient.advance()
            }
        }
        let delay = min(milliseconds, 1_000)
        guard case let advanceAt = now + delay, advanceAt < nextAdvanceAt else { return }
        nextAdvanceAt = advanceAt
        loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(delay))) { [self] in
            if nextAdvanceAt == advanceAt { nextAdvanceAt = .max }
            databaseClient.advance()
        }
    }
}
