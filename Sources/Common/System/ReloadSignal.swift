import Glibc
import Synchronization

/// Handles SIGHUP, with which operators make a server reload its files.
package enum ReloadSignal {
    private static let receivedCount = Atomic(0)

    /// The number of signals received. It stays 0 unless `install` was called.
    package static var count: Int { receivedCount.load(ordering: .relaxed) }

    /// Installs a handler that counts the signal instead of exiting. Does nothing if the application has already
    /// installed a handler.
    package static func install() {
        var action = sigaction()
        sigaction(SIGHUP, nil, &action)
        // Also install the handler if the signal is ignored: `nohup` ignores it only to keep the process alive.
        let isIgnored: Bool = unsafeBitCast(action.__sigaction_handler, to: Int.self) == 1
        guard action.__sigaction_handler.sa_handler == nil || isIgnored else { return }
        // Initialize the counter now, because lazy initialization is not safe inside a signal handler.
        _ = count
        signal(SIGHUP) { _ in ReloadSignal.receivedCount.add(1, ordering: .relaxed) }
    }
}
