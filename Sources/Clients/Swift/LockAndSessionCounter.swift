internal import Synchronization

/// Counts the calls of `withLock` and `withSession` that have not returned. An embedded node waits for these calls
/// before it stops, because they need the node to release their keys.
package final class LockAndSessionCounter: Sendable {
    private let running = Atomic(0)

    package init() {}

    package var count: Int { running.load(ordering: .relaxed) }

    func increment() { running.add(1, ordering: .relaxed) }
    func decrement() { running.subtract(1, ordering: .relaxed) }
}
