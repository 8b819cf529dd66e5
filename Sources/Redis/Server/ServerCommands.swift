import KVProtocols
import KVRedisCommands
import KVRedisExecutor
import KVSystem

/// ROLE, CONFIG and WAIT, with the fields that clients check.
enum ServerCommands {
    /// Clients choose their commands by this, and some reject versions before 7.
    static let redisVersion = "7.2.4"

    /// 40 hexadecimal digits, different for each listener and start.
    static func runID(_ listener: Listener) -> String {
        String(SHA256.hexadecimal(Array(String(listener.sender).utf8)).prefix(40))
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

    static func config(_ arguments: [Bytes], _ session: Session, _ listener: Listener) throws -> Reply {
        let values: KeyValuePairs<String, any CustomStringConvertible> = [
            "appendonly": "yes", "appendfsync": "always", "save": "", "databases": CommandLimits.databases,
            "maxmemory": 0, "maxmemory-policy": "noeviction", "maxclients": listener.settings.maximumConnections,
            "notify-keyspace-events": "", "proto-max-bulk-len": listener.settings.valueBytes, "timeout": 0,
            "slowlog-log-slower-than": listener.slowLog.threshold, "slowlog-max-len": listener.slowLog.maximumLength,
        ]
        switch (arguments[1].keyword, arguments.count) {
        case ("get", 3...):
            let patterns = arguments[2...].prefix(128).map { Glob(Array($0.keyword.utf8)) }
            let found = values.filter { name, _ in patterns.contains { $0.matches(Array(name.utf8)) } }
            return .map(found.flatMap { [.text($0), .text($1.description)] })
        case ("set", 4...):
            guard session.readOnlyToken == nil else { throw CommandError.noPermission("config|set") }
            try set(arguments[2...], listener)
            return .ok
        default: throw CommandError.unknownSubcommand(arguments)
        }
    }

    /// Applies all settings or none. They last until the node restarts.
    private static func set(_ settings: ArraySlice<Bytes>, _ listener: Listener) throws {
        var (rest, threshold, length) = (settings, listener.slowLog.threshold, listener.slowLog.maximumLength)
        while let name = rest.popFirst()?.keyword {
            guard let value = rest.popFirst() else { throw CommandError.syntax }
            func number(in range: ClosedRange<Int64>) throws -> Int64 {
                if let number = value.asInteger, range.contains(number) { return number }
                throw CommandError("\(name) must be an integer from \(range.lowerBound) to \(range.upperBound)")
            }
            switch name {
            case "slowlog-log-slower-than": threshold = try number(in: -1 ... .max)
            case "slowlog-max-len": length = Int(try number(in: SlowLog.lengths))
            default:
                throw CommandError(
                    "CONFIG SET is not supported for '\(name)'; settings are in the node's configuration file")
            }
        }
        (listener.slowLog.threshold, listener.slowLog.maximumLength) = (threshold, length)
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
