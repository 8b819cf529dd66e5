import KVOperations
import KVProtocols
import KVRedisCommands

/// Runs the requests of one Redis database at the leader, during one leadership of the database's partition. The
/// requests arrive in batches from the listeners, which hold the client connections.
///
/// A *group commit* runs several batches and commits their writes together. Only one is in progress at a time, so
/// clients never conflict with each other.
final class Executor {
    /// The interval between calls of `tick`, in milliseconds.
    private static let tickInterval: UInt64 = 20
    /// Requests from clients with read-only tokens have a time limit, so that they cannot delay writes for long. The
    /// limit is lifted after this many milliseconds without a write.
    private static let writeIdleTimeout: UInt64 = 60_000
    /// How many milliseconds a new leader waits for listeners to connect before it allows a leadership transfer. A
    /// listener can resume its keyspace events only at the direct successor of its last leader, so it must reach this
    /// leader before the next one takes over.
    private static let listenerGracePeriod: UInt64 = 200
    /// How many milliseconds clients wait for a long request on the worker thread. It exceeds every script's time
    /// limit.
    private static let workerTimeout: UInt64 = 90_000

    private let host: any ApplicationHost
    private let layout: KeyLayout
    private let limits: CommandLimits
    private let largeCommitLimits: LargeCommitLimits
    private let environment: Environment
    /// Commits write sets: the writes of a group commit that is too large for one transaction.
    private let writeSetDriver: WriteSetDriver
    private let notifier: Notifier
    private let jobs: JobRunner
    private let replica: LeaderReplica
    private let maintenance: Maintenance
    private var queue = BatchQueue()
    private var runningGroup: GroupCommit? {
        didSet { if oldValue?.isConflictRetry == true { host.resumeExpiry(of: layout.prefix) } }
    }
    /// Whether the running group commit is divided into several transactions, which `writeSetDriver` is committing.
    private var isInLargeCommit: Bool = false
    /// The activity to report to a listener's progress probe, and until when to report it.
    private var activity: (kind: Activity, until: UInt64) = (.ordinary, 0)
    private var polls: OpenPolls = OpenPolls()
    private var needsWorker = false
    /// The keys whose queues of blocked clients were changed by a group commit that was then interrupted. Waking those
    /// clients could repeat the interruption forever, so the next group commit checks the keys instead.
    private var uncheckedTargets: [WaitList.Target] = []
    private var pausedUntil: UInt64 = 0
    /// Until this time, requests of read-only tokens have a time limit, because they could delay a write.
    private var writesExpectedUntil: UInt64
    private let gracePeriodEndsAt: UInt64
    private var nextTickAt: UInt64 = 0
    /// Whether a leadership transfer should wait, because a transfer at this moment could make subscribers lose events.
    private(set) var delaysLeadershipTransfer = false

    init(host: any ApplicationHost, layout: KeyLayout, settings: RedisApplication.Settings, seed: UInt64) {
        var random = SplitMix64(seed: seed)
        self.host = host
        self.layout = layout
        limits = settings.limits
        jobs = JobRunner(host: host)
        environment = Environment(seed: random.next(), now: host.now, makeScriptEngine: settings.makeScriptEngine)
        largeCommitLimits = settings.largeCommits
        writeSetDriver = WriteSetDriver(layout: layout)
        notifier = Notifier(layout: layout, listeners: environment.listeners, now: host.now)
        replica = LeaderReplica(
            host: host, layout: layout, limits: limits, writeSetDriver: writeSetDriver, random: random)
        maintenance = Maintenance(
            host: host, layout: layout, replica: replica, jobs: jobs, writeSetDriver: writeSetDriver)
        writesExpectedUntil = host.now + Self.writeIdleTimeout
        gracePeriodEndsAt = host.now + Self.listenerGracePeriod
    }

    func receive(_ message: ListenerMessage, isLocal: Bool, reply: @escaping (ApplicationReply) -> Void) {
        if jobs.isStopped { return reply(.rejected(.notLeader(leader: nil))) }
        if !message.cancelledWaiters.isEmpty {
            let waiters = message.cancelledWaiters.map { WaitList.ID(listenerID: message.listenerID, number: $0) }
            jobs.whenWorkerIsIdle { [self] in cancel(waiters) }
        }
        switch message.body {
        case .poll(let poll):
            let reply: (ApplicationReply) -> Void = polls.track(reply, of: message.listenerID, now: host.now)
            jobs.whenWorkerIsIdle { [self] in
                guard !jobs.isStopped else { return reply(.rejected(.notLeader(leader: nil))) }
                environment.listeners.receive(
                    poll, from: message.listenerID, isLocal: isLocal, now: host.now, reply: reply)
            }
        case .batch(let batch):
            add(PendingBatch(listenerID: message.listenerID, batch: batch, reply: PendingBatch.Reply(reply)))
        case .probe:
            reply(.response([(host.now < activity.until ? activity.kind : .ordinary).rawValue]))
        case .part:
            // `RedisApplication` joins the parts before it calls the executor.
            reply(.rejected(.failed))
        }
    }

    private func add(_ pending: PendingBatch) {
        if pending.isRead, let runningGroup, let earlier = runningGroup.batches.first(where: pending.sharesLane) {
            if earlier.mergeResend(pending) { return }
            // The listener has abandoned the earlier batch because its clients have left. Cancel the work only if no
            // other batch would lose its results.
            if runningGroup.batches.count == 1, earlier.batch.number < pending.batch.number { jobs.cancelWork() }
        }
        if !pending.isRead { writesExpectedUntil = host.now + Self.writeIdleTimeout }
        queue.add(pending)
    }

    func advance() {
        notifier.collectExpirations(from: host)
        polls.rejectOverdue(now: host.now)
        guard jobs.state != .offloaded, !jobs.isStopped else { return }
        if host.now >= nextTickAt { tick() }
        if runningGroup == nil { notifier.publishExpirations(now: host.now) }
        notifier.deliver()
        environment.listeners.respondToPolls(of: host)
        // Read these before starting jobs, because a job may hand `environment.listeners` over to the worker thread.
        let hasSubscribers = environment.listeners.hasSubscriptions
        let isCaughtUp = environment.listeners.isCaughtUp(now: host.now)
        // Start no jobs while stepping down. A job would be rejected, which wakes blocked clients, and that would keep
        // their listeners from catching up.
        if !host.isSteppingDown { startJobs() }
        delaysLeadershipTransfer =
            host.now < gracePeriodEndsAt || hasSubscribers && (!isCaughtUp || !isQuiescent || notifier.hasBacklog)
    }

    func stop() {
        let end = host.endedLeadership.flatMap { flushEvents() ? $0 : nil }
        let rejection: ApplicationReply = .rejected(.notLeader(leader: nil))
        let mayBeApplied = jobs.state == .committing || isInLargeCommit
        for pending in runningGroup?.batches ?? [] { pending.reply(mayBeApplied ? .unknown : rejection) }
        for pending in queue.removeAll() { pending.reply(rejection) }
        runningGroup = nil
        jobs.stop { [environment] in environment.listeners.stop(at: end) }
    }

    /// Passes the remaining events to the listeners' sessions. Returns whether the sessions now have every event of
    /// this leadership.
    private func flushEvents() -> Bool {
        guard isQuiescent else { return false }
        notifier.collectExpirations(from: host)
        // The database's root record is needed to turn expirations into events, but a short leadership may have had no
        // group commit that read it. If this read fails, the expirations stay undelivered.
        if notifier.needsRoot, replica.isComplete, !host.areReadsSlow,
            let root = try? host.reader.read([layout.rootKey]).first ?? nil
        {
            notifier.root = root.value
        }
        return notifier.flush()
    }

    /// Whether the notifier knows of every write that this executor has begun.
    private var isQuiescent: Bool {
        jobs.state == .idle && runningGroup == nil && !writeSetDriver.blocksCommands
            && writeSetDriver.pendingWrites == nil
    }

    private func startJobs() {
        while jobs.state == .idle, !jobs.isStopped, host.now >= pausedUntil {
            if writeSetDriver.isDue(now: host.now) {
                advanceWriteSet()
            } else if writeSetDriver.blocksCommands {
                return
            } else if !maintenance.startDueJob(onRestore: recordRestore) {
                let batches = queue.take(now: host.now)
                guard !batches.isEmpty else { return }
                begin(batches)
            }
        }
    }

    private func tick() {
        nextTickAt = host.now + Self.tickInterval
        let endedListenerIDs = environment.listeners.expire(now: host.now)
        cancel(environment.waitList.abandonedWaiters(by: endedListenerIDs, now: host.now))
        wake(environment.waitList.expiredTargets(wallTime: host.wallMilliseconds).map { ($0, .max) })
        replica.tick()
    }

    private func cancel(_ waiters: [WaitList.ID]) {
        guard !waiters.isEmpty, !jobs.isStopped else { return }
        environment.listeners.wake(environment.waitList.cancel(waiters, now: host.now))
    }

    private func recordRestore(root: Bytes?) {
        notifier.root = root
        environment.absentKeyWatches.forgetAll()
        restartMaintenanceAndWakeAll()
    }

    private func restartMaintenanceAndWakeAll() {
        maintenance.restartReclaimer()
        wakeAll()
    }

    // MARK: Group commits

    private func begin(_ batches: [PendingBatch]) {
        let view = replica.makeView()
        let (keyspace, source, pendingWritesView) = (view.keyspace, view.source, view.pendingWritesView)
        let group = GroupCommit(batches, keyspace: keyspace, source: source, environment: environment, now: host.now)
        group.limitsReadOnlyTokens = host.now < writesExpectedUntil
        group.inherit(exchange(&uncheckedTargets, with: []))
        runningGroup = group
        if group.isConflictRetry { host.suspendExpiry(of: layout.prefix) }
        let areReadsSlow = host.areReadsSlow
        let allowsLargeCommit: Bool = !keyspace.isFullDiskMode && pendingWritesView == nil
        if allowsLargeCommit { keyspace.records.limits = largeCommitLimits.raising(limits) }
        let work: () throws -> Transaction? = { [writeSetDriver, limits, largeCommitLimits] in
            // Ignore errors here: a record that cannot be prefetched fails the command that needs it.
            if areReadsSlow { try? group.prefetch() }
            if let markerVersion = try keyspace.loadRoot(), markerVersion != writeSetDriver.corruptRootVersion {
                throw LeaderSource.Interruption.hasUnfinishedWriteSet
            }
            try group.run()
            guard allowsLargeCommit, largeCommitLimits.requiresLargeCommit(keyspace.records, beyond: limits) else {
                return try Transaction(keyspace, over: pendingWritesView)
            }
            group.largeCommit = try LargeCommit(keyspace, limits: largeCommitLimits)
            return nil
        }
        let isLong: Bool =
            exchange(&needsWorker, with: false)
            || batches.contains { $0.batch.requests.contains(where: \.isLongRunning) }
        guard isLong || areReadsSlow else { return submit(group, Result(catching: work)) }
        activity = (.runningLongRequest, host.now + Self.workerTimeout)
        if !areReadsSlow { try? group.prefetch() }
        jobs.offload(source, work) { [self] in submit(group, $0) }
    }

    private func submit(_ group: GroupCommit, _ result: Result<Transaction?, any Error>) {
        activity.until = 0
        if let commit = group.largeCommit.take() { return beginLargeCommit(group, commit) }
        switch result {
        case .success(var transaction?):
            transaction.putsOnlyRemoveData = group.hasRemovals
            if group.hasLargeTransaction { activity = (.runningLongRequest, host.now + WriteSetDriver.progressTimeout) }
            jobs.submit(transaction) { [self] outcome in
                (runningGroup, activity.until) = (nil, 0)
                finish(group, outcome, isWrite: !transaction.then.isEmpty)
            }
            return
        case .failure(let interruption as LeaderSource.Interruption):
            switch interruption {
            case .needsWorker: needsWorker = true
            case .needsCompleteReplica: pausedUntil = host.now + 5
            case .hasUnfinishedWriteSet: writeSetDriver.scheduleRootRead(now: host.now)
            }
            queue.requeue(group.batches)
            uncheckedTargets = group.changedTargets
        case .success(nil), .failure:
            for pending in group.batches { pending.reply(.rejected(.failed)) }
            wake(group.changedTargets.map { ($0, 1) })
        }
        runningGroup = nil
    }

    private func finish(_ group: GroupCommit, _ outcome: Outcome, isWrite: Bool) {
        maintenance.recordGroupCommit(group.keyspace, isWrite: isWrite)
        var retries = Array(group.batches[group.replies.count...])
        for index in retries.indices { retries[index].isPostponed = true }
        let startedBatches = group.batches[..<group.replies.count]
        defer {
            queue.requeue(retries)
            if startedBatches.allSatisfy(\.isRead) {
                queue.recordReads(elapsed: group.elapsedMilliseconds, now: host.now)
            }
        }
        if case .transacted(true, _) = outcome {
            environment.absentKeyWatches.forget(group.keyspace.createdWatchedKeys)
            // The replies to reads are sent only now that the group commit's writes are durable. The reads still count
            // as having happened before those writes.
            for (pending, reply) in zip(startedBatches, group.replies) { pending.reply(reply) }
            notifier.collectExpirations(from: host)
            notifier.publishResults(of: group.keyspace, now: host.now)
            notifier.deliver()
            return wake(after: group)
        }
        // The group commit removed some waiters (blocked clients) from their queues, and those might never retry, so
        // wake other waiters. After a full-disk rejection, skip the queues in which a waiter has blocked again: the
        // disk would reject each of that waiter's attempts, so waking it would loop forever.
        wake((outcome == .rejected(.full) ? group.vacatedTargets : group.changedTargets).map { ($0, 1) })
        for (var pending, requestCount) in zip(startedBatches, group.requestCounts) {
            switch outcome {
            case .transacted where !pending.conflicts.isUnresolvable:
                pending.conflicts.recordConflict(requestCount: requestCount, milliseconds: group.elapsedMilliseconds)
                pending.isPostponed = false
                queue.requeue([pending], afterConflict: true)
            case .transacted: pending.reply(.rejected(.overloaded))
            case .rejected(.full) where pending.recordFullDisk(hasRemovals: group.hasRemovals): retries.append(pending)
            case .rejected(let rejection) where !isWrite || pending.batch.mode != .reads:
                pending.reply(.rejected(rejection))
            case .rejected: retries.append(pending)
            default: pending.reply(.unknown)
            }
        }
        if case .unknown = outcome {
            replica.recordUnknownOutcome()
            environment.absentKeyWatches.forget(group.keyspace.createdWatchedKeys)
            if isWrite { notifier.recordUnknownOutcome() }
            // Wake the waiters now. If the transaction takes effect, its resent batches get their responses from their
            // deduplication records without running again, which wakes no waiter.
            wake(after: group)
        }
    }

    private func wake(after group: GroupCommit) { group.wakesAll ? wakeAll() : wake(group.wakeCounts) }

    private func wakeAll() { environment.listeners.wake(environment.waitList.wakeAll(now: host.now)) }

    private func wake(_ readiness: [(target: WaitList.Target, count: Int)]) {
        for (target, count) in readiness {
            environment.listeners.wake(environment.waitList.wake(target, count: count, now: host.now))
        }
    }

    // MARK: Write sets

    private func beginLargeCommit(_ group: GroupCommit, _ commit: LargeCommit) {
        guard group.keyspace.allowsBlindWrites else {
            // Reject the commit until the replica is known to have every committed record, which is what
            // `allowsBlindWrites` indicates. A large commit does not compare all record versions at the same moment,
            // which is safe only if the commands have read a complete replica.
            runningGroup = nil
            return finish(group, .rejected(.electing), isWrite: false)
        }
        if group.isConflictRetry { host.resumeExpiry(of: layout.prefix) }
        isInLargeCommit = true
        writeSetDriver.begin(commit, now: host.now)
    }

    private func advanceWriteSet() {
        let (source, wallMilliseconds) = (replica.makeSourceWithoutScans(), host.wallMilliseconds)
        if writeSetDriver.blocksCommands {
            activity = (.committingWriteSet, writeSetDriver.lastProgressAt + WriteSetDriver.progressTimeout)
        }
        jobs.prepareAndSubmit(source) { [writeSetDriver] in
            try writeSetDriver.prepare(reading: source, wallTime: wallMilliseconds)
        } completion: { [self] result in
            // After a failed read, `writeSetDriver` retries the step.
            guard case .success(let outcome) = result else { return finishWriteSetStep(nil) }
            finishWriteSetStep(outcome)
        }
    }

    private func finishWriteSetStep(_ outcome: Outcome?) {
        if case .unknown = outcome { replica.recordUnknownOutcome() }
        if outcome == .rejected(.overloaded), host.isFlushingBacklog {
            writeSetDriver.recordBackendFlush(now: host.now)
        }
        // A value that expired while its write waited for disk space is never stored, so its expiry produces no event.
        if writeSetDriver.pendingWrites != nil, outcome != nil, outcome != .rejected(.full) {
            notifier.recordLostExpirations()
        }
        writeSetDriver.finish(outcome, now: host.now, wallTime: host.wallMilliseconds)
        var mayHaveWritten = outcome != nil
        if let outcome = writeSetDriver.takeOutcome(), let group = runningGroup {
            (runningGroup, isInLargeCommit) = (nil, false)
            // The group commit may have written nothing: its only effect may be that a large blocking request has
            // blocked again. Waking all waiters would then repeat that request forever.
            mayHaveWritten = mayHaveWritten && group.keyspace.records.writtenRecords > 0
            finish(group, outcome, isWrite: group.keyspace.records.writtenRecords > 0)
        }
        guard !writeSetDriver.blocksCommands else { return }
        activity.until = 0
        // A write set that another leader began, or that was stalled, has unknown effects on waiters and reclaim tasks.
        if writeSetDriver.pendingWrites == nil, mayHaveWritten { restartMaintenanceAndWakeAll() }
    }
}
