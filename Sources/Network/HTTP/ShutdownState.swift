internal import Synchronization

/// Tracks whether a server is about to shut down, and how many of its sockets are open. Once shutdown has begun, every
/// response closes its connection, so that clients have no open connections left when the server stops.
final class ShutdownState: Sendable {
    private let hasBegun = Atomic<Bool>(false)
    private let socketCount = Atomic(0)

    var isShuttingDown: Bool { hasBegun.load(ordering: .relaxed) }

    func begin() { hasBegun.store(true, ordering: .relaxed) }

    var openSocketCount: Int { socketCount.load(ordering: .relaxed) }

    func socketOpened() { socketCount.add(1, ordering: .relaxed) }

    func socketClosed() { socketCount.subtract(1, ordering: .relaxed) }

    /// Waits up to 5 s for all sockets to close. Hummingbird does not wait for connections that arrived at the last
    /// moment, and exiting would reset them. The wait ignores cancellation, because a node that restarts within the
    /// same process binds the same port immediately afterwards.
    func waitForSocketsToClose() async {
        await Task {
            let deadline = ContinuousClock.now + .seconds(5)
            while socketCount.load(ordering: .relaxed) > 0, ContinuousClock.now < deadline {
                do { try await Task.sleep(for: .milliseconds(5)) } catch { return }
            }
        }.value
    }
}
