import KVRedisCommands
import KVRedisExecutor

/// What a connection's commands reveal about its client.
struct SessionActivity {
    /// All that StackExchange.Redis sends to a Sentinel. To a master, it sends CLIENT and CONFIG first.
    private static let sentinelCommands: Set<String> = [
        "auth", "hello", "info", "ping", "psubscribe", "punsubscribe", "role", "sentinel", "subscribe", "unsubscribe",
    ]

    private var hasListedMasters: Bool = false
    private var hasUsedDatabase: Bool = false

    /// Whether INFO reports `redis_mode:sentinel`. StackExchange.Redis requires that of a Sentinel and must not get it
    /// from a master, but here both have the same port.
    var isSentinelClient: Bool { hasListedMasters && !hasUsedDatabase }

    mutating func note(_ call: Request.Call) {
        guard !hasUsedDatabase else { return }
        let name: String = call.command.name
        hasUsedDatabase = !Self.sentinelCommands.contains(name)
        if name == "sentinel", call.arguments[1].keyword == "masters" { hasListedMasters = true }
    }
}
