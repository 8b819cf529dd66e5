import KVServer
import Synchronization

/// Prints one line per phase on standard error, and a progress bar if standard error is a terminal. Thread-safe.
final class CompareProgress: Sendable {
    private let bar = Mutex(ProgressBar())

    func show(_ name: String, fraction: Double) { bar.locked { $0.show(name, fraction: fraction) } }

    func note(_ text: String) {
        bar.locked { bar in
            bar.erase()
            Output.note(text)
        }
    }

    func end() { bar.locked { $0.erase() } }
}
