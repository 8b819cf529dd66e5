import KVOperations
import KVProtocols
import KVRedisCommands

/// Runs the requests of one database during one leadership of its partition. One group commit is in progress at a
/// time, so clients never conflict with each other.
final class Executor {
    private enum State {
        case idle
        /// The worker thread owns `environment` and `writeSets`.
        case offloaded
        case committing
    }

    /// In milliseconds: how long scans wait for a new leader to sync before they fail, and the interval of timers.
    private static let barrierPatience: UInt64 = 1_000
    private static let tickInterval: UInt64 = 20
    /// A database that has had no write for this many milliseconds lets read-only tokens run without a time limit.
    private static let writeMemory: UInt64 = 60_000
    /// How many milliseconds clients wait for a long request on the worker thread. It exceeds every script's limit.
    private static let workerPatience: UInt64 = 90_000

    private let host: any ApplicationHost
    private let layout: KeyLayout
    private let limits: CommandLimits
    private let largeLimits: LargeCommitLimits
    private let environment: Environment
    private let writeSets: WriteSetDriver
    private let notifier: Notifier
    private var random: SplitMix64
    private var state = State.idle
    private var queue = BatchQueue()
    private var running: GroupCommit? {
        didSet { if oldValue?.isRetry == true { host.releaseExpiry(of: layout.prefix) } }
    }
    /// Whether `writeSets` is committing `running`.
    private var isDivided: Bool = false
    /// What a probe is told, and until when.
    private var activity: (kind: Activity, until: UInt64) = (.ordinary, 0)
    private var cancelOffloaded: (() -> Void)?
    /// Messages that arrived while the worker thread was busy.
    private var deferred: [() -> Void] = []
    private var polls: OpenPolls = OpenPolls()
    private var reclaiming = ReclaimSchedule()
    private var renewals = ScriptRenewals()
    private var restores = RestoreWatch()
    /// Since when the replica may lack committed keys; `nil` once a barrier has shown that it has all.
    private var incompleteSince: UInt64?
    private var isBarrierPending = false
    private var needsWorker = false
    /// The lines that an interrupted group commit has changed. Waking their clients could repeat the interruption
    /// forever, so the next group commit checks their keys.
    private var uncheckedTargets: [WaitList.Target] = []
    private var pausedUntil: UInt64 = 0
    private var writesExpectedUntil: UInt64
    private var nextTick: UInt64 = 0
    private var isStopped = false

    init(host: any ApplicationHost, layout: KeyLayout, settings: RedisApplication.Settings, seed: UInt64) {
        (self.host, self.layout, limits, random) = (host, layout, settings.limits, SplitMix64(seed: seed))
        environment = Environment(seed: random.next(), makeEngine: settings.makeEngine)
        (largeLimits, writeSets) = (settings.largeCommits, WriteSetDriver(layout: layout))
        notifier = Notifier(layout: layout, listeners: environment.listeners, now: host.now)
        incompleteSince = host.now
        writesExpectedUntil = host.now + Self.writeMemory
    }

    func receive(_ message: ListenerMessage, isLocal: Bool, reply: @escaping (ApplicationReply) -> Void) {
        if isStopped { return reply(.refused(.notLeader(leader: nil))) }
        if !message.cancelledWaiters.isEmpty {
            let waiters = message.cancelledWaiters.map { WaitList.ID(sender: message.sender, number: $0) }
            if state == .offloaded { deferred.append { [self] in cancel(waiters) } } else { cancel(waiters) }
        }
        switch message.body {
        case .poll(let poll):
            let reply: (ApplicationReply) -> Void = polls.watch(reply, of: message.sender, now: host.now)
            let deliver: () -> Void = { [self] in
                guard !isStopped else { return reply(.refused(.notLeader(leader: nil))) }
                environment.listeners.receive(poll, from: message.sender, isLocal: isLocal, now: host.now, reply: reply)
            }
            if state == .offloaded { deferred.append(deliver) } else { deliver() }
        case .batch(let batch):
            add(PendingBatch(sender: message.sender, batch: batch, reply: PendingBatch.Reply(reply)))
        case .probe:
            reply(.response([(host.now < activity.until ? activity.kind : .ordinary).rawValue]))
        case .part:
            // The application joins parts before they get here.
            reply(.refused(.failed))
        }
    }

    private func add(_ pending: PendingBatch) {
        if pending.isRead, let running, let earlier = running.batches.first(where: pending.sharesLane) {
            if earlier.absorbs(pending) { return }
            // The listener has moved on because its clients have left. Other batches must not lose their work.
            if running.batches.count == 1, earlier.batch.number < pending.batch.number { cancelOffloaded.take()?() }
        }
        if !pending.isRead { writesExpectedUntil = host.now + Self.writeMemory }
        queue.add(pending)
    }

    func advance() {
        notifier.collectExpirations(from: host)
        polls.rejectOverdue(now: host.now)
        guard state != .offloaded, !isStopped else { return }
        if host.now >= nextTick { tick() }
        if running == nil { notifier.publishExpirations(now: host.now) }
        notifier.deliver()
        environment.listeners.answerPolls(now: host.now)
        while state == .idle, !isStopped, host.now >= pausedUntil {
            if writeSets.isDue(now: host.now) {
                advanceWriteSet()
            } else if writeSets.isExclusive {
                break
            } else if restores.isDue(now: host.now), writeSets.pending == nil {
                // Deletes of pending writes change the root, and the driver notices a restore during that time.
                checkForRestore()
            } else if incompleteSince == nil, reclaiming.isDue(now: host.now) {
                reclaim()
            } else if renewals.isDue(now: host.now) {
                renewScripts()
            } else if case let batches = queue.take(now: host.now), !batches.isEmpty {
                begin(batches)
            } else {
                break
            }
        }
    }

    func stop() {
        isStopped = true
        let refusal: ApplicationReply = .refused(.notLeader(leader: nil))
        for pending in running?.batches ?? [] { pending.reply(state == .committing || isDivided ? .unknown : refusal) }
        for pending in queue.removeAll() { pending.reply(refusal) }
        running = nil
        cancelOffloaded.take()?()
        if state != .offloaded { environment.listeners.stop() }
        resumeDeferred()
    }

    private func tick() {
        nextTick = host.now + Self.tickInterval
        let senders = environment.listeners.expire(now: host.now)
        cancel(environment.waitList.abandoned(by: senders, now: host.now))
        wake(environment.waitList.expired(wall: host.wall).map { ($0, .max) })
        guard incompleteSince != nil, !isBarrierPending else { return }
        isBarrierPending = true
        let since = incompleteSince
        host.submit(.barrier) { [self] outcome in
            isBarrierPending = false
            if outcome == .passed, incompleteSince == since { incompleteSince = nil }
        }
    }

    private func cancel(_ waiters: [WaitList.ID]) {
        guard !waiters.isEmpty, !isStopped else { return }
        environment.listeners.wake(environment.waitList.cancel(waiters, now: host.now))
    }

    private func resumeDeferred() { for deliver in exchange(&deferred, with: []) { deliver() } }

    // MARK: Group commits

    private func makeKeyspace() -> (Keyspace, WatchedSource, PendingView?) {
        let scans: LeaderSource.Scans =
            incompleteSince.map { host.now < $0 + Self.barrierPatience ? .deferred : .rejected } ?? .allowed
        let source = WatchedSource(LeaderSource(host.reader, scans: scans))
        let wall: UInt64 = host.wall
        let pending: PendingView? = writeSets.pending.map { PendingView($0, over: source, in: layout, wall: wall) }
        let records = RecordSet(source: pending ?? source, now: wall, limits: limits)
        records.isVouchedFor = pending?.isPending
        let keyspace = Keyspace(records: records, layout: layout, seed: random.next())
        keyspace.allowsBlindWrites = incompleteSince == nil
        (keyspace.level, keyspace.pendingWriteSet) = (host.level, writeSets.pending?.id)
        keyspace.storesTasksOnFullDisk = host.acceptsReclaimNotes
        return (keyspace, source, pending)
    }

    /// Runs `work` on the worker thread, and then `completion` here unless the executor has stopped.
    private func offload(
        _ source: WatchedSource, _ work: @escaping () throws -> Transaction?,
        completion: @escaping (Result<Transaction?, any Error>) -> Void
    ) {
        state = .offloaded
        var result = Result<Transaction?, any Error>.success(nil)
        let job: (any PartitionReader) -> Void = { reader in
            source.continueOnWorker(with: reader)
            result = Result(catching: work)
        }
        let finish: () -> Void = { [self] in
            (state, cancelOffloaded) = (.idle, nil)
            guard !isStopped else { return environment.listeners.stop() }
            resumeDeferred()
            completion(result)
        }
        let cancel = host.offload(job, then: finish)
        if state == .offloaded { cancelOffloaded = cancel }
    }

    /// Prepares a transaction on the worker thread, and submits it. The outcome is `nil` if there was none.
    private func commit(
        _ source: WatchedSource, _ work: @escaping () throws -> Transaction?,
        completion: @escaping (Result<Outcome?, any Error>) -> Void
    ) {
        offload(source, work) { [self] result in
            guard case .success(let transaction?) = result else { return completion(result.map { _ in nil }) }
            state = .committing
            host.submit(.transaction(transaction)) { [self] outcome in
                guard !isStopped else { return }
                state = .idle
                completion(.success(outcome))
            }
        }
    }

    private func begin(_ batches: [PendingBatch]) {
        let (keyspace, source, pending) = makeKeyspace()
        let group = GroupCommit(batches, keyspace: keyspace, source: source, environment: environment, now: host.now)
        group.limitsReadOnlyTokens = host.now < writesExpectedUntil
        group.changedTargets = exchange(&uncheckedTargets, with: [])
        running = group
        if group.isRetry { host.holdExpiry(of: layout.prefix) }
        let isSlow = host.areReadsSlow
        let mayDivide: Bool =
            host.level >= ClusterLevel.largeCommits && !keyspace.reclaimsImmediately && pending == nil
        if mayDivide { keyspace.records.limits = largeLimits.raising(limits) }
        let work: () throws -> Transaction? = { [writeSets, limits, largeLimits] in
            // A record that cannot be prefetched fails the command that needs it.
            if isSlow { try? group.prefetch() }
            if let marker = try keyspace.loadRoot(), marker != writeSets.damagedRoot {
                throw LeaderSource.Interruption.needsWriteSet
            }
            try group.run()
            guard mayDivide, largeLimits.divides(keyspace.records, beyond: limits) else {
                return try Transaction(keyspace, over: pending)
            }
            group.largeCommit = try LargeCommit(keyspace, limits: largeLimits)
            return nil
        }
        let isLong: Bool =
            exchange(&needsWorker, with: false) || batches.contains { $0.batch.requests.contains(where: \.isLong) }
        guard isLong || isSlow else { return submit(group, Result(catching: work)) }
        activity = (.working, host.now + Self.workerPatience)
        if !isSlow { try? group.prefetch() }
        offload(source, work) { [self] in submit(group, $0) }
    }

    private func submit(_ group: GroupCommit, _ result: Result<Transaction?, any Error>) {
        activity.until = 0
        if let commit = group.largeCommit.take() { return divide(group, commit) }
        switch result {
        case .success(let transaction?):
            state = .committing
            if group.isHeavy { activity = (.working, host.now + WriteSetDriver.patience) }
            host.submit(.transaction(transaction)) { [self] outcome in
                guard !isStopped else { return }
                (state, running, activity.until) = (.idle, nil, 0)
                finish(group, outcome, isWrite: !transaction.then.isEmpty)
            }
            return
        case .failure(let interruption as LeaderSource.Interruption):
            switch interruption {
            case .needsWorker: needsWorker = true
            case .needsBarrier: pausedUntil = host.now + 5
            case .needsWriteSet: writeSets.noteMarker(now: host.now)
            }
            queue.restore(group.batches)
            uncheckedTargets = group.changedTargets
        case .success(nil), .failure:
            for pending in group.batches { pending.reply(.refused(.failed)) }
            wake(group.changedTargets.map { ($0, 1) })
        }
        running = nil
    }

    private func finish(_ group: GroupCommit, _ outcome: Outcome, isWrite: Bool) {
        reclaiming.expectTasks(of: group.keyspace, after: outcome, now: host.now, wall: host.wall)
        renewals.add(group.keyspace.scriptsToRenew)
        if isWrite, group.keyspace.records.isWritten(layout.root) { restores.expectOwnChange() }
        var again = Array(group.batches[group.replies.count...])
        for index in again.indices { again[index].isPostponed = true }
        let ran = group.batches[..<group.replies.count]
        defer {
            queue.restore(again)
            if ran.allSatisfy(\.isRead) { queue.noteReads(took: group.milliseconds, now: host.now) }
        }
        if case .transacted(true, _) = outcome {
            // Reads are answered after the writes of the same group commit are durable, and ordered before them.
            for (pending, reply) in zip(ran, group.replies) { pending.reply(reply) }
            notifier.collectExpirations(from: host)
            notifier.publishResults(of: group.keyspace, now: host.now)
            notifier.deliver()
            return wake(after: group)
        }
        // The waiters that this attempt took out of line may not come back.
        wake(group.changedTargets.map { ($0, 1) })
        for (var pending, requests) in zip(ran, group.requestCounts) {
            switch outcome {
            case .transacted where !pending.conflicts.isHopeless:
                pending.conflicts.note(requests: requests, milliseconds: group.milliseconds)
                pending.isPostponed = false
                queue.restore([pending], afterConflict: true)
            case .transacted: pending.reply(.refused(.overloaded))
            case .refused(let refusal) where !isWrite || pending.batch.mode != .reads: pending.reply(.refused(refusal))
            case .refused: again.append(pending)
            default: pending.reply(.unknown)
            }
        }
        if case .unknown = outcome {
            incompleteSince = host.now
            if isWrite { notifier.noteUnknownOutcome() }
            // If it takes effect, its batches are answered from their deduplication records, which wakes no waiter.
            wake(after: group)
        }
    }

    private func wake(after group: GroupCommit) { group.wakesAll ? wakeAll() : wake(group.readiness) }

    private func wakeAll() { environment.listeners.wake(environment.waitList.wakeAll(now: host.now)) }

    private func wake(_ readiness: [(target: WaitList.Target, count: Int)]) {
        for (target, count) in readiness {
            environment.listeners.wake(environment.waitList.wake(target, count: count, now: host.now))
        }
    }

    // MARK: Write sets

    private func divide(_ group: GroupCommit, _ commit: LargeCommit) {
        guard group.keyspace.allowsBlindWrites else {
            // Its comparisons are made at different times, which is enough only for a replica that was complete.
            running = nil
            return finish(group, .refused(.electing), isWrite: false)
        }
        if group.isRetry { host.releaseExpiry(of: layout.prefix) }
        isDivided = true
        writeSets.begin(commit, now: host.now)
    }

    private func advanceWriteSet() {
        let (source, wall) = (WatchedSource(LeaderSource(host.reader, scans: .rejected)), host.wall)
        if writeSets.isExclusive { activity = (.committing, writeSets.progressedAt + WriteSetDriver.patience) }
        commit(source) { [writeSets] in
            try writeSets.prepare(reading: source, wall: wall)
        } completion: { [self] result in
            // After a failed read, the driver tries again.
            guard case .success(let outcome) = result else { return finishStep(nil) }
            finishStep(outcome)
        }
    }

    private func finishStep(_ outcome: Outcome?) {
        if case .unknown = outcome { incompleteSince = host.now }
        if outcome == .refused(.overloaded), host.isFlushingBacklog {
            writeSets.noteFlush(now: host.now)
        }
        // A value that expired while its write waited for disk space is never stored.
        if writeSets.pending != nil, outcome != nil, outcome != .refused(.full) { notifier.noteLostExpirations() }
        writeSets.finish(outcome, now: host.now, wall: host.wall)
        if let outcome = writeSets.takeOutcome(), let group = running {
            (running, isDivided) = (nil, false)
            finish(group, outcome, isWrite: group.keyspace.records.writtenRecords > 0)
        }
        guard !writeSets.isExclusive else { return }
        activity.until = 0
        // A write set of another leader, or one that was stalled, has unknown effects on waiters and tasks.
        if writeSets.pending == nil, outcome != nil { restart() }
    }

    private func restart() {
        reclaiming = ReclaimSchedule()
        wakeAll()
    }

    // MARK: Restores

    private func checkForRestore() {
        let source = WatchedSource(LeaderSource(host.reader, scans: .rejected))
        var root: Result<Record?, any Error> = .success(nil)
        let read: () -> Transaction? = { [key = layout.root] in
            root = Result { try source.read([key]).first ?? nil }
            return nil
        }
        let finish: () -> Void = { [self] in
            guard restores.hasChanged(root.map { $0?.version }, now: host.now) else { return }
            notifier.root = (try? root.get())?.value
            restart()
        }
        if host.areReadsSlow { return offload(source, read) { _ in finish() } }
        _ = read()
        finish()
    }

    // MARK: Maintenance

    /// Commits the writes of `step`, if it has any.
    private func maintain(
        _ keyspace: Keyspace, _ source: WatchedSource, _ pending: PendingView?, step: @escaping () throws -> Void,
        completion: @escaping (_ hasSucceeded: Bool, Outcome?) -> Void
    ) {
        commit(source) {
            if try keyspace.loadRoot() != nil { throw LeaderSource.Interruption.needsWriteSet }
            try step()
            return keyspace.records.writes.isEmpty ? nil : try Transaction(keyspace, over: pending)
        } completion: { [self] result in
            if case .failure(LeaderSource.Interruption.needsWriteSet) = result { writeSets.noteMarker(now: host.now) }
            guard case .success(let outcome) = result else { return completion(false, nil) }
            switch outcome {
            case nil, .transacted(true, _): completion(true, outcome)
            default: completion(false, outcome)
            }
        }
    }

    private func reclaim() {
        let (keyspace, source, pending) = makeKeyspace()
        var (reclaimer, hasMore) = (reclaiming.begin(in: keyspace, now: host.now), false)
        maintain(keyspace, source, pending) {
            hasMore = try reclaimer.step(in: keyspace)
        } completion: { [self] hasSucceeded, outcome in
            if let outcome { reclaiming.expectTasks(of: keyspace, after: outcome, now: host.now, wall: host.wall) }
            if outcome == .refused(.full) { reclaiming.retryWithDeletes(now: host.now) }
            // After a failure the step is repeated, from the position before it.
            if hasSucceeded { reclaiming.finish(reclaimer, hasMore: hasMore, now: host.now, wall: host.wall) }
        }
    }

    private func renewScripts() {
        let (keyspace, source, pending) = makeKeyspace()
        var renewed: [Key] = []
        maintain(keyspace, source, pending) { [renewals] in
            renewed = try renewals.step(in: keyspace)
        } completion: { [self] hasSucceeded, _ in
            renewals.finish(hasSucceeded ? renewed : [], now: host.now)
        }
    }
}
