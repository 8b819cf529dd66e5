import Glibc
import KVProtocols

/// Runs the journal on a dedicated thread. Frames (batches of entries) accumulate during a sync, and all waiting frames
/// then share one write and one sync. If CPU time is scarce, the thread waits briefly for more frames
/// (`JournalPacing`).
///
/// The queue needs no limit, because the changes in its frames are also in the write buffer (the overlay), which is
/// bounded.
///
/// `@unchecked Sendable`: after `init`, `journal`, `unwrittenFrames` and `hasEnded` are touched only by the thread that
/// calls `step`, and by `finish` once that thread has exited. Everything else is protected by the monitor.
final class JournalThread: StorageWorker, @unchecked Sendable {
    /// The maximum number of frames kept for reuse, and the maximum capacity of such a frame.
    private static let maxReusableFrames = 4
    private static let maxReusableFrameBytes = 2 << 20

    /// A snapshot of the journal's state for other threads. `Journal` documents the properties.
    struct Metrics {
        var durablePosition: UInt64
        var syncCount: UInt64
        var segmentCount: Int
        var totalSegmentBytes: UInt64
        var preallocatedBytes: Int
        var spareBytes: UInt64
        var remainingReserveBytes: Int?
        var reserveCapacityBytes: Int
        var missingSpareBytes: Int
        var missingReserveBytes: Int
        var durableEntryBytes: Int

        init(_ journal: Journal) {
            durablePosition = journal.durablePosition
            syncCount = journal.syncCount
            segmentCount = journal.segmentCount
            totalSegmentBytes = journal.totalSegmentBytes
            preallocatedBytes = journal.preallocatedBytes
            spareBytes = journal.spareBytes
            remainingReserveBytes = journal.remainingReserveBytes
            missingSpareBytes = journal.missingSpareBytes
            reserveCapacityBytes = journal.reserveCapacityBytes
            missingReserveBytes = journal.missingReserveBytes
            durableEntryBytes = journal.durableEntryBytes
        }
    }

    /// A request to create, delete or recheck the journal's spare files, which are preallocated for future segments.
    enum SpareChange { case add, remove, check }

    private struct State {
        var queue: [JournalFrame] = []
        var reusableFrames: [JournalFrame] = []
        var pendingReleasePosition: UInt64?
        var spareChange: SpareChange?
        var isStopping = false
        var metrics: Metrics
        var syncTimes = DurationHistogram()
        /// Whether frames are being written.
        var isWriting = false
        var pacing = JournalPacing()
        /// The error of the last write. A temporary error (see `isRetryable`) is retried; any other error is permanent.
        var error: StorageError?

        var isPoisoned: Bool { error.map { !JournalThread.isRetryable($0) } ?? false }
    }

    /// Whether the error is temporary: space can be freed on a full disk, and a read-only disk can be remounted. A
    /// write that fails with such an error has synced nothing, so it is safe to retry.
    private static func isRetryable(_ error: StorageError) -> Bool { error.code == .full || error.code == .readOnly }

    private enum Work {
        case write([JournalFrame])
        case release(UInt64)
        case stop
    }

    private let journal: Journal
    private let monitor: Monitor<State>
    private let notify: @Sendable (StorageEvent) -> Void
    private let retryMilliseconds: Int
    private let ballast: Ballast?
    /// The frames that are being written, or that wait for a retry because they did not fit on the disk.
    private var unwrittenFrames: ArraySlice<JournalFrame> = []
    private var hasEnded = false
    /// The journal's thread; `nil` if the owner calls `step` itself.
    private var thread: WorkerThread?

    init(
        _ journal: Journal, driver: WorkerDriver, retryMilliseconds: Int, ballast: Ballast? = nil,
        notify: @escaping @Sendable (StorageEvent) -> Void
    ) throws(StorageError) {
        self.journal = journal
        self.notify = notify
        self.retryMilliseconds = retryMilliseconds
        self.ballast = ballast
        monitor = Monitor(State(metrics: Metrics(journal)))
        if driver == .threads { thread = try WorkerThread("kv-journal") { [self] in run() } }
    }

    var metrics: Metrics { monitor.withState { $0.metrics } }
    var syncTimes: DurationHistogram { monitor.withState { $0.syncTimes } }

    /// Queues the frames, and returns an empty frame for reuse if one is available. O(frames), without waiting for the
    /// disk.
    func submit(_ frames: [JournalFrame]) -> JournalFrame? {
        monitor.update { state in
            if state.isPoisoned { return frames.last }
            state.queue.append(contentsOf: frames)
            return state.reusableFrames.popLast()
        }
    }

    /// Measures the calling thread's load, which determines how long frames accumulate. Must be called periodically by
    /// the thread that submits frames. O(1).
    func updatePacing() {
        guard thread != nil, case let now = Clocks.monotonicNanoseconds(),
            monitor.withState({ $0.pacing.isMeasurementDue(at: now) }),
            let busyNanoseconds = ThreadBusyTime.nanoseconds()
        else { return }
        monitor.withState { $0.pacing.recordBusyTime(busyNanoseconds: busyNanoseconds, at: now) }
    }

    /// Requests that the thread recycle the segments up to this position when it is idle.
    func release(upTo position: UInt64) {
        monitor.update { $0.pendingReleasePosition = position }
    }

    /// Requests a change of the spare files. The thread makes the change when it next releases segments, so this also
    /// requests a release.
    func changeSpares(_ change: SpareChange) {
        monitor.update { state in
            if change != .check || state.spareChange == nil { state.spareChange = change }
            state.pendingReleasePosition = state.pendingReleasePosition ?? 0
        }
    }

    /// Waits until all submitted frames are durable.
    /// - Throws: `.full` or `.poisoned` if they could not be made durable.
    func drain() throws(StorageError) {
        if thread == nil { runWhileBusy() }
        let error = monitor.wait { state -> StorageError?? in
            if let error = state.error { return .some(error) }
            return state.queue.isEmpty && !state.isWriting ? .some(nil) : nil
        }
        if let error { throw error }
    }

    /// Stops the thread without waiting for queued frames; call `drain` first to keep them. `flushedPosition` is the
    /// position up to which the backend has every entry. If it is given, the journal is left empty.
    func finish(flushedPosition: UInt64?) throws(StorageError) {
        monitor.update { $0.isStopping = true }
        if let thread { thread.join() } else { run() }
        defer { journal.close() }
        if let flushedPosition, monitor.withState({ $0.error == nil }) {
            do {
                try journal.truncateForCleanStop(flushedPosition: flushedPosition)
            } catch  where JournalThread.isRetryable(error) {
                // Ignore the error: there is no space for an empty segment. The only effect is that the next start
                // reads the whole last segment.
            }
        }
    }

    // MARK: On the journal's thread

    func step() -> WorkerStep {
        guard !hasEnded else { return .ended }
        if !unwrittenFrames.isEmpty { return retryWrite() }
        waitForMoreEntries()
        let work = monitor.withState { state -> Work? in
            if state.isStopping { return .stop }
            if !state.queue.isEmpty {
                defer { state.queue.removeAll(keepingCapacity: true) }
                state.isWriting = true
                return .write(state.queue)
            }
            return state.pendingReleasePosition.take().map { .release($0) }
        }
        switch work {
        case nil: return .idle
        case .stop: return end()
        case .release(let position): return release(position)
        case .write(let frames):
            unwrittenFrames = frames[...]
            return write()
        }
    }

    func waitForWork() {
        monitor.wait { $0.isStopping || !$0.queue.isEmpty || $0.pendingReleasePosition != nil ? () : nil }
    }

    func waitForRetry() {
        _ = monitor.wait(milliseconds: retryMilliseconds) {
            $0.isStopping || $0.pendingReleasePosition != nil ? () : nil
        }
    }

    /// Retries after the disk was full. Segments whose entries have since been flushed can be reused, which needs no
    /// free disk space.
    private func retryWrite() -> WorkerStep {
        let (isStopping, pendingReleasePosition) = monitor.withState {
            ($0.isStopping, $0.pendingReleasePosition.take())
        }
        if isStopping { return end() }
        if let pendingReleasePosition, case .ended = release(pendingReleasePosition) { return .ended }
        return write()
    }

    /// Writes `unwrittenFrames`. While the disk is full, the frames stay there for a retry.
    private func write() -> WorkerStep {
        do {
            try journal.write(&unwrittenFrames) { done in finishWrite(done) }
            unwrittenFrames = []
            // Clear the flag only now, so that `drain` returns only after all events have been sent.
            monitor.update { $0.isWriting = false }
            return .worked
        } catch  where JournalThread.isRetryable(error) {
            // Retrying is safe because these bytes were never synced. A failed sync must not be retried; it reports
            // `.poisoned`, which is handled below.
            let isNew = monitor.update { state -> Bool in
                defer { state.error = error }
                return state.error == nil
            }
            if isNew { notify(.journalFull(error)) }
            return error.code == .full && ballast?.freeSome() == true ? .worked : .retryLater
        } catch {
            return poison(error)
        }
    }

    /// Waits for more entries to share the next sync, if more are likely.
    private func waitForMoreEntries() {
        let delay = monitor.withState { $0.queue.isEmpty || $0.isStopping ? 0 : $0.pacing.delayMicroseconds }
        if delay > 0 { usleep(UInt32(delay)) }
    }

    /// Keeps durable frames for reuse, updates the metrics, and reports the new durable position.
    private func finishWrite(_ done: ArraySlice<JournalFrame>) {
        let durable = journal.durablePosition
        let wasFull = monitor.update { state -> Bool in
            for frame in done
            where state.reusableFrames.count < JournalThread.maxReusableFrames
                && frame.capacity <= JournalThread.maxReusableFrameBytes
            {
                frame.reset(firstPosition: 0)
                state.reusableFrames.append(frame)
            }
            state.syncTimes.record(journal.lastSyncNanoseconds)
            state.pacing.recordSync(entries: durable - state.metrics.durablePosition)
            state.metrics = Metrics(journal)
            return state.error.take() != nil
        }
        if wasFull { notify(.spaceReturned) }
        notify(.durable(durable))
    }

    private func release(_ position: UInt64) -> WorkerStep {
        do {
            try journal.release(upTo: position)
            switch monitor.withState({ $0.spareChange.take() }) {
            case .add: try journal.addSpares()
            case .remove: try journal.removeSpares()
            case .check: journal.checkSpares()
            case nil: break
            }
            monitor.update { $0.metrics = Metrics(journal) }
            return .worked
        } catch {
            return poison(error)
        }
    }

    /// Fails the journal permanently, and ends the thread.
    private func poison(_ error: StorageError) -> WorkerStep {
        let poisonedError =
            error.code == .poisoned
            ? error
            : StorageError(
                .poisoned,
                """
                writes are no longer acknowledged because the journal failed (\(error.message)); check the disk, \
                then restart the node
                """, cause: error.cause, path: error.path)
        monitor.update { state in
            state.error = poisonedError
            state.queue.removeAll()
            state.isWriting = false
        }
        notify(.failed(poisonedError))
        return end()
    }

    private func end() -> WorkerStep {
        hasEnded = true
        unwrittenFrames = []
        return .ended
    }
}
