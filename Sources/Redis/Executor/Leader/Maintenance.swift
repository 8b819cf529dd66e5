import KVOperations
import KVProtocols
import KVRedisCommands

/// An executor's background jobs, which detect restores, reclaim deleted data and renew the scripts in use.
final class Maintenance {
    private let host: any ApplicationHost
    private let layout: KeyLayout
    private let replica: LeaderReplica
    private let jobs: JobRunner
    private let writeSetDriver: WriteSetDriver
    private var reclaimSchedule = ReclaimSchedule()
    private var renewals = ScriptRenewals()
    private var restoreDetector = RestoreDetector()

    init(
        host: any ApplicationHost, layout: KeyLayout, replica: LeaderReplica, jobs: JobRunner,
        writeSetDriver: WriteSetDriver
    ) {
        self.host = host
        self.layout = layout
        self.replica = replica
        self.jobs = jobs
        self.writeSetDriver = writeSetDriver
    }

    /// Starts a job if one is due, and returns whether it did.
    /// - Parameter onRestore: called with the root's record if a restore has changed it.
    func startDueJob(onRestore: @escaping (Bytes?) -> Void) -> Bool {
        // Skip the restore check while a write set is waiting for disk space. During that time, deleting a key that has
        // a pending write changes the root, which would look like a restore. `WriteSetDriver` detects real restores
        // meanwhile.
        if restoreDetector.isDue(now: host.now), writeSetDriver.pendingWrites == nil {
            checkForRestore(onRestore)
        } else if replica.isComplete, reclaimSchedule.isDue(now: host.now) {
            reclaim()
        } else if renewals.isDue(now: host.now) {
            renewScripts()
        } else {
            return false
        }
        return true
    }

    /// Records the background work that a group commit has created.
    func recordGroupCommit(_ keyspace: Keyspace, isWrite: Bool) {
        reclaimSchedule.recordTasks(
            of: keyspace, now: host.now, wallMilliseconds: host.wallMilliseconds)
        renewals.add(keyspace.scriptsToRenew)
        if isWrite, keyspace.records.isWritten(layout.rootKey) { restoreDetector.resetBaseline() }
    }

    /// Restarts the reclaimer. Call this after changes that may have added arbitrary reclaim tasks.
    func restartReclaimer() { reclaimSchedule = ReclaimSchedule() }

    private func checkForRestore(_ onRestore: @escaping (Bytes?) -> Void) {
        let source = replica.makeSourceWithoutScans()
        var root: Result<Record?, any Error> = .success(nil)
        let read: () -> Transaction? = { [key = layout.rootKey] in
            root = Result { try source.read([key]).first ?? nil }
            return nil
        }
        let finish: () -> Void = { [self] in
            guard restoreDetector.hasChanged(root.map { $0?.version }, now: host.now) else { return }
            onRestore((try? root.get())?.value)
        }
        if host.areReadsSlow { return jobs.offload(source, read) { _ in finish() } }
        _ = read()
        finish()
    }

    /// Runs `step` on the worker thread, and commits its writes if it has any. Fails without running `step` if
    /// `loadRoot` finds a `WriteSetMarker` in the root record.
    private func commit(
        in view: LeaderReplica.View, step: @escaping () throws -> Void,
        completion: @escaping (_ hasSucceeded: Bool, Outcome?) -> Void
    ) {
        jobs.prepareAndSubmit(view.source) {
            if try view.keyspace.loadRoot() != nil { throw LeaderSource.Interruption.hasUnfinishedWriteSet }
            try step()
            return view.keyspace.records.writes.isEmpty
                ? nil : try Transaction(view.keyspace, over: view.pendingWritesView)
        } completion: { [self] result in
            if case .failure(LeaderSource.Interruption.hasUnfinishedWriteSet) = result {
                writeSetDriver.scheduleRootRead(now: host.now)
            }
            guard case .success(let outcome) = result else { return completion(false, nil) }
            switch outcome {
            case nil, .transacted(true, _): completion(true, outcome)
            default: completion(false, outcome)
            }
        }
    }

    private func reclaim() {
        let view = replica.makeView()
        var (reclaimer, hasMore) = (reclaimSchedule.beginStep(now: host.now), false)
        commit(in: view) {
            hasMore = try reclaimer.step(in: view.keyspace)
        } completion: { [self] hasSucceeded, outcome in
            if outcome != nil {
                reclaimSchedule.recordTasks(
                    of: view.keyspace, now: host.now, wallMilliseconds: host.wallMilliseconds)
            }
            if outcome == .rejected(.full) { reclaimSchedule.retrySoon(now: host.now) }
            // After a failure, the advanced reclaimer is discarded, so that the step is repeated from its old position.
            if hasSucceeded {
                reclaimSchedule.finishStep(
                    reclaimer, hasMore: hasMore, now: host.now, wallMilliseconds: host.wallMilliseconds)
            }
        }
    }

    private func renewScripts() {
        let view = replica.makeView()
        var renewed: [Key] = []
        commit(in: view) { [renewals] in
            renewed = try renewals.step(in: view.keyspace)
        } completion: { [self] hasSucceeded, _ in
            renewals.finish(hasSucceeded ? renewed : [], now: host.now)
        }
    }
}
