import KVProtocols

/// Flushes buffered writes to the backend on a dedicated thread. Each `FlushJob` writes one generation, which is one
/// set of changes from the write buffer (the overlay), and the jobs run one at a time.
///
/// `@unchecked Sendable`: only the thread that calls `step` touches `hasEnded`; `thread` is set before `init` returns;
/// all other mutable state is protected by the monitor.
final class FlusherThread: StorageWorker, @unchecked Sendable {
    private struct State {
        /// The job to begin or to retry. A job is retried until it succeeds.
        var job: FlushJob?
        /// The generations to deallocate on this thread, because freeing a hundred thousand records would block the
        /// node's event loop.
        var generationsToFree: [OverlayGeneration] = []
        var isStopping = false
        var flushedPosition: UInt64 = 0
        var flushCount: UInt64 = 0
        /// How long the current or last flush has paused between its batches, in milliseconds.
        var pausedMilliseconds: UInt64 = 0
        /// The urgency of the current flush.
        var urgency = FlushPacing.Urgency.none
        var error: StorageError?
        /// The monotonic time at which the backend received its current batch, in nanoseconds; `nil` between batches.
        var batchStartedAt: UInt64?
        /// The number of consecutive attempts that were blocked by another program's transaction.
        var blockedAttemptCount = 0
        /// The backend's most recent statistics.
        var cachedStatistics: Result<BackendStatistics, StorageError>?
        var isStatisticsRefreshRequested = false

        /// Returns whether statistics were requested, and clears the request.
        mutating func takeStatisticsRequest() -> Bool {
            defer { isStatisticsRefreshRequested = false }
            return isStatisticsRefreshRequested
        }
    }

    private enum Work {
        case run(FlushJob)
        case free([OverlayGeneration])
        case refreshStatistics
        case stop
    }

    /// The number of attempts that may fail with `.inUse` without being reported, because other programs may briefly
    /// read a backend's files.
    private static let maxUnreportedAttempts = 4

    private let backend: CommitTimer
    private let monitor = Monitor(State())
    private let retryMilliseconds: Int
    private let ballast: Ballast?
    private let clock: NodeClock
    private let notify: @Sendable (StorageEvent) -> Void
    private var hasEnded = false
    /// The flusher's thread; `nil` if the owner calls `step` itself.
    private var thread: WorkerThread?

    init(
        _ backend: any StorageBackend, driver: WorkerDriver, retryMilliseconds: Int, ballast: Ballast? = nil,
        clock: NodeClock = .system, notify: @escaping @Sendable (StorageEvent) -> Void
    ) throws(StorageError) {
        self.backend = CommitTimer(backend, clock: clock)
        self.retryMilliseconds = retryMilliseconds
        self.ballast = ballast
        self.clock = clock
        self.notify = notify
        if driver == .threads { thread = try WorkerThread("kv-flusher") { [self] in run() } }
    }

    /// The number of completed flushes.
    var flushCount: UInt64 { monitor.withState { $0.flushCount } }

    var commitTotals: CommitTimer.Totals { backend.totals }

    /// Returns the backend's cached statistics. They are cached because some backends count every key, and the node's
    /// event loop cannot wait for that. Only the first call queries the backend itself. With `refreshing`, later calls
    /// request new statistics from the flusher's thread.
    func statistics(refreshing: Bool) throws(StorageError) -> BackendStatistics {
        let cached = monitor.update { state in
            // The first call always requests a refresh, because a refresh on the flusher's thread also creates the
            // ballast (the space that is preallocated for a full disk).
            state.isStatisticsRefreshRequested =
                state.isStatisticsRefreshRequested || refreshing || state.cachedStatistics == nil
            return state.cachedStatistics
        }
        return try (cached ?? refreshStatistics()).get()
    }

    /// The job that has not begun yet, or that waits for a retry, for example until the disk has space.
    var waitingJob: FlushJob? { monitor.withState { $0.job } }

    func start(_ job: FlushJob) {
        monitor.update { state in
            state.job = job
            state.urgency = .none
            state.pausedMilliseconds = 0
        }
    }

    /// Withdraws a job that has failed and is waiting for disk space.
    /// - Returns: `false` if there is no such job, or it is being retried right now.
    func withdrawJob() -> Bool {
        monitor.update { state in
            guard state.error != nil, state.job != nil else { return false }
            state.job = nil
            return true
        }
    }

    /// How long the backend has been working on its current batch; `nil` when it has none.
    var batchDuration: Duration? { monitor.withState { $0.batchStartedAt.map(elapsed) } }

    private func elapsed(since start: UInt64) -> Duration { .nanoseconds(clock.monotonicNanoseconds() - start) }

    /// Raises the urgency of the current flush. The urgency never decreases.
    func raiseUrgency(_ urgency: FlushPacing.Urgency) {
        guard monitor.withState({ $0.urgency < urgency }) else { return }
        monitor.update { $0.urgency = urgency }
    }

    /// How long the last flush paused between its batches, in milliseconds.
    var pausedMilliseconds: UInt64 { monitor.withState { $0.pausedMilliseconds } }

    /// Hands a flushed generation to the flusher's thread, which deallocates it.
    func freeInBackground(_ generation: OverlayGeneration) {
        monitor.update { $0.generationsToFree.append(generation) }
    }

    /// Stops the thread after it has completed any current job, or as soon as possible if `abandoning`. Returns the
    /// journal position up to which the last successful flush wrote the backend.
    /// - Throws: the error of the current job.
    func finish(abandoning: Bool) throws(StorageError) -> UInt64 {
        monitor.update { state in
            state.isStopping = true
            if abandoning { state.job = nil }
        }
        if let thread { thread.join() } else { run() }
        let (flushedPosition, error) = monitor.withState { ($0.flushedPosition, $0.error) }
        if let error, !abandoning { throw error }
        return flushedPosition
    }

    func step() -> WorkerStep {
        guard !hasEnded else { return .ended }
        let work = monitor.withState { state -> Work? in
            if let job = state.job.take() { return .run(job) }
            if state.isStopping { return .stop }
            if !state.generationsToFree.isEmpty {
                defer { state.generationsToFree = [] }
                return .free(state.generationsToFree)
            }
            return state.takeStatisticsRequest() ? .refreshStatistics : nil
        }
        switch work {
        case nil: return .idle
        case .stop: return end()
        case .free(let generations):
            _ = consume generations
            return .worked
        case .refreshStatistics:
            refreshStatisticsAndFillBallast()
            return .worked
        case .run(let job): return flush(job)
        }
    }

    func waitForWork() {
        monitor.wait {
            $0.job != nil || $0.isStopping || !$0.generationsToFree.isEmpty || $0.isStatisticsRefreshRequested
                ? () : nil
        }
    }

    func waitForRetry() {
        _ = monitor.wait(milliseconds: retryMilliseconds) { $0.isStopping ? () : nil }
    }

    @discardableResult
    private func refreshStatistics() -> Result<BackendStatistics, StorageError> {
        ballast?.measureFreeSpace()
        let metrics = Result { () throws(StorageError) in try backend.statistics() }.map(sanitized)
        monitor.update { $0.cachedStatistics = metrics }
        return metrics
    }

    private func refreshStatisticsAndFillBallast() {
        if case .success(let metrics) = refreshStatistics() { ballast?.fill(reusable: metrics.bytesReusable) }
    }

    /// Sanitizes a backend's statistics. They may be mere estimates, but the node admits or rejects writes based on
    /// them. The free space is therefore replaced with the node's own measurement, and the other values are clamped so
    /// that no sum overflows.
    private func sanitized(_ reported: BackendStatistics) -> BackendStatistics {
        var metrics = reported
        if backend.capabilities.durable, let space = ballast?.lastMeasurement {
            metrics.bytesFree = UInt64(space.freeBytes)
        }
        metrics.keys = min(metrics.keys, 1 << 52)
        metrics.bytesFree = min(metrics.bytesFree, 1 << 62)
        metrics.bytesOnDisk = min(metrics.bytesOnDisk, 1 << 62)
        metrics.bytesReusable = min(metrics.bytesReusable, metrics.bytesOnDisk)
        // Each detail is exported as a metric, and one invalid or repeated name would fail the whole scrape.
        var names: Set = ["bytes"]
        metrics.details = metrics.details.filter { detail in
            (try? MetadataScope.validate(name: detail.name)) != nil && names.insert(detail.name).inserted
        }
        return metrics
    }

    private func flush(_ job: FlushJob) -> WorkerStep {
        var job = job
        monitor.withState { $0.batchStartedAt = clock.monotonicNanoseconds() }
        defer { monitor.withState { $0.batchStartedAt = nil } }
        do {
            if job.deletesFirst { try job.applyDeletes(backend, freeBallast: freeBallast) }
            var startedAt = clock.monotonicNanoseconds()
            try job.run(backend, freeBallast: freeBallast) { [self] operations in
                let workDuration = elapsed(since: startedAt)
                monitor.withState { $0.batchStartedAt = nil }
                // Refresh the statistics between batches, because a flush may take seconds, during which the disk may
                // fill up.
                if monitor.withState({ $0.takeStatisticsRequest() }) { refreshStatisticsAndFillBallast() }
                pause(after: workDuration, operations: operations, outOf: job.generation.entryCount)
                startedAt = clock.monotonicNanoseconds()
                monitor.withState { $0.batchStartedAt = clock.monotonicNanoseconds() }
                return monitor.withState { $0.urgency } == .highest
                    ? job.limits.scaled(FlushPacing.urgentBatchFactor) : job.limits
            }
            ballast?.measureFreeSpace()
            monitor.update { state in
                state.error = nil
                state.blockedAttemptCount = 0
                state.flushedPosition = job.checkpoint.position
                state.flushCount += 1
            }
            notify(.flushed(job.checkpoint.position))
            return .worked
        } catch  where FlusherThread.isTransient(error) {
            if error.code == .full { job.deletesFirst = true }
            let jobToRetry = job
            let (isStopping, suppressesReport) = monitor.update { state -> (Bool, Bool) in
                state.error = error
                state.blockedAttemptCount = error.code == .inUse ? state.blockedAttemptCount + 1 : 0
                if !state.isStopping { state.job = jobToRetry }
                return (state.isStopping, 1...FlusherThread.maxUnreportedAttempts ~= state.blockedAttemptCount)
            }
            if !suppressesReport { notify(.flushFailed(error)) }
            // Refresh the statistics here, because no other work runs until a flush succeeds, and operators need
            // current statistics to see why it fails.
            if monitor.withState({ $0.takeStatisticsRequest() }) { refreshStatistics() }
            return isStopping ? end() : .retryLater
        } catch {
            monitor.update { $0.error = error }
            notify(.failed(error))
            return end()
        }
    }

    /// Whether to retry the flush after this error. A retry is safe because the journal has everything that the backend
    /// lacks, and a backend keeps working after any transient error. A failed commit or sync is not transient: the
    /// backend then reports `.poisoned`. Corruption (`.damaged`) does not go away either, but the flush is retried
    /// because intact records stay readable; see `NodeStorage.isCorrupt`.
    private static func isTransient(_ error: StorageError) -> Bool {
        switch error.code {
        case .full, .readOnly, .inUse, .io, .damaged, .unsupported: true
        case .poisoned, .foreign, .invalid, .closed: false
        }
    }

    /// Frees part of the ballast (the space that is preallocated for a full disk) for a batch that failed because the
    /// disk is full. Returns whether any space was freed.
    ///
    /// A batch that stores values may use the ballast, because the node accepted those values before it knew that the
    /// disk was full. Such a batch gets at most half of the ballast, so that the rest is left for deletes.
    private func freeBallast(_ error: StorageError, _ holdsValues: Bool) -> Bool {
        guard ballast?.freeSome(keepingHalf: holdsValues) == true else { return false }
        notify(.flushFailed(error))
        return true
    }

    /// Sleeps between two batches, so that the disk is free for the journal. Sleeps only on the dedicated thread,
    /// because an owner that calls `step` itself cannot wait.
    private func pause(after workDuration: Duration, operations: Int, outOf totalOperations: Int) {
        guard thread != nil, monitor.withState({ $0.urgency == .none && !$0.isStopping }) else { return }
        let workMilliseconds = UInt64(max(0, workDuration / .milliseconds(1)))
        let milliseconds = FlushPacing.pause(
            afterBatchOf: workMilliseconds, operations: operations, outOf: totalOperations)
        let startedAt = clock.monotonicNanoseconds()
        _ = monitor.wait(milliseconds: Int(milliseconds)) { $0.urgency > .none || $0.isStopping ? () : nil }
        let pausedMilliseconds = UInt64(max(0, elapsed(since: startedAt) / .milliseconds(1)))
        monitor.withState { $0.pausedMilliseconds += pausedMilliseconds }
    }

    private func end() -> WorkerStep {
        hasEnded = true
        return .ended
    }
}
