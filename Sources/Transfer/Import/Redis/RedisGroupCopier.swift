#if Redis
import KVRedisCommands

/// Copies and compares the parts of a Redis stream other than its entries: counters, consumer groups, consumers and
/// pending entries.
///
/// A group's position is read before its pending entries. An entry that the source delivers between the two reads is
/// therefore delivered again, and never skipped.
struct RedisGroupCopier: Sendable {
    private typealias Fields = [Bytes: Reply]

    private struct PendingEntry {
        let id: Bytes
        let consumer: Bytes
        let idleTime: Int64
        let deliveryCount: Int64

        init(_ reply: Reply) throws {
            let row: [Reply] = try reply.items()
            guard row.count >= 4 else { throw Reply.unexpectedReplyError }
            id = try row[0].bytes()
            consumer = try row[1].bytes()
            idleTime = try row[2].integer()
            deliveryCount = try row[3].integer()
        }

        var comparedFields: [Bytes] { [id, consumer, Bytes(decimal: deliveryCount)] }
    }

    /// The size limit for replies. It is large because XINFO STREAM includes two stream entries.
    private static let maximumReplyBytes: Int = RedisValueReader.Budget.large.rawValue

    let source: RedisConnection
    let target: RedisConnection
    let key: Bytes

    /// Whether the source accepts XINFO, without which the stream's groups cannot be read.
    func canReadGroups() async throws -> Bool {
        let command = RedisCommand("XINFO", Bytes("GROUPS"), key)
        return try await source.call(command, replyBudget: Self.maximumReplyBytes).errorCode == nil
    }

    /// Copies the stream's counters and groups to a temporary key on the target.
    /// - Parameters:
    ///   - temporaryKey: the key that already holds the stream's entries. It does not exist if the stream is empty.
    ///   - length: the number of entries in the stream.
    func copy(to temporaryKey: Bytes, length: Int64) async throws {
        let stream: Fields = try Self.fields(await info(at: source, "STREAM"))
        // Redis versions before 7.0 do not report these counters.
        let entriesAdded: Int64 = max(try stream[Bytes("entries-added")]?.integer() ?? 0, length)
        let maxDeletedID: Bytes = try stream[Bytes("max-deleted-entry-id")]?.bytes() ?? Bytes("0")
        let creation: RedisCommand =
            RedisCommand("XADD", temporaryKey) + ["MAXLEN", "0", "0-1", "", ""].map { Bytes($0) }
        let counters: RedisCommand = RedisCommand(
            "XSETID", temporaryKey, try Self.field("last-generated-id", in: stream), Bytes("ENTRIESADDED"),
            Bytes(decimal: entriesAdded), Bytes("MAXDELETEDID"), maxDeletedID)
        try await write(length == 0 ? [creation, counters] : [counters], to: temporaryKey)
        for group in try await info(at: source, "GROUPS").items().map(Self.fields) {
            try await copy(group, to: temporaryKey)
        }
    }

    private func copy(_ group: Fields, to temporaryKey: Bytes) async throws {
        let name: Bytes = try Self.field("name", in: group)
        var creation: RedisCommand = RedisCommand(
            "XGROUP", Bytes("CREATE"), temporaryKey, name, try Self.field("last-delivered-id", in: group))
        if case .integer(let read)? = group[Bytes("entries-read")], read >= 0 {
            creation += [Bytes("ENTRIESREAD"), Bytes(decimal: read)]
        }
        let consumers: [RedisCommand] = try await info(at: source, "CONSUMERS", name).items().map {
            RedisCommand(
                "XGROUP", Bytes("CREATECONSUMER"), temporaryKey, name, try Self.field("name", in: Self.fields($0)))
        }
        try await write([creation] + consumers, to: temporaryKey)
        var cursor: Bytes? = Bytes("-")
        while let start = cursor {
            let page: [PendingEntry] = try await readPendingEntries(at: source, name, from: start)
            let claims: [RedisCommand] = page.map { entry in
                RedisCommand(
                    "XCLAIM", temporaryKey, name, entry.consumer, Bytes("0"), entry.id, Bytes("FORCE"), Bytes("JUSTID"),
                    Bytes("IDLE"), Bytes(decimal: entry.idleTime), Bytes("RETRYCOUNT"),
                    Bytes(decimal: entry.deliveryCount)
                )
            }
            try await write(claims, to: temporaryKey)
            cursor = Self.nextPageStart(after: page)
        }
    }

    /// Whether the target's key has the same groups, at the same positions and with the same pending entries.
    func matchesTarget() async throws -> Bool {
        let groups: [[Bytes]] = try await groupPositions(at: source)
        guard try await groupPositions(at: target) == groups else { return false }
        for name in groups.map({ $0[0] }) {
            var cursor: Bytes? = Bytes("-")
            while let start = cursor {
                let page: [PendingEntry] = try await readPendingEntries(at: source, name, from: start)
                cursor = Self.nextPageStart(after: page)
                let end: Bytes? = cursor == nil ? nil : page.last?.id
                let copies: [PendingEntry] = try await readPendingEntries(at: target, name, from: start, through: end)
                guard try await pendingEntriesMatch(page, copies) else { return false }
            }
        }
        return true
    }

    /// Whether the pending entries match. XCLAIM cannot recreate a pending entry whose stream entry was deleted, so
    /// only such entries may be missing from `copies`.
    private func pendingEntriesMatch(_ originals: [PendingEntry], _ copies: [PendingEntry]) async throws -> Bool {
        let copied: Set<Bytes> = Set(copies.map(\.id))
        guard originals.filter({ copied.contains($0.id) }).map(\.comparedFields) == copies.map(\.comparedFields) else {
            return false
        }
        for entry in originals where !copied.contains(entry.id) {
            guard try await target.call(RedisCommand("XRANGE", key, entry.id, entry.id)) == .array([]) else {
                return false
            }
        }
        return true
    }

    /// Returns `[name, last delivered ID]` for each group.
    private func groupPositions(at server: RedisConnection) async throws -> [[Bytes]] {
        try await info(at: server, "GROUPS").items().map(Self.fields).map {
            [try Self.field("name", in: $0), try Self.field("last-delivered-id", in: $0)]
        }
    }

    private func info(at server: RedisConnection, _ subject: String, _ arguments: Bytes...) async throws -> Reply {
        try await server.call(
            RedisCommand("XINFO", Bytes(subject), key) + arguments, replyBudget: Self.maximumReplyBytes)
    }

    /// Reads one page of pending entries. If `end` is given, requests one entry more than a full page, so that a
    /// comparison notices if this server has extra entries in the range.
    private func readPendingEntries(
        at server: RedisConnection, _ group: Bytes, from start: Bytes, through end: Bytes? = nil
    )
        async throws -> [PendingEntry]
    {
        let count: Bytes = Bytes(decimal: RedisElements.maximumCount + (end == nil ? 0 : 1))
        let command: RedisCommand = RedisCommand("XPENDING", key, group, start, end ?? Bytes("+"), count)
        return try await server.call(command, replyBudget: Self.maximumReplyBytes).items().map(PendingEntry.init)
    }

    private func write(_ commands: [RedisCommand], to temporaryKey: Bytes) async throws {
        for start in stride(from: 0, to: commands.count, by: RedisElements.maximumCount) {
            let part: [RedisCommand] = Array(commands[start...].prefix(RedisElements.maximumCount))
            let expiry: RedisCommand = RedisCommand("EXPIRE", temporaryKey, RedisKeyCopier.temporaryKeyTTLSeconds)
            for reply in try await target.transaction(part + [expiry]) { try reply.requireSuccess() }
        }
    }

    /// The start ID of the next page; `nil` after the last page. Pages overlap by one entry, because exclusive ranges
    /// would need Redis 6.2.
    private static func nextPageStart(after page: [PendingEntry]) -> Bytes? {
        page.count < RedisElements.maximumCount ? nil : page.last?.id
    }

    private static func fields(_ reply: Reply) throws -> Fields {
        let items: [Reply] = try reply.items()
        return Dictionary(
            try stride(from: 1, to: items.count, by: 2).map { (try items[$0 - 1].bytes(), items[$0]) },
            uniquingKeysWith: { first, _ in first })
    }

    private static func field(_ name: String, in fields: Fields) throws -> Bytes {
        guard let value = fields[Bytes(name)] else { throw Reply.unexpectedReplyError }
        return try value.bytes()
    }
}
#endif
