import KVProtocols
import KVRedisCommands
import KVRedisExecutor
import KVSystem
import Synchronization

/// INFO, ROLE, CONFIG and WAIT, with the fields that clients check.
enum ServerCommands {
    /// Clients choose their commands by this, and some reject versions before 7.
    static let redisVersion = "7.2.4"

    /// 40 hexadecimal digits, different for each listener and start.
    static func runID(_ listener: Listener) -> String {
        String(SHA256.hexadecimal(Array(String(listener.sender).utf8)).prefix(40))
    }

    static func info(_ arguments: [Bytes], _ listener: Listener, isSentinel: Bool) -> Reply {
        let uptime = (listener.now - listener.startedAt) / 1_000
        let sections: [(String, KeyValuePairs<String, any CustomStringConvertible>)] = [
            (
                "Server",
                [
                    "redis_version": redisVersion, "server_name": "kvstore",
                    "redis_mode": isSentinel ? "sentinel" : "standalone",
                    "run_id": runID(listener), "tcp_port": listener.settings.port, "uptime_in_seconds": uptime,
                    "uptime_in_days": uptime / 86_400, "arch_bits": Int.bitWidth,
                ]
            ),
            (
                "Clients",
                [
                    "connected_clients": listener.connections.count, "blocked_clients": listener.client.blockedCount,
                    "maxclients": listener.settings.maximumConnections,
                ]
            ),
            (
                "Memory",
                [
                    "used_memory": listener.metrics.bufferBytes.load(ordering: .relaxed), "maxmemory": 0,
                    "maxmemory_policy": "noeviction",
                ]
            ),
            ("Persistence", ["loading": 0, "aof_enabled": 1]),
            (
                "Stats",
                ["total_commands_processed": listener.metrics.commands.load(ordering: .relaxed), "evicted_keys": 0]
            ),
            (
                "Replication",
                listener.isCutOff
                    ? ["role": "slave", "master_link_status": "down", "connected_slaves": 0, "master_repl_offset": 0]
                    : ["role": "master", "connected_slaves": 0, "master_repl_offset": 0]
            ),
            ("Cluster", ["cluster_enabled": 0]),
            // Counting keys takes a scan.
            ("Keyspace", [:]),
        ]
        let wanted = Set(arguments.dropFirst().prefix(128).map(\.keyword))
        let isAll = wanted.isEmpty || !wanted.isDisjoint(with: ["all", "default", "everything"])
        let text = sections.filter { isAll || wanted.contains($0.0.lowercased()) }
            .map { title, fields in "# \(title)\r\n" + fields.map { "\($0):\($1)\r\n" }.joined() }
        return .verbatim(format: Array("txt".utf8), Array(text.joined(separator: "\r\n").utf8))
    }

    /// A listener that is cut off looks like a replica without a master, which no health check or client accepts.
    static func role(_ listener: Listener) -> Reply {
        guard listener.isCutOff else { return .array([.text("master"), .integer(0), .array([])]) }
        return .array([.text("slave"), .text(""), .integer(0), .text("connect"), .integer(-1)])
    }

    /// Fails PING at a listener that is cut off.
    static func checkLinks(_ listener: Listener) throws(CommandError) {
        guard listener.isCutOff else { return }
        throw CommandError(
            code: "LOADING", "this node cannot reach a quorum of the database's replicas; use another node")
    }

    static func config(_ arguments: [Bytes], _ listener: Listener) throws -> Reply {
        let values: KeyValuePairs<String, any CustomStringConvertible> = [
            "appendonly": "yes", "appendfsync": "always", "save": "", "databases": CommandLimits.databases,
            "maxmemory": 0, "maxmemory-policy": "noeviction", "maxclients": listener.settings.maximumConnections,
            "notify-keyspace-events": "", "proto-max-bulk-len": listener.settings.valueBytes, "timeout": 0,
        ]
        switch (arguments[1].keyword, arguments.count) {
        case ("get", 3...):
            let patterns = arguments[2...].prefix(128).map { Glob(Array($0.keyword.utf8)) }
            let found = values.filter { name, _ in patterns.contains { $0.matches(Array(name.utf8)) } }
            return .map(found.flatMap { [.text($0), .text($1.description)] })
        case ("set", 4...):
            throw CommandError("CONFIG SET is not supported; settings are in the node's configuration file")
        default: throw CommandError.unknownSubcommand(arguments)
        }
    }

    /// Every acknowledged write is already durable on a write quorum, so there is nothing to wait for.
    static func wait(_ arguments: [Bytes], _ listener: Listener, version: ProtocolVersion) throws -> Action {
        guard try arguments[1...].map({ try $0.integer() }).last ?? 0 >= 0 else {
            throw CommandError("timeout is negative")
        }
        return .deferred { finish in
            listener.acknowledgingFollowers { count in
                let reply = arguments.count == 3 ? Reply.count(count) : .array([.integer(1), .count(count)])
                finish(reply.encoded(as: version))
            }
        }
    }
}
