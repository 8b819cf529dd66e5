#if Redis
import KVRedisCommands

/// Copies and compares the parts of a Redis stream other than its entries: counters, consumer groups, consumers and
/// pending entries.
///
/// A group's position is read before its pending entries. An entry that the source delivers between the two reads is
/// therefore delivered again, and never skipped.
struct RedisGroupCopier: Sendable {
    private typealias Fields = [Bytes: Reply]

    private struct Pending {
        let id: Bytes
        let consumer: Bytes
        let idleTime: Int64
        let deliveries: Int64

        init(_ reply: Reply) throws {
            let row: [Reply] = try reply.items()
            guard row.count >= 4 else { throw Reply.unexpected }
            id = try row[0].bytes()
            consumer = try row[1].bytes()
            idleTime = try row[2].integer()
            deliveries = try row[3].integer()
        }

        var state: [Bytes] { [id, consumer, Bytes(decimal: deliveries)] }
    }

    /// The size limit for replies. It is large because XINFO STREAM includes two stream entries.
    private static let replyBytes: Int = RedisValueReader.Budget.large.rawValue

    let source: RedisConnection
    let target: RedisConnection
    let key: Bytes

    /// Returns `nil` if consumer groups can be copied. Otherwise returns the reason why they cannot, and whether the
    /// stream may have any groups.
    func unsupportedReason() async throws -> (cause: String, mayHaveGroups: Bool)? {
        let groups: Reply = try await source.call(RedisCommand("XINFO", Bytes("GROUPS"), key), budget: Self.replyBytes)
        guard groups.errorCode == nil else { return ("the source rejects XINFO", true) }
        let probe: Reply = try await target.call(RedisCommand("XPENDING", RedisKeyCopier.temporaryKey(), Bytes("g")))
        guard probe.errorCode != "NOGROUP" else { return nil }
        return ("upgrade the cluster and run `kv upgrade finish` first", groups != .array([]))
    }

    /// Copies the counters and groups to a temporary key.
    /// - Parameter temporary: the key on the target. It already holds the stream's `length` entries, or does not exist
    ///   if `length` is 0.
    func copy(to temporary: Bytes, length: Int64) async throws {
        let stream: Fields = try Self.fields(await info(at: source, "STREAM"))
        // Redis versions before 7.0 do not report these counters.
        let added: Int64 = max(try stream[Bytes("entries-added")]?.integer() ?? 0, length)
        let deleted: Bytes = try stream[Bytes("max-deleted-entry-id")]?.bytes() ?? Bytes("0")
        let creation: RedisCommand = RedisCommand("XADD", temporary) + ["MAXLEN", "0", "0-1", "", ""].map { Bytes($0) }
        let counters: RedisCommand = RedisCommand(
            "XSETID", temporary, try Self.text("last-generated-id", in: stream), Bytes("ENTRIESADDED"),
            Bytes(decimal: added), Bytes("MAXDELETEDID"), deleted)
        try await write(length == 0 ? [creation, counters] : [counters], to: temporary)
        for group in try await info(at: source, "GROUPS").items().map(Self.fields) {
            try await copy(group, to: temporary)
        }
    }

    private func copy(_ group: Fields, to temporary: Bytes) async throws {
        let name: Bytes = try Self.text("name", in: group)
        var creation: RedisCommand = RedisCommand(
            "XGROUP", Bytes("CREATE"), temporary, name, try Self.text("last-delivered-id", in: group))
        if case .integer(let read)? = group[Bytes("entries-read")], read >= 0 {
            creation += [Bytes("ENTRIESREAD"), Bytes(decimal: read)]
        }
        let consumers: [RedisCommand] = try await info(at: source, "CONSUMERS", name).items().map {
            RedisCommand("XGROUP", Bytes("CREATECONSUMER"), temporary, name, try Self.text("name", in: Self.fields($0)))
        }
        try await write([creation] + consumers, to: temporary)
        var cursor: Bytes? = Bytes("-")
        while let start = cursor {
            let page: [Pending] = try await pending(at: source, name, from: start)
            let claims: [RedisCommand] = page.map { entry in
                RedisCommand(
                    "XCLAIM", temporary, name, entry.consumer, Bytes("0"), entry.id, Bytes("FORCE"), Bytes("JUSTID"),
                    Bytes("IDLE"), Bytes(decimal: entry.idleTime), Bytes("RETRYCOUNT"), Bytes(decimal: entry.deliveries)
                )
            }
            try await write(claims, to: temporary)
            cursor = Self.start(after: page)
        }
    }

    /// Whether the target's key has the same groups, at the same positions and with the same pending entries.
    func isPresent() async throws -> Bool {
        let groups: [[Bytes]] = try await positions(at: source)
        guard try await positions(at: target) == groups else { return false }
        for name in groups.map({ $0[0] }) {
            var cursor: Bytes? = Bytes("-")
            while let start = cursor {
                let page: [Pending] = try await pending(at: source, name, from: start)
                cursor = Self.start(after: page)
                let end: Bytes? = cursor == nil ? nil : page.last?.id
                let copies: [Pending] = try await pending(at: target, name, from: start, through: end)
                guard try await pendingEntriesMatch(page, copies) else { return false }
            }
        }
        return true
    }

    /// Whether the pending entries match. XCLAIM cannot recreate a pending entry whose stream entry was deleted, so
    /// only such entries may be missing from `copies`.
    private func pendingEntriesMatch(_ originals: [Pending], _ copies: [Pending]) async throws -> Bool {
        let copied: Set<Bytes> = Set(copies.map(\.id))
        guard originals.filter({ copied.contains($0.id) }).map(\.state) == copies.map(\.state) else { return false }
        for entry in originals where !copied.contains(entry.id) {
            guard try await target.call(RedisCommand("XRANGE", key, entry.id, entry.id)) == .array([]) else {
                return false
            }
        }
        return true
    }

    private func positions(at server: RedisConnection) async throws -> [[Bytes]] {
        try await info(at: server, "GROUPS").items().map(Self.fields).map {
            [try Self.text("name", in: $0), try Self.text("last-delivered-id", in: $0)]
        }
    }

    private func info(at server: RedisConnection, _ subject: String, _ arguments: Bytes...) async throws -> Reply {
        try await server.call(RedisCommand("XINFO", Bytes(subject), key) + arguments, budget: Self.replyBytes)
    }

    /// Reads one page of pending entries. If `end` is given, requests one entry more than a full page, so that a
    /// comparison notices if this server has extra entries in the range.
    private func pending(at server: RedisConnection, _ group: Bytes, from start: Bytes, through end: Bytes? = nil)
        async throws -> [Pending]
    {
        let count: Bytes = Bytes(decimal: RedisElements.maximumCount + (end == nil ? 0 : 1))
        let command: RedisCommand = RedisCommand("XPENDING", key, group, start, end ?? Bytes("+"), count)
        return try await server.call(command, budget: Self.replyBytes).items().map(Pending.init)
    }

    private func write(_ commands: [RedisCommand], to temporary: Bytes) async throws {
        for start in stride(from: 0, to: commands.count, by: RedisElements.maximumCount) {
            let part: [RedisCommand] = Array(commands[start...].prefix(RedisElements.maximumCount))
            let expiry: RedisCommand = RedisCommand("EXPIRE", temporary, RedisKeyCopier.temporaryKeyTTLSeconds)
            for reply in try await target.transaction(part + [expiry]) { try reply.requireSuccess() }
        }
    }

    /// The start ID of the next page; `nil` after the last page. Pages overlap by one entry, because exclusive ranges
    /// would need Redis 6.2.
    private static func start(after page: [Pending]) -> Bytes? {
        page.count < RedisElements.maximumCount ? nil : page.last?.id
    }

    private static func fields(_ reply: Reply) throws -> Fields {
        let items: [Reply] = try reply.items()
        return Dictionary(
            try stride(from: 1, to: items.count, by: 2).map { (try items[$0 - 1].bytes(), items[$0]) },
            uniquingKeysWith: { first, _ in first })
    }

    private static func text(_ name: String, in fields: Fields) throws -> Bytes {
        guard let value = fields[Bytes(name)] else { throw Reply.unexpected }
        return try value.bytes()
    }
}
#endif
