/// The XREADGROUP command, which delivers new stream entries to a group's consumer, or redelivers its pending entries.
struct GroupRead {
    /// The `.removal` flag lets consumers read even on a full disk. The command removes no entries.
    static let command: Command = Command("xreadgroup", -7, [.removal, .blocking], keys: .streams) {
        arguments, context in
        var read: GroupRead = try GroupRead(arguments, context)
        return try read.run(arguments)
    }

    private let options: StreamReadOptions
    private let names: (group: Bytes, consumer: Bytes)
    private let context: CommandContext
    private var allowance: DeliveryAllowance

    private init(_ arguments: [Bytes], _ context: CommandContext) throws {
        options = try StreamReadOptions(arguments, allowsGroup: true, now: context.now)
        guard let names = options.groupAndConsumer else { throw CommandError("Missing GROUP option for XREADGROUP") }
        self.names = names
        self.context = context
        allowance = DeliveryAllowance(context)
    }

    private mutating func run(_ arguments: [Bytes]) throws -> Reply {
        var streamReplies: [[Reply]] = []
        for position in options.keyIndices {
            let key: Bytes = arguments[position]
            let group: ConsumerGroup = try .open(
                names.group, at: key, context, errorSuffix: " in XREADGROUP with GROUP option")
            let lastSeenID: StreamID? = try Self.parseLastSeenID(arguments[position + options.keyIndices.count])
            let consumer: ConsumerGroup.Consumer = try group.findOrCreateConsumer(names.consumer, context)
            let entries: [Reply] =
                if let lastSeenID { try redeliverPendingEntries(after: lastSeenID, group, consumer) } else {
                    try deliverNewEntries(group, to: consumer)
                }
            // `context.ticket` is set only when a blocked client retries. A retry that gets no entries does not update
            // the consumer's times.
            if context.ticket == nil || !entries.isEmpty {
                let isActive: Bool = lastSeenID == nil && !entries.isEmpty && options.needsAcknowledgement
                try group.recordAttempt(of: consumer, isActive: isActive, now: context.now)
            }
            try group.stream.save()
            if lastSeenID != nil || !entries.isEmpty { streamReplies.append([.bulk(key), .array(entries)]) }
        }
        guard streamReplies.isEmpty else { return StreamReadOptions.reply(streamReplies, context) }
        guard let timeout = options.timeout else { return .nullArray }
        return context.wait(
            for: Array(arguments[options.keyIndices]), type: .stream, group: names.group, timeout: timeout,
            otherwise: .nullArray)
    }

    /// Parses an ID argument. Returns `nil` for `>`, which requests new entries.
    private static func parseLastSeenID(_ argument: Bytes) throws -> StreamID? {
        guard argument != Array("$".utf8) else {
            throw CommandError(
                "The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer "
                    + "by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an "
                    + "empty result set.")
        }
        return argument == Array(">".utf8) ? nil : try StreamID(argument)
    }

    private mutating func deliverNewEntries(_ group: ConsumerGroup, to consumer: ConsumerGroup.Consumer) throws
        -> [Reply]
    {
        // Like a blocking pop, leave one entry for each client that has waited longer.
        let reservedCount: Int =
            options.timeout == nil ? 0 : context.earlierReaderCount(of: group.name, at: group.stream.key)
        let ranks: Range<Int> = try group.undeliveredRanks().dropLast(reservedCount).prefix(options.limit)
        var (ids, entries): ([StreamID], [Reply]) = ([], [])
        try group.stream.forEachEntry(in: ranks) { id, entry in
            guard try allowance.admit(entry) else { return false }
            ids.append(id)
            entries.append(entry)
            return true
        }
        guard let last = ids.last else { return [] }
        let progress: StreamProgress = try StreamProgress(group.stream)
        try group.setPosition(
            to: last, entriesRead: ids.reduce(group.entriesRead) { progress.entriesRead(after: $1, previous: $0) })
        for id in ids where options.needsAcknowledgement {
            // The entry may still be pending if XGROUP SETID has moved the group back.
            try group.store(
                ConsumerGroup.PendingEntry(
                    id: id, consumerNumber: consumer.number, deliveredAt: context.now, deliveryCount: 1),
                replacing: group.pendingEntry(id))
        }
        return entries
    }

    private mutating func redeliverPendingEntries(
        after lastSeenID: StreamID, _ group: ConsumerGroup, _ consumer: ConsumerGroup.Consumer
    )
        throws -> [Reply]
    {
        guard let first = lastSeenID.next else { return [] }
        let limit: Int = min(options.limit, max(allowance.remainingEntries, 1))
        var entries: [Reply] = []
        for old in try group.pendingEntries(in: group.pendingRanks(of: consumer, from: first).prefix(limit)) {
            let entry: Reply? = try group.stream.entry(old.id)
            let reply: Reply = entry ?? .array([.bulk(old.id.text), .nullArray])
            // Always return at least one entry, or the client would conclude that it has no pending entries.
            guard try allowance.admit(reply) || entries.isEmpty else { break }
            entries.append(reply)
            guard entry != nil else { continue }
            var new: ConsumerGroup.PendingEntry = old
            (new.deliveredAt, new.deliveryCount) = (context.now, old.deliveryCount &+ 1)
            try group.store(new, replacing: old)
        }
        return entries
    }
}

extension Keyspace {
    /// Returns how many of a group's blocked readers should retry: one for each undelivered entry, or all of them
    /// (`Int.max`) if they would get an error. Also returns the key's expiry time, or 0 for none.
    package func wakeCountAndExpiry(ofGroup name: Bytes, at key: Bytes, in database: Int) throws -> (
        count: Int, expiresAt: UInt64
    ) {
        do {
            guard let entry = try get(key, in: database), entry.type == .stream else { return (.max, 0) }
            let stream: EntryStream = try EntryStream(key, TreeCollection(key, entry: entry, in: database, of: self))
            return (try ConsumerGroup(name, of: stream)?.undeliveredRanks().count ?? .max, entry.expiresAt)
        } catch is CommandError {
            return (.max, 0)
        }
    }
}
