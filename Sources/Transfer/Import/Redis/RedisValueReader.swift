#if Redis
import KVRedisCommands

/// Reads one key's value from the source Redis server page by page, in bounded memory.
struct RedisValueReader {
    /// Thrown when a reply exceeds `Budget.small`, so the value must be read with `Budget.large`.
    struct OverBudget: Error {}

    /// The size limit of a reply, in bytes. An import copies many values concurrently with the small limit, and one
    /// value at a time with the large limit.
    enum Budget: Int {
        case small = 262_144
        case large = 33_554_432
    }

    private let source: RedisConnection
    private let key: Bytes
    private let type: ValueType
    private let budget: Budget
    private let valueLimit: Int
    private var elementsPerPage: Int
    /// A scan cursor or the next stream ID; `nil` at the end.
    private var cursor: Bytes? = Bytes("0")
    /// The number of elements read so far. `bytesRead` is their total size in bytes.
    private(set) var elementsRead = 0
    private(set) var bytesRead: Int = 0
    private var pagesRead: Int = 0
    private var listDigest: Hasher = Hasher()
    private var pendingChunks: [RedisElements] = []

    /// Creates a reader for the value of `key`.
    /// - Parameter valueLimit: the size of the largest string or element that the target accepts, in bytes.
    init(_ source: RedisConnection, key: Bytes, type: ValueType, budget: Budget, valueLimit: Int) {
        self.source = source
        self.key = key
        self.type = type
        self.budget = budget
        self.valueLimit = valueLimit
        elementsPerPage = budget == .small ? RedisElements.maximumCount : 8
    }

    /// Reads the whole list with one command, and therefore atomically. Call it before `next`.
    /// - Returns: `false` if the list is too large for that.
    mutating func readWholeList() async throws -> Bool {
        let command: RedisCommand = RedisCommand("LRANGE", key, Bytes("0"), Bytes("-1"))
        let reply: Reply = try await source.call(command, replyBudget: budget.rawValue)
        guard reply != RedisReplyParser.oversizedReply else {
            guard budget == .large else { throw OverBudget() }
            return false
        }
        try acceptPage(try reply.items().map { [try $0.bytes()] })
        cursor = nil
        return true
    }

    /// Whether the elements that were read still match the source. Only a list that took several pages is checked, by
    /// reading it again. Lists are read by index, so a concurrent pop or trim can shift elements from a later page to
    /// an earlier page without changing the length.
    func stillMatchesSource() async throws -> Bool {
        guard type == .list, pagesRead > 1 else { return true }
        var secondReader: RedisValueReader = RedisValueReader(
            source, key: key, type: type, budget: budget, valueLimit: valueLimit)
        while try await secondReader.next() != nil {}
        return secondReader.listDigest.finalize() == listDigest.finalize()
    }

    /// Returns the next chunk, which is never empty, or `nil` at the end. A chunk is a part of a page that is small
    /// enough to write with one command. An element of a set, hash or sorted set may be returned twice.
    mutating func next() async throws -> RedisElements? {
        while pendingChunks.isEmpty, let cursor {
            let reply = try await source.call(command(at: cursor), replyBudget: budget.rawValue)
            guard reply != RedisReplyParser.oversizedReply else {
                guard budget == .large else { throw OverBudget() }
                guard elementsPerPage > 1, type != .string else { throw valueTooLargeError }
                elementsPerPage = max(1, elementsPerPage / 8)
                continue
            }
            try acceptPage(try elements(in: reply))
        }
        return pendingChunks.popLast()
    }

    private mutating func acceptPage(_ elements: [[Bytes]]) throws {
        let page = RedisElements(type: type, elements: elements, offset: elementsRead)
        guard page.elements.joined().allSatisfy({ $0.count <= valueLimit }) else { throw valueTooLargeError }
        (elementsRead, bytesRead, pagesRead) = (elementsRead + elements.count, bytesRead + page.size, pagesRead + 1)
        if type == .list {
            for element in elements.joined() {
                listDigest.combine(element.count)
                element.withUnsafeBytes { listDigest.combine(bytes: $0) }
            }
        }
        pendingChunks = page.chunks.reversed()
        let fittingCount = RedisElements.maximumBytes * page.elements.count / max(1, page.size)
        elementsPerPage = max(1, min(fittingCount, 8 * elementsPerPage, RedisElements.maximumCount))
    }

    private var valueTooLargeError: RedisConnection.Rejection {
        let part = type == .string ? "its value" : "one of its elements"
        return RedisConnection.Rejection(
            message: "\(part) exceeds the limit of \(valueLimit) bytes (max_redis_value_bytes)")
    }

    private func command(at cursor: Bytes) -> RedisCommand {
        let count = [Bytes("COUNT"), Bytes(decimal: elementsPerPage)]
        return switch type {
        case .string: RedisCommand("GET", key)
        case .list:
            RedisCommand(
                "LRANGE", key, Bytes(decimal: elementsRead), Bytes(decimal: elementsRead + elementsPerPage - 1))
        case .set: RedisCommand("SSCAN", key, cursor) + count
        case .hash: RedisCommand("HSCAN", key, cursor) + count
        case .zset: RedisCommand("ZSCAN", key, cursor) + count
        case .stream: RedisCommand("XRANGE", key, cursor, Bytes("+")) + count
        }
    }

    /// Extracts the elements from a reply, and advances the cursor.
    private mutating func elements(in reply: Reply) throws -> [[Bytes]] {
        switch type {
        case .string:
            cursor = nil
            return reply == .null ? [] : [[try reply.bytes()]]
        case .list:
            let values = try reply.items().map { [try $0.bytes()] }
            if values.count < elementsPerPage { cursor = nil }
            return values
        case .stream:
            let entries = try reply.items().map(RedisElements.streamEntry)
            cursor = entries.count < elementsPerPage ? nil : try Self.streamID(after: entries.last?.first ?? [])
            return entries
        case .set, .hash, .zset:
            let (next, items) = try reply.pair()
            cursor = try next.bytes() == Bytes("0") ? nil : try next.bytes()
            let (parts, width) = (try items.items().map { try $0.bytes() }, type == .set ? 1 : 2)
            guard parts.count.isMultiple(of: width) else { throw Reply.unexpectedReplyError }
            return stride(from: 0, to: parts.count, by: width).map { Array(parts[$0..<$0 + width]) }
        }
    }

    /// Returns the smallest stream ID after `id`. It is computed here because an exclusive range would need Redis 6.2.
    private static func streamID(after id: Bytes) throws -> Bytes? {
        let parts = id.text.split(separator: "-").compactMap { UInt64($0) }
        guard parts.count == 2 else { throw Reply.unexpectedReplyError }
        if parts[1] < .max { return Bytes("\(parts[0])-\(parts[1] + 1)") }
        return parts[0] < .max ? Bytes("\(parts[0] + 1)-0") : nil
    }
}
#endif
