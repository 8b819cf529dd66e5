import KVProtocols

/// Runs a node's `Scrubber` on a dedicated thread, separate from the flusher's.
///
/// The scrub is kept in the background by its rate limit, not by a low thread priority, because a thread that seldom
/// gets a CPU would hold the backend's locks while it waits for a CPU.
///
/// `@unchecked Sendable`: only the thread that runs the steps touches `scrubber`, `delayMilliseconds` and `hasEnded`;
/// `thread` is set before `init` returns; all other mutable state is behind the monitor.
final class ScrubThread: StorageWorker, @unchecked Sendable {
    private struct State {
        var isStopping = false
        var isPaused = false
        var metrics: ScrubMetrics
    }

    private let monitor: Monitor<State>
    /// Returns a monotonic time in milliseconds.
    private let clock: @Sendable () -> UInt64
    private var scrubber: Scrubber
    /// How long until the next step, in milliseconds.
    private var delayMilliseconds: UInt64 = 0
    private var hasEnded = false
    /// The scrub's thread; `nil` with `WorkerDriver.caller`, where the storage's creator calls `step` itself.
    private var thread: WorkerThread?

    init(
        _ scrubber: Scrubber, driver: WorkerDriver,
        clock: @escaping @Sendable () -> UInt64
    ) throws(StorageError) {
        self.scrubber = scrubber
        self.clock = clock
        monitor = Monitor(State(metrics: scrubber.metrics))
        if driver == .threads { thread = try WorkerThread("kv-scrub") { [self] in run() } }
    }

    /// The statistics as of the last step.
    var metrics: ScrubMetrics { monitor.withState { $0.metrics } }

    /// Pauses reading after the current page, or resumes it.
    func setPaused(_ isPaused: Bool) {
        monitor.update { $0.isPaused = isPaused }
    }

    /// Stops the thread after the current page. Repeating the call is harmless.
    func finish() {
        monitor.update { $0.isStopping = true }
        if let thread { thread.join() } else { run() }
    }

    func step() -> WorkerStep {
        let (isStopping, isPaused) = monitor.withState { ($0.isStopping, $0.isPaused) }
        if isStopping || hasEnded { return .ended }
        if isPaused { return .idle }
        switch scrubber.step(now: clock()) {
        case .worked:
            monitor.withState { [metrics = scrubber.metrics] in $0.metrics = metrics }
            return .worked
        case .wait(let milliseconds):
            delayMilliseconds = milliseconds
            return .retryLater
        case .ended:
            hasEnded = true
            return .ended
        }
    }

    func waitForWork() {
        monitor.wait { $0.isStopping || !$0.isPaused ? () : nil }
    }

    func waitForRetry() {
        _ = monitor.wait(milliseconds: Int(min(delayMilliseconds, 60_000))) { $0.isStopping ? () : nil }
    }
}
