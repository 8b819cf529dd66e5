/// The XINFO command, which describes a stream, its consumer groups or a group's consumers.
struct StreamInfo {
    static let command: Command = Command("xinfo", -2, keys: .range(first: 2, last: 2), run)

    private typealias Fields = [(name: String, value: Reply)]

    private static let subcommands: Subcommands = Subcommands([
        ("stream", -3, "<key> [FULL [COUNT <count>]]"), ("groups", 3, "<key>"), ("consumers", 4, "<key> <group>"),
    ])
    private static let defaultLimit: Int = 10

    private let stream: EntryStream
    private let progress: StreamProgress
    private let context: CommandContext

    private static func run(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let name: String = try subcommands.validatedName(in: arguments)
        guard name != "help" else { return subcommands.help(arguments) }
        let stream: EntryStream = try EntryStream(arguments[2], context)
        guard stream.exists else { throw CommandError.noSuchKey }
        let info: StreamInfo = StreamInfo(stream: stream, progress: try StreamProgress(stream), context: context)
        switch (name, arguments.dropFirst(3).map(\.keyword)) {
        case ("groups", _): return try info.arrayReply(ConsumerGroup.all(of: stream), info.summary)
        case ("consumers", _): return try info.consumers(of: .open(arguments[3], of: stream))
        case (_, []): return try info.summary()
        case (_, ["full"]): return try info.details(limit: defaultLimit)
        case (_, let options) where options.dropLast() == ["full", "count"]:
            let count: Int64 = try arguments[5].integer()
            return try info.details(limit: count == 0 ? .max : count < 0 ? defaultLimit : Int(count))
        default: throw Subcommands.syntaxError(arguments)
        }
    }

    /// The fields that report the stream's counters. The `radix-tree-` fields report page counts, because streams are
    /// B-trees here.
    private var counterFields: Fields {
        [
            ("length", .count(stream.count)), ("radix-tree-keys", .count(stream.pageCount)),
            ("radix-tree-nodes", .count(stream.pageCount + 1)), ("last-generated-id", .bulk(stream.lastID.text)),
            ("max-deleted-entry-id", .bulk(stream.metadata.maxDeletedID.text)),
            ("entries-added", .integer(stream.metadata.entriesAdded)),
            ("recorded-first-entry-id", .bulk(progress.firstID.text)),
        ]
    }

    /// Returns the fields that describe a group's progress. The lag is exact, because the tree counts the entries.
    /// Redis only estimates it from counters, which become inaccurate when entries are deleted.
    private func progressFields(of group: ConsumerGroup) throws -> Fields {
        [
            ("last-delivered-id", .bulk(group.lastDeliveredID.text)),
            ("entries-read", group.entriesRead.map(Reply.integer) ?? .null),
            ("lag", .count(try group.undeliveredRanks().count)),
        ]
    }

    private func summary() throws -> Reply {
        let entry: (Int) throws -> Reply = { try stream.count == 0 ? .null : stream.entry(stream.id(at: $0)) ?? .null }
        return Self.mapReply(
            counterFields + [
                ("groups", .count(try stream.groupTree.ranks(under: GroupTree.groupNamePrefix).count)),
                ("first-entry", try entry(0)), ("last-entry", try entry(stream.count - 1)),
            ])
    }

    private func summary(of group: ConsumerGroup) throws -> Reply {
        let counts: Fields = [
            ("name", .bulk(group.name)), ("consumers", .count(try group.consumerCount())),
            ("pending", .count(try group.pendingRanks().count)),
        ]
        return Self.mapReply(try counts + progressFields(of: group))
    }

    private func consumers(of group: ConsumerGroup) throws -> Reply {
        let millisecondsSince: (UInt64) -> Reply = { .integer(Int64(clamping: context.now - min($0, context.now))) }
        return try arrayReply(group.consumers()) { consumer in
            Self.mapReply([
                ("name", .bulk(consumer.name)), ("pending", .count(try group.pendingRanks(of: consumer).count)),
                ("idle", millisecondsSince(consumer.seenAt)),
                ("inactive", consumer.activeAt == 0 ? .integer(-1) : millisecondsSince(consumer.activeAt)),
            ])
        }
    }

    /// The reply to XINFO STREAM FULL.
    /// - Parameter limit: the maximum length of the list of entries, and of each list of pending entries.
    private func details(limit: Int) throws -> Reply {
        let groups: Reply = try arrayReply(ConsumerGroup.all(of: stream)) { group in
            let consumers: Reply = try arrayReply(group.consumers()) { consumer in
                let times: Fields = [
                    ("name", .bulk(consumer.name)), ("seen-time", .integer(Int64(clamping: consumer.seenAt))),
                    ("active-time", .integer(consumer.activeAt == 0 ? -1 : Int64(clamping: consumer.activeAt))),
                ]
                return Self.mapReply(try times + pendingFields(in: group, of: consumer, limit: limit))
            }
            let groupFields: Fields = try [("name", .bulk(group.name))] + progressFields(of: group)
            return Self.mapReply(
                try groupFields + pendingFields(in: group, of: nil, limit: limit) + [("consumers", consumers)])
        }
        return Self.mapReply(
            counterFields + [("entries", try stream.reply(in: 0..<limit, context)), ("groups", groups)])
    }

    private func pendingFields(in group: ConsumerGroup, of consumer: ConsumerGroup.Consumer?, limit: Int) throws
        -> Fields
    {
        let ranks: Range<Int> = try group.pendingRanks(of: consumer)
        let entries: Reply = try arrayReply(group.pendingEntries(in: ranks.prefix(limit))) { entry in
            var row: [Reply] = [.bulk(entry.id.text)]
            if consumer == nil { row.append(.bulk(try group.name(ofConsumer: entry.consumerNumber))) }
            row += [.integer(Int64(clamping: entry.deliveredAt)), .integer(Int64(bitPattern: entry.deliveryCount))]
            return .array(row)
        }
        return [("pel-count", .count(ranks.count)), ("pending", entries)]
    }

    private func arrayReply<Item>(_ items: [Item], _ describe: (Item) throws -> Reply) throws -> Reply {
        var reply: AggregateReply = try AggregateReply(.array, count: items.count, context)
        for item in items {
            try context.budget.spend(4 * Work.edit)
            try reply.append(describe(item))
        }
        return reply.reply
    }

    private static func mapReply(_ fields: Fields) -> Reply { .map(fields.flatMap { [.text($0.name), $0.value] }) }
}
