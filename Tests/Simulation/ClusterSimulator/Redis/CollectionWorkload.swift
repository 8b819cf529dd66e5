import KVRedisCommands

@testable import KVSimulator

/// Paged collections are filled, deleted, renamed and flushed, and they expire. Every command adds a whole group of
/// members, so a stale or reclaimed page shows as an error or as an incomplete group.
final class CollectionWorkload: RedisWorkload {
    private static let groupSize = 5
    private static let types = [
        (add: "SADD", prefix: "", read: "SMEMBERS", range: ""),
        (add: "RPUSH", prefix: "", read: "LRANGE", range: "0 -1"),
        (add: "HSET", prefix: "", read: "HKEYS", range: ""), (add: "ZADD", prefix: "1", read: "ZRANGE", range: "0 -1"),
    ]

    private unowned let clients: RedisClients
    private let time: Timeline
    private let type: (add: String, prefix: String, read: String, range: String)
    private let keys = ["first", "second"]
    private var reads: [RedisCall] = []

    init(_ clients: RedisClients) {
        self.clients = clients
        time = clients.time
        type = time.random.pick(Self.types)
    }

    func step(at listener: RedisListener) {
        let keys = time.random.shuffled(keys)
        let commands = [
            "\(type.add) \(keys[0]) \(newGroup())", read(keys[0]), "DEL \(keys[0])",
            "PEXPIRE \(keys[0]) \(time.duration(50, 600) / 1_000)", "PERSIST \(keys[0])",
            "RENAME \(keys[0]) \(keys[1])", "COPY \(keys[0]) \(keys[1]) REPLACE", "FLUSHDB",
        ]
        let choice = time.random.pick(weights: [12, 6, 2, 3, 1, 1, 1, 1])
        let call = clients.send(commands[choice], at: listener, database: 1)
        if choice == 1 { reads.append(call) }
    }

    private func read(_ key: String) -> String { "\(type.read) \(key) \(type.range)" }

    private func newGroup() -> String {
        let group = clients.token()
        return (0..<Self.groupSize).map { "\(type.prefix) \($0)/\(group) \(type.add == "HSET" ? "value" : "")" }
            .joined(separator: " ")
    }

    func check() {
        for call in reads + keys.compactMap({ clients.finish(read($0), database: 1) }) {
            let groups = Dictionary(grouping: call.reply?.words ?? []) { $0.dropFirst(2) }
            if groups.values.contains(where: { $0.count != Self.groupSize }) {
                clients.fail(.linearizability, "\(call) has part of a command's members, or has them twice")
            }
        }
    }
}
