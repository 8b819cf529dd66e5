import KVRedisCommands
import KVSystem
import Synchronization

/// Counts the connections of read-only tokens at all listeners of a node, and keeps some slots free of them.
final class ReadOnlyConnections: Sendable {
    private let counts = Mutex<[String: Int]>([:])

    /// One token may hold half of the node's connections, and all together three quarters.
    func admit(_ token: String, of maximum: Int) throws(CommandError) {
        let isAdmitted = counts.locked { counts in
            guard counts[token, default: 0] < maximum - maximum / 2, counts.values.reduce(0, +) < maximum - maximum / 4
            else { return false }
            counts[token, default: 0] += 1
            return true
        }
        guard isAdmitted else {
            throw CommandError("max number of clients reached for read-only tokens; close some or use another node")
        }
    }

    func release(_ token: String) {
        counts.locked { counts in counts[token] = counts[token].flatMap { $0 > 1 ? $0 - 1 : nil } }
    }
}
