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
    private static let sweepMilliseconds: Int64 = 500
    /// How many milliseconds a shutdown waits for the pipelines in progress.
    private static let stopMilliseconds: UInt64 = 5_000
    /// How long a new connection may take to authenticate before it can lose its slot to another connection.
    private static let handshakeMilliseconds: UInt64 = 1_000

    var flushAudit: FlushAudit?
    var master: AdvertisedMaster
    var statistics: ListenerStatistics = ListenerStatistics()
    var slowLog: SlowLog = SlowLog()
    /// The size of the queued writes whose connections have closed.
    var abandonedBytes: Int = 0
    let settings: ListenerSettings
    let layout: KeyLayout
    let access: AccessControl?
    let metrics: ListenerMetrics
    let startedAt: UInt64
    let sender = UInt64.random(in: .min ... .max)
    private(set) lazy var client = DatabaseClient(host: self, settings: settings.forClient(sender: sender))
    private(set) var connections: [Int: Connection] = [:]
    private(set) var isStopping = false
    /// Whether this node cannot reach a quorum of the database's replicas because links to its peers are down. Clients
    /// should then use another listener.
    private(set) var isCutOff = false

    private let node: any ApplicationGateway
    private let loop: any EventLoop
    private let logger: Logger
    /// Returns the monotonic time in nanoseconds.
    private let clock: () -> UInt64
    private var isCheckingLinks = false
    private var lastID = 0
    /// All connections with an ID up to and including this value have authenticated or closed.
    private var checkedID = 0
    private var bufferBytes = 0
    private var isAdvanceQueued = false
    private var nextAdvance = UInt64.max
    private var hasStopped = false
    private var traffic = Traffic()
    private var reported = (blocked: 0, batches: UInt64(0), resends: UInt64(0))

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
        master = AdvertisedMaster(own: settings.address)
    }

    func start() {
        client.onPoll = { [unowned self] in
            guard let change = master.update(client.listeners, now: now) else { return }
            SentinelCommand.announce(change, self)
        }
        client.advance()
        sweep()
    }

    /// Starts a graceful shutdown. No further pipeline starts, and each connection closes once its commands have
    /// received their replies.
    func stop() -> EventLoopFuture<Void> {
        isStopping = true
        for connection in connections.values { connection.beginShutdown() }
        let done = loop.makePromise(of: Void.self)
        awaitConnections(until: now + Self.stopMilliseconds, done)
        return done.futureResult
    }

    private func awaitConnections(until deadline: UInt64, _ done: EventLoopPromise<Void>) {
        client.stop()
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
            metrics.dropped.count()
            guard closeOldestUnauthenticated() else {
                statistics.rejectedConnections += 1
                return nil
            }
        }
        statistics.connections += 1
        metrics.connections.count()
        lastID += 1
        connections[lastID] = connection
        return lastID
    }

    private var isAtConnectionLimit: Bool {
        metrics.connections.load(ordering: .relaxed) >= settings.maximumConnections
    }

    /// Closes the oldest connection that has not authenticated in time, so that such connections cannot lock out
    /// legitimate clients. Returns whether a connection was closed.
    private func closeOldestUnauthenticated() -> Bool {
        let time = now
        while access != nil, checkedID < lastID {
            let connection = connections[checkedID + 1]
            let waitingSince = connection?.session.flatMap { $0.hasAuthenticated ? nil : $0.createdAt }
            if let waitingSince, time < waitingSince + Self.handshakeMilliseconds { return false }
            checkedID += 1
            guard waitingSince != nil else { continue }
            connection?.close()
            return true
        }
        return false
    }

    func remove(_ id: Int) {
        if connections.removeValue(forKey: id) != nil { metrics.connections.count(-1) }
    }

    func noteBuffers(grewBy bytes: Int) {
        bufferBytes += bytes
        metrics.bufferBytes.count(bytes)
        guard bytes > 0, bufferBytes > settings.bufferBytes else { return }
        // If read-only and unauthenticated clients use more than a quarter of the limit, close one of their
        // connections. Otherwise, their many small buffers could cause a writer's connection to be closed.
        let readers = connections.values.filter {
            $0.session?.readOnlyToken != nil || $0.session?.hasAuthenticated == false
        }
        let readersGoFirst = readers.reduce(0) { $0 + $1.bufferBytes } > settings.bufferBytes / 4
        let largest = (readersGoFirst ? readers : Array(connections.values)).max { $0.bufferBytes < $1.bufferBytes }
        if let largest { drop(largest, "the listener's buffers are full") }
    }

    func drop(_ connection: Connection, _ reason: String) {
        metrics.dropped.count()
        logger.warning("closed a Redis connection: \(reason)", metadata: ["client": "\(connection.address)"])
        connection.close()
    }

    /// Records completed requests in the statistics for the web console, INFO and SLOWLOG.
    /// - Parameter startedAt: in microseconds.
    func note(_ completion: Completion, requests: [Request], from session: Session, startedAt: UInt64) {
        // The time that a command spends blocked is not latency.
        let duration: UInt64 = requests[0].isBlocking ? 0 : microseconds - startedAt
        var responded: ArraySlice<Request> = requests[...]
        defer {
            if slowLog.isSlow(microseconds: duration) {
                slowLog.add(responded, microseconds: duration, wall: wall, from: session)
            }
        }
        switch completion {
        case .responses(let responses):
            responded = requests.prefix(responses.count)
            statistics.note(responded, microseconds: duration)
            let step = Traffic.step(of: duration / 1_000)
            let writes = responded.count(where: \.mayWrite)
            traffic.writes[step] += UInt64(writes)
            traffic.reads[step] += UInt64(responses.count - writes)
        case .failed(.uncertain):
            traffic.unknown += UInt64(requests.count)
            metrics.uncertain.count(requests.count)
        case .failed:
            traffic.refused += UInt64(requests.count)
            metrics.notApplied.count(requests.count)
        }
        if case .failed(let failure) = completion, failure == .uncertain || failure == .unavailable {
            node.noteFailure(
                at: layout.root, isWrite: requests.contains(where: \.mayWrite), afterMilliseconds: duration / 1_000)
        }
    }

    private func sweep() {
        guard !hasStopped else { return }
        let time = now
        for connection in connections.values { connection.check(now: time) }
        // The limit is shared with the node's other listeners, which cannot close this listener's connections.
        if isAtConnectionLimit { while closeOldestUnauthenticated() { metrics.dropped.count() } }
        checkLinks()
        statistics.sample(now: time)
        if traffic != Traffic() { node.count(exchange(&traffic, with: Traffic())) }
        let current = (blocked: client.blockedCount, batches: client.batches, resends: client.resends)
        metrics.blocked.count(current.blocked - reported.blocked)
        metrics.batches.count(Int(current.batches - reported.batches))
        metrics.resends.count(Int(current.resends - reported.resends))
        reported = current
        loop.assumeIsolated().scheduleTask(in: .milliseconds(Self.sweepMilliseconds)) { [self] in sweep() }
    }

    /// Updates `isCutOff`. While polls of the leader fail, it checks the node's links to its peers. Failed polls alone
    /// prove nothing: they also occur in an election, and behind a large message on a slow link.
    private func checkLinks() {
        guard client.listeners.isEmpty else { return note(isCutOff: false) }
        guard !exchange(&isCheckingLinks, with: true) else { return }
        let bound = NIOLoopBound(self, eventLoop: loop)
        node.checkLinks(to: layout.root) { [loop] isCutOff in
            loop.execute {
                bound.value.isCheckingLinks = false
                bound.value.note(isCutOff: isCutOff && bound.value.client.listeners.isEmpty)
            }
        }
    }

    private func note(isCutOff: Bool) {
        if exchange(&self.isCutOff, with: isCutOff) != isCutOff {
            logger.notice(
                isCutOff
                    ? "Redis listener cannot reach a quorum: closing subscribers and blocked clients"
                    : "Redis listener recovered",
                metadata: ["database": "\(settings.database)"])
        }
        guard isCutOff else { return }
        // Blocked clients and subscribers would keep waiting without an error. Closing their connections makes them
        // look for another listener.
        for connection in connections.values where connection.isBlocked || connection.session?.topics.count ?? 0 > 0 {
            connection.close()
        }
    }

    /// Calls `completion` with the number of followers that have a write when it is acknowledged.
    func acknowledgingFollowers(_ completion: @escaping (Int) -> Void) {
        loop.makeFutureWithTask { [node, root = layout.root] in await node.replication(at: root)?.writeQuorum }
            .assumeIsolated().whenSuccess { completion(($0 ?? 1) - 1) }
    }

    // MARK: ClientHost

    var now: UInt64 { clock() / 1_000_000 }
    var microseconds: UInt64 { clock() / 1_000 }
    var level: Int { node.level }
    var wall: UInt64 { Clocks.wallMilliseconds() }

    func call(_ message: Bytes, timeout: UInt64, completion: @escaping (ApplicationReply) -> Void) {
        // Retain `self`, because `DatabaseClient` does not keep its host alive.
        let bound = NIOLoopBound((self, completion), eventLoop: loop)
        node.call(at: layout.root, message, timeoutMilliseconds: timeout) { [loop] in
            loop.execute { bound.value.0.client.noteLostLeader() }
        } completion: { [loop] reply in
            loop.execute { bound.value.1(reply) }
        }
    }

    func schedule(after milliseconds: UInt64) {
        guard !hasStopped else { return }
        guard milliseconds > 0 else {
            // This runs after the loop has read all ready sockets, whose commands then share a batch.
            guard !exchange(&isAdvanceQueued, with: true) else { return }
            return loop.assumeIsolated().execute { [self] in
                isAdvanceQueued = false
                client.advance()
            }
        }
        let delay = min(milliseconds, 1_000)
        guard case let due = now + delay, due < nextAdvance else { return }
        nextAdvance = due
        loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(delay))) { [self] in
            if nextAdvance == due { nextAdvance = .max }
            client.advance()
        }
    }
}
