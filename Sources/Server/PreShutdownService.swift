import Glibc
import Logging
import ServiceLifecycle
import UnixSignals

/// A service that waits until graceful shutdown begins, and then runs `work`. Use it for shutdown steps that need all
/// other services to be still running.
struct PreShutdownService: Service {
    let work: @Sendable () async -> Void

    func run() async throws {
        do { try await gracefulShutdown() } catch is CancellationError { return }
        await work()
    }
}

/// Makes the process exit without a clean shutdown when it receives a second SIGTERM or SIGINT. The next start recovers
/// the acknowledged writes from the journal.
enum ForcedExit {
    /// Signals within this interval of the first one belong to the same stop request. One request can arrive twice,
    /// because a supervisor signals the whole process group, and `kv up` also signals each process that it started.
    private static let debounceInterval = Duration.milliseconds(250)

    /// Exits the process on the second signal. Returns when the task is cancelled.
    static func exitOnSecondSignal(_ logger: Logger) async {
        var firstSignalAt: ContinuousClock.Instant?
        for await signal in await UnixSignalsSequence(trapping: .sigterm, .sigint) {
            guard let firstSignalAt else {
                firstSignalAt = .now
                continue
            }
            guard ContinuousClock.now - firstSignalAt >= debounceInterval else { continue }
            logger.warning("second signal received, exiting immediately", metadata: ["signal": "\(signal)"])
            _exit(128 + signal.rawValue)
        }
    }
}
