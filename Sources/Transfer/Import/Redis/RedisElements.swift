#if Redis
import KVRedisCommands

/// Consecutive elements of a Redis value, with the commands that read, write and compare them.
struct RedisElements: Sendable {
    /// The maximum number of elements in a chunk. Together with `maximumBytes`, it keeps the write of a chunk well
    /// within the target server's limits for one command, even if each element changes different storage pages.
    static let maximumCount = 500
    static let maximumBytes = 1 << 20

    let type: ValueType
    /// The elements. Each has the parts that `type` requires: a value (string, list or set), a field and its value
    /// (hash), a member and its score (sorted set), or an ID followed by fields and values (stream).
    let elements: [[Bytes]]
    /// The index of the first element in the whole value.
    let offset: Int

    var size: Int { elements.reduce(0) { $0 + Self.size(of: $1) } }

    private static func size(of element: [Bytes]) -> Int { element.reduce(0) { $0 + $1.count } }

    /// The elements, split into chunks that fit `maximumCount` and `maximumBytes`. An element over `maximumBytes` is a
    /// chunk of its own.
    var chunks: [RedisElements] {
        var chunks: [RedisElements] = []
        var remaining = elements[...]
        while !remaining.isEmpty {
            var bytes = 0
            let fitting = remaining.prefix(Self.maximumCount).prefix { element in
                bytes += Self.size(of: element)
                return bytes <= Self.maximumBytes
            }
            let chunk = remaining.prefix(max(1, fitting.count))
            chunks.append(RedisElements(type: type, elements: Array(chunk), offset: offset + chunk.startIndex))
            remaining = remaining.dropFirst(chunk.count)
        }
        return chunks
    }

    func insertCommands(to key: Bytes) -> [RedisCommand] {
        switch type {
        case .string: [RedisCommand("SET", key) + elements.joined()]
        case .list: [RedisCommand("RPUSH", key) + elements.joined()]
        case .set: [RedisCommand("SADD", key) + elements.joined()]
        case .hash: [RedisCommand("HSET", key) + elements.joined()]
        case .zset: [RedisCommand("ZADD", key) + elements.flatMap { $0.reversed() }]
        case .stream: elements.map { RedisCommand("XADD", key) + $0 }
        }
    }

    /// The command that reads the corresponding elements on another server.
    func lookupCommand(in key: Bytes) -> RedisCommand {
        let identifiers = elements.compactMap(\.first)
        return switch type {
        case .string: RedisCommand("GET", key)
        case .list: RedisCommand("LRANGE", key, Bytes(decimal: offset), Bytes(decimal: offset + elements.count - 1))
        case .set: RedisCommand("SMISMEMBER", key) + identifiers
        case .hash: RedisCommand("HMGET", key) + identifiers
        case .zset: RedisCommand("ZMSCORE", key) + identifiers
        case .stream:
            RedisCommand(
                "XRANGE", key, identifiers.first ?? [], Bytes("+"), Bytes("COUNT"), Bytes(decimal: elements.count))
        }
    }

    /// Whether `reply`, the reply to `lookupCommand`, contains the same elements as this chunk.
    func matches(_ reply: Reply) throws -> Bool {
        guard reply != RedisReplyParser.oversizedReply else { return false }
        try reply.requireSuccess()
        let values = elements.compactMap(\.last)
        switch type {
        case .string: return [reply] == values.map(Reply.bulk)
        case .list, .hash: return reply == .array(values.map(Reply.bulk))
        case .set: return reply == .array(values.map { _ in .integer(1) })
        // Compare scores as numbers, because Redis versions print the same score differently.
        case .zset:
            return try reply.items().map { $0 == .null ? nil : try $0.bytes().asDouble } == values.map(\.asDouble)
        case .stream: return try reply.items().map(Self.streamEntry) == elements
        }
    }

    static func streamEntry(_ reply: Reply) throws -> [Bytes] {
        let (id, fields) = try reply.pair()
        return try ([id] + fields.items()).map { try $0.bytes() }
    }
}

extension ValueType {
    /// Returns the command that counts the elements of `key`. A string counts as one element.
    func lengthCommand(of key: Bytes) -> RedisCommand {
        switch self {
        case .string: RedisCommand("EXISTS", key)
        case .list: RedisCommand("LLEN", key)
        case .set: RedisCommand("SCARD", key)
        case .hash: RedisCommand("HLEN", key)
        case .zset: RedisCommand("ZCARD", key)
        case .stream: RedisCommand("XLEN", key)
        }
    }
}
#endif
