import KVMeasure
import NIOCore
import NIOPosix
import Synchronization

/// Drives a set of the load generator's connections on one event loop. Everything except `finishedCount` is confined to
/// that loop.
///
/// In a closed loop, each connection sends its next request when it receives a response. In an open loop, operations
/// are sent on a fixed schedule.
///
/// `@unchecked Sendable`: the worker is passed to the event loop once, after which only the event loop accesses it, and
/// `finishedCount` is atomic.
final class LoadWorker<Dialect: LoadDialect>: @unchecked Sendable {
    /// The number of operations that have ended in any phase, including failed ones. Used for progress reports.
    let finishedCount = Atomic<Int>(0)
    let loop: any EventLoop
    var serverCount: Int { plan.endpoints.count }
    private let plan: LoadPlan
    private let serverRecords: [LoadServerRecords]
    private let makeDialect: @Sendable (Int) -> Dialect
    private var chooser: RecordChooser
    var random: BenchRandom
    private let stopFlag: LoadStopFlag
    private var connections: [LoadConnection<Dialect>] = []
    /// The connections that are waiting for the next scheduled operation, in an open loop.
    private var idleConnections = IdleConnectionQueue<Dialect>()
    private var inFlightCount = 0
    /// For each server, the time at which the worker's last connection to that server closed; `nil` while a connection
    /// is open.
    private var disconnectedSince: [UInt64?]
    private var phase: LoadPhase?
    private var isClosing = false
    private var completion: EventLoopPromise<LoadTally>?
    private var tally: LoadTally
    /// The number of the phase's scheduled operations that have been sent, in an open loop.
    private var sentScheduledCount = 0
    private var sendTimer: Scheduled<Void>?
    /// One cursor per server, which yields the initial records that the loading phase has yet to write. There is a
    /// single cursor if every server serves every record.
    private var loadingCursors: [LoadCursor] = []
    /// The cursors that yield the numbers of new records for insert operations, arranged like the loading cursors.
    private var insertCursors: [LoadCursor]
    /// The numbers of the records that this worker has inserted, oldest first.
    private var insertedRecords: [Int] = []

    /// - Parameters:
    ///   - index: this worker's index among the `plan.threadCount` workers.
    ///   - serverRecords: the records of each server.
    ///   - rankGenerator: a zipfian generator for the plan's records; `nil` if the distribution needs none.
    ///   - stopFlag: a flag that the workers share. A worker sets it if loading fails, and stops sending once it is
    ///     set.
    ///   - makeDialect: returns the dialect for the server with the given index in `plan.endpoints`.
    init(
        _ plan: LoadPlan, index: Int, loop: any EventLoop, serverRecords: [LoadServerRecords],
        rankGenerator: ZipfRankGenerator?,
        stopFlag: LoadStopFlag = LoadStopFlag(), makeDialect: @escaping @Sendable (Int) -> Dialect
    ) {
        self.plan = plan
        self.loop = loop
        self.serverRecords = serverRecords
        self.stopFlag = stopFlag
        disconnectedSince = [UInt64?](repeating: nil, count: plan.endpoints.count)
        self.makeDialect = makeDialect
        let seed = plan.seed &* 1_000_003 &+ UInt64(index)
        chooser = RecordChooser(
            plan.mix.distribution, recordCount: plan.recordCount, rankGenerator: rankGenerator, seed: seed,
            first: plan.recordCount / plan.threadCount * index)
        random = BenchRandom(seed: seed &+ 0x5EED)
        tally = LoadTally(servers: plan.endpoints.count)
        let cursorCount = serverRecords.contains { $0.slots != nil } ? plan.endpoints.count : 1
        let makeCursors = { (first: Int, end: Int) in
            [LoadCursor](
                repeating: LoadCursor(next: first + index, step: plan.threadCount, end: end), count: cursorCount)
        }
        loadingCursors = makeCursors(0, plan.recordCount)
        insertCursors = makeCursors(plan.recordCount + plan.earlierInsertCount, .max / 2)
    }

    // MARK: - Connections

    /// Opens one connection per index. The indexes number the connections of all workers together, and assign them to
    /// the servers round-robin.
    func connect(_ connectionIndexes: [Int]) -> EventLoopFuture<Void> {
        EventLoopFuture.andAllSucceed(connectionIndexes.map { open(server: $0 % plan.endpoints.count) }, on: loop)
    }

    private func open(server: Int) -> EventLoopFuture<Void> {
        let endpoint = plan.endpoints[server]
        let bootstrap = ClientBootstrap(group: loop)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .connectTimeout(.seconds(5))
        return bootstrap.channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                let connection = LoadConnection(serverIndex: server, dialect: self.makeDialect(server), worker: self)
                try channel.pipeline.syncOperations.addHandler(connection)
            }
        }
        .connect(host: endpoint.host, port: endpoint.port).map { _ in }
    }

    func connectionDidOpen(_ connection: LoadConnection<Dialect>) {
        connections.append(connection)
        disconnectedSince[connection.serverIndex] = nil
        if phase != nil { sendNextOperation(connection) }
    }

    func connectionDidClose(_ connection: LoadConnection<Dialect>) {
        connections.removeAll { $0 === connection }
        idleConnections.remove { $0 === connection }
        if !connections.contains(where: { $0.serverIndex == connection.serverIndex }) {
            disconnectedSince[connection.serverIndex] = BenchClock.now()
        }
        reopen(connection.serverIndex)
    }

    /// Reconnects after a delay, because a server that is down would otherwise be dialled continuously.
    private func reopen(_ server: Int) {
        guard !isClosing else { return }
        loop.scheduleTask(in: .milliseconds(200)) {
            guard !self.isClosing else { return }
            self.open(server: server).whenFailure { _ in self.reopen(server) }
        }
    }

    func closeAll() {
        isClosing = true
        for connection in connections { connection.close() }
    }

    // MARK: - Phases

    /// Runs until the phase has ended and no operation is in flight.
    func run(_ phase: LoadPhase) -> EventLoopFuture<LoadTally> {
        let promise = loop.makePromise(of: LoadTally.self)
        completion = promise
        tally = LoadTally(servers: plan.endpoints.count)
        sentScheduledCount = 0
        self.phase = phase
        let timeout = UInt64(plan.timeoutSeconds) * 1_000_000_000
        let ticker = loop.scheduleRepeatedTask(
            initialDelay: .milliseconds(100), delay: .milliseconds(100)
        ) { _ in
            let now = BenchClock.now()
            if now > timeout {
                for connection in self.connections { connection.timeOutIfSent(before: now - timeout) }
                self.abortLoadingIfUnreachable(disconnectedBefore: now - timeout)
            }
            self.finishIfOver(now)
        }
        promise.futureResult.whenComplete { _ in ticker.cancel() }
        for connection in connections { sendNextOperation(connection) }
        return promise.futureResult
    }

    /// Aborts loading if a server has been unreachable since before `time`, because loading would otherwise wait
    /// forever. The other phases have a fixed duration.
    private func abortLoadingIfUnreachable(disconnectedBefore time: UInt64) {
        guard phase?.kind == .loading, !stopFlag.isSet else { return }
        for (server, since) in disconnectedSince.enumerated() where since.map({ $0 < time }) ?? false {
            tally.recordFailure("no connection to \(plan.endpoints[server]) for \(plan.timeoutSeconds) s")
            stopFlag.set()
        }
    }

    func operationDidComplete(
        _ connection: LoadConnection<Dialect>, _ operation: LoadConnection<Dialect>.PendingOperation,
        _ outcome: LoadResponse.Outcome
    ) {
        let now = BenchClock.now()
        let kind = operation.requestContext.operation
        inFlightCount -= 1
        tally.record(kind, outcome, latency: now - min(now, operation.scheduledAt), second: phase?.elapsedSeconds(now))
        if kind == .insert, outcome == .succeeded, phase?.kind == .mix {
            insertedRecords.append(operation.recordNumber)
        }
        if phase?.kind == .loading, outcome != .succeeded { stopFlag.set() }
        finishedCount.add(1, ordering: .relaxed)
        sendNextOperation(connection)
    }

    /// Records a failure that belongs to no operation.
    func recordFailure(_ name: String) { tally.recordFailure(name) }

    /// Sends the next operation on a free connection, if it is time to send one, or finishes the phase if it is over.
    /// Also called for a connection that can no longer be used, because the phase may have been waiting only for that
    /// connection's operation.
    private func sendNextOperation(_ connection: LoadConnection<Dialect>) {
        guard let phase else { return }
        let now = BenchClock.now()
        guard now < phase.endsAt, !stopFlag.isSet else { return finishIfOver(now) }
        guard connection.isFree else { return }
        guard phase.interval != nil else { return send(on: connection, due: max(now, phase.startsAt), phase) }
        idleConnections.add(connection)
        sendScheduledOperations(phase)
    }

    /// Sends the operations whose scheduled time has come. Uses the free connections in turn, so that every server gets
    /// its share.
    private func sendScheduledOperations(_ phase: LoadPhase) {
        var now = BenchClock.now()
        while now < phase.endsAt, !idleConnections.isEmpty {
            let due = phase.scheduledTime(sentScheduledCount)
            guard due <= now else { return setSendTimer(at: due, now, phase) }
            guard let connection = idleConnections.take() else { return }
            // A connection that is being closed can't be used.
            guard connection.isFree else { continue }
            sentScheduledCount += 1
            send(on: connection, due: due, phase)
            now = BenchClock.now()
        }
    }

    /// Sets one timer for all waiting connections. The timer is never set for the end of the phase or later, because
    /// nothing is sent then. It is set only for future times, because a timer that reschedules itself without a delay
    /// would keep the loop from reading responses.
    private func setSendTimer(at due: UInt64, _ now: UInt64, _ phase: LoadPhase) {
        guard sendTimer == nil, due < phase.endsAt, due > now else { return }
        sendTimer = loop.scheduleTask(in: .nanoseconds(Int64(due - now))) {
            self.sendTimer = nil
            if let phase = self.phase { self.sendScheduledOperations(phase) }
        }
    }

    private func send(on connection: LoadConnection<Dialect>, due: UInt64, _ phase: LoadPhase) {
        let heldRecords = serverRecords[connection.serverIndex]
        var operation = LoadOperation.insert
        let number: Int
        if phase.kind == .loading {
            guard let next = loadingCursors[cursorIndex(of: connection)].take(where: heldRecords.contains) else {
                return finishIfOver(BenchClock.now())
            }
            number = next
        } else {
            operation = plan.mix.nextOperation { chooser.randomBelow($0) }
            if operation == .insert {
                guard let next = insertCursors[cursorIndex(of: connection)].take(where: heldRecords.contains) else {
                    return
                }
                number = next
            } else {
                number = chooser.next(inserted: insertedRecords, where: heldRecords.contains)
            }
        }
        tally.recordSend(connection.serverIndex)
        inFlightCount += 1
        connection.send(operation, number, scheduledAt: due, checksContent: phase.checksContent)
    }

    private func cursorIndex(of connection: LoadConnection<Dialect>) -> Int {
        loadingCursors.count == 1 ? 0 : connection.serverIndex
    }

    private func finishIfOver(_ now: UInt64) {
        guard let phase, let completion, inFlightCount == 0 else { return }
        switch phase.kind {
        case .loading: guard stopFlag.isSet || loadingCursors.allSatisfy({ $0.next >= $0.end }) else { return }
        case .mix: guard stopFlag.isSet || now >= phase.endsAt else { return }
        }
        tally.neverSentCount = max(0, phase.scheduledOperationCount - sentScheduledCount)
        idleConnections.remove { _ in true }
        sendTimer?.cancel()
        sendTimer = nil
        self.phase = nil
        self.completion = nil
        completion.succeed(tally)
    }
}
