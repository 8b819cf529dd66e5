import KVRedisCommands
import KVRedisExecutor

/// The report of one (P)SUBSCRIBE or (P)UNSUBSCRIBE to the executor. The confirmations wait for it, so that a later
/// PUBLISH at any node sees the change.
final class Announcement {
    let confirmations: Bytes
    private(set) var isStarted: Bool = false
    private(set) var isDone: Bool = false
    private let topics: [Topic]
    private let precedesWrites: Bool

    /// - Parameter precedesWrites: whether the listener's later writes wait for it too.
    init(_ topics: [Topic], confirmations: Bytes, precedesWrites: Bool) {
        (self.topics, self.confirmations, self.precedesWrites) = (topics, confirmations, precedesWrites)
    }

    /// - Parameter onDone: not called if it is done when this returns.
    func start(with client: DatabaseClient, onDone: @escaping () -> Void) {
        client.announce(topics, precedesWrites: precedesWrites) { [self] in
            isDone = true
            if isStarted { onDone() }
        }
        isStarted = true
    }
}
