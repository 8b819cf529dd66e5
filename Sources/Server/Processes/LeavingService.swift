import Glibc
import Logging
import ServiceLifecycle
import UnixSignals

/// Waits until the process is told to stop, then does the work that needs everything else to be running.
struct LeavingService: Service {
    let work: @Sendable () async -> Void

    func run() async throws {
        do { try await gracefulShutdown() } catch is CancellationError { return }
        await work()
    }
}

/// A second signal ends the process without a clean stop. The next start finds the acknowledged writes in the journal.
enum SecondSignal {
    /// Signals this soon after the first one were sent together with it: by a supervisor to the whole group and by
    /// `kv up`.
    private static let sameStop = Duration.milliseconds(250)

    /// Ends the process at the second signal; returns when the task is cancelled.
    static func watch(_ logger: Logger) async {
        var first: ContinuousClock.Instant?
        for await signal in await UnixSignalsSequence(trapping: .sigterm, .sigint) {
            guard let first else {
                first = .now
                continue
            }
            guard ContinuousClock.now - first >= sameStop else { continue }
            logger.warning("second signal received, exiting immediately", metadata: ["signal": "\(signal)"])
            _exit(128 + signal.rawValue)
        }
    }
}
