import KVProtocols
import KVRedisCommands
import KVRedisExecutor
import KVSystem

/// Implements ROLE and WAIT, and provides the server details that clients check.
enum ServerCommands {
    /// The Redis version that the server reports. Clients use it to decide which commands to send, and some clients
    /// reject versions before 7.
    static let redisVersion = "7.2.4"

    /// The `run_id`: 40 hexadecimal digits, different for each listener and start.
    static func runID(_ listener: Listener) -> String {
        String(SHA256.hexDigest(Array(String(listener.senderID).utf8)).prefix(40))
    }

    /// The reply to ROLE. A listener that cannot reach a quorum presents itself as a Redis replica without a master, so
    /// that health checks and clients reject it.
    static func role(_ listener: Listener) -> Reply {
        guard listener.isCutOffFromQuorum else { return .array([.text("master"), .integer(0), .array([])]) }
        return .array([.text("slave"), .text(""), .integer(0), .text("connect"), .integer(-1)])
    }

    /// Throws if the listener cannot reach a quorum. This makes PING fail.
    static func requireQuorum(_ listener: Listener) throws(CommandError) {
        guard listener.isCutOffFromQuorum else { return }
        throw CommandError(
            code: "LOADING", "this node cannot reach a quorum of the database's replicas; use another node")
    }

    /// Implements WAIT and WAITAOF. Every acknowledged write is already durable on a write quorum, so there is nothing
    /// to wait for.
    static func wait(_ arguments: [Bytes], _ listener: Listener, version: ProtocolVersion) throws -> Action {
        guard try arguments[1...].map({ try $0.integer() }).last ?? 0 >= 0 else {
            throw CommandError("timeout is negative")
        }
        return .deferred { finish in
            listener.countAcknowledgingFollowers { count in
                let reply = arguments.count == 3 ? Reply.count(count) : .array([.integer(1), .count(count)])
                finish(reply.encoded(as: version))
            }
        }
    }
}
