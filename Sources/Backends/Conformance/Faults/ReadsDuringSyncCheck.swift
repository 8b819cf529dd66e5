import Glibc
import KVProtocols

/// Pauses each sync of a batch until another thread of the worker process has run a complete round of reads. If the
/// backend makes reads wait for the sync, both threads block, and only the worker's timeout detects the deadlock.
final class SyncPausingObserver: TraceObserver {
    private let recorder: DiskRecorder
    /// Whether a sync is paused now.
    private(set) var isPausing = false
    private var isApplying = false
    private var hasReadRoundStarted = false
    /// Whether one of the worker's two threads (the writer and the reader) has failed, in which case the other thread
    /// must no longer be paused.
    private var hasFailed = false
    private(set) var pausedSyncCount = 0
    private(set) var lastPausedSync = ""

    init(_ recorder: DiskRecorder) { self.recorder = recorder }

    func willEnter(_ call: SystemCall) -> Intervention {
        _ = recorder.willEnter(call)
        guard isApplying, !hasFailed, recorder.classifySync(call) != nil else { return .none }
        if !isPausing { hasReadRoundStarted = false }
        isPausing = true
        pausedSyncCount += 1
        lastPausedSync =
            "\(call.kind) \(recorder.objectOfDescriptorArgument(call, 0).flatMap { recorder.trace.paths[$0] } ?? "")"
        return .pause
    }

    func didLeave(_ call: SystemCall, result: Int64) {
        guard case .mark(let mark)? = recorder.record(call, result: result).last else { return }
        switch mark {
        case .applying: isApplying = true
        case .acknowledged: isApplying = false
        case .reading: hasReadRoundStarted = true
        case .finishedReading where hasReadRoundStarted: isPausing = false
        case .failed:
            hasFailed = true
            isPausing = false
        default: break
        }
    }
}

/// Checks that reads continue while `apply` waits for a sync.
struct ReadsDuringSyncCheck {
    private let store: ConformanceStore
    private let suite: ConformanceSuite

    init(_ store: ConformanceStore) {
        self.store = store
        suite = store.suite
    }

    func run() throws {
        let scratch = try ScratchDirectory(in: suite.temporaryFolder)
        let directory = try scratch.makeEmptySubdirectory("store")
        let observer = SyncPausingObserver(try suite.makeRecorder(for: directory))
        let (marks, termination, errorOutput) = try TracedRun.runUnchecked(
            suite.worker, suite.job(.concurrentReads, in: directory), outputPathPrefix: "\(scratch.path)/worker",
            observer)
        guard !observer.isPausing || !termination.timedOut else {
            throw ConformanceFailure(
                Mistake.readsWait.explaining(
                    """
                    a read waits for the disk: while \(observer.lastPausedSync) of a batch was blocked, no round of reads \
                    completed within \(WorkerJob.Kind.concurrentReads.timeoutSeconds) s (if the machine was stalled, rerun \
                    the case)
                    """))
        }
        _ = try WorkerOutcome.check(marks, termination, errorOutput)
        guard observer.pausedSyncCount > 0 else { throw ConformanceSkip("no sync of a batch was seen") }
    }
}
