import KVRedisCommands
import KVRedisExecutor

/// Information about a client, inferred from its connection's commands.
struct SessionActivity {
    /// All commands that the StackExchange.Redis client library sends to a Sentinel. When it connects to a master, it
    /// starts with CLIENT and CONFIG, which are not in this set.
    private static let sentinelCommands: Set<String> = [
        "auth", "hello", "info", "ping", "psubscribe", "punsubscribe", "role", "sentinel", "subscribe", "unsubscribe",
    ]

    private static let commandsWithSubcommands: Set<String> = [
        "client", "command", "config", "memory", "pubsub", "script", "sentinel", "slowlog", "xgroup", "xinfo",
    ]

    private var lastCommandName: String = "NULL"
    /// The word after the last command's name, if that word may be a subcommand.
    private var lastSubcommand: Bytes?
    private var hasListedMasters: Bool = false
    private var hasSentNonSentinelCommand: Bool = false

    /// Whether the client treats this listener as a Sentinel, so that INFO reports `redis_mode:sentinel`.
    /// StackExchange.Redis requires that mode from a Sentinel and must not get it from a master, but a listener serves
    /// both roles on the same port.
    var isSentinelClient: Bool { hasListedMasters && !hasSentNonSentinelCommand }

    /// The name of the last command, such as `get` or `client|list`.
    var lastCommand: String {
        guard Self.commandsWithSubcommands.contains(lastCommandName), let word = lastSubcommand?.keyword,
            word.utf8.allSatisfy({ (0x61...0x7A).contains($0) || $0 == UInt8(ascii: "-") })
        else { return lastCommandName }
        return "\(lastCommandName)|\(word)"
    }

    mutating func record(_ call: Request.Call) {
        let name: String = call.command.name
        let mayHaveSubcommand: Bool = call.command.arity < 0 && call.arguments.count > 1 && call.arguments[1].count < 32
        (lastCommandName, lastSubcommand) = (name, mayHaveSubcommand ? call.arguments[1] : nil)
        guard !hasSentNonSentinelCommand else { return }
        hasSentNonSentinelCommand = !Self.sentinelCommands.contains(name)
        if name == "sentinel", call.arguments[1].keyword == "masters" { hasListedMasters = true }
    }
}
