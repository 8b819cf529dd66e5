/// The XREADGROUP command, which delivers new stream entries to a group's consumer, or redelivers its pending entries.
struct GroupRead {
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
        guard let names = options.names else { throw CommandError("Missing GROUP option for XREADGROUP") }
        self.names = names
        self.context = context
        allowance = DeliveryAllowance(context)
    }

    private mutating func run(_ arguments: [Bytes]) throws -> Reply {
        var found: [[Reply]] = []
        for position in options.keys {
            let key: Bytes = arguments[position]
            let group: ConsumerGroup = try .open(
                names.group, at: key, context, errorSuffix: " in XREADGROUP with GROUP option")
            let seen: StreamID? = try Self.lastSeen(arguments[position + options.keys.count])
            let consumer: ConsumerGroup.Consumer = try group.findOrCreateConsumer(names.consumer, context)
            let entries: [Reply] =
                if let seen { try history(after: seen, group, consumer) } else { try deliver(group, to: consumer) }
            // Only a blocked client's retry has a ticket. It counts as an attempt only if it gets entries.
            if context.ticket == nil || !entries.isEmpty {
                let isActive: Bool = seen == nil && !entries.isEmpty && options.needsAcknowledgement
                try group.noteAttempt(of: consumer, isActive: isActive, now: context.now)
            }
            try group.stream.save()
            if seen != nil || !entries.isEmpty { found.append([.bulk(key), .array(entries)]) }
        }
        guard found.isEmpty else { return StreamReadOptions.reply(found, context) }
        guard let timeout = options.timeout else { return .nullArray }
        return context.wait(
            for: Array(arguments[options.keys]), type: .stream, group: names.group, timeout: timeout,
            otherwise: .nullArray)
    }

    /// Parses an ID argument. Returns `nil` for `>`, which requests new entries.
    private static func lastSeen(_ argument: Bytes) throws -> StreamID? {
        guard argument != Array("$".utf8) else {
            throw CommandError(
                "The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer "
                    + "by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an "
                    + "empty result set.")
        }
        return argument == Array(">".utf8) ? nil : try StreamID(argument)
    }

    private mutating func deliver(_ group: ConsumerGroup, to consumer: ConsumerGroup.Consumer) throws -> [Reply] {
        // Like a blocking pop, leave one entry for each client that has waited longer.
        let earlier: Int = options.timeout == nil ? 0 : context.earlierReaders(of: group.name, at: group.stream.key)
        let ranks: Range<Int> = try group.backlog().dropLast(earlier).prefix(options.limit)
        var (ids, entries): ([StreamID], [Reply]) = ([], [])
        try group.stream.forEachEntry(in: ranks) { id, entry in
            guard try allowance.admit(entry) else { return false }
            ids.append(id)
            entries.append(entry)
            return true
        }
        guard let last = ids.last else { return [] }
        let progress: StreamProgress = try StreamProgress(group.stream)
        try group.move(
            to: last, entriesRead: ids.reduce(group.entriesRead) { progress.entriesRead(after: $1, previous: $0) })
        for id in ids where options.needsAcknowledgement {
            // The entry may still be pending if XGROUP SETID has moved the group back.
            try group.store(
                ConsumerGroup.Pending(id: id, owner: consumer.number, deliveredAt: context.now, deliveries: 1),
                replacing: group.pending(id))
        }
        return entries
    }

    private mutating func history(after seen: StreamID, _ group: ConsumerGroup, _ consumer: ConsumerGroup.Consumer)
        throws -> [Reply]
    {
        guard let first = seen.next else { return [] }
        let limit: Int = min(options.limit, max(allowance.remainingEntries, 1))
        var entries: [Reply] = []
        for old in try group.pending(in: group.pendingRanks(of: consumer, from: first).prefix(limit)) {
            let entry: Reply? = try group.stream.entry(old.id)
            let reply: Reply = entry ?? .array([.bulk(old.id.text), .nullArray])
            // Always return at least one entry, or the client would conclude that it has no pending entries.
            guard try allowance.admit(reply) || entries.isEmpty else { break }
            entries.append(reply)
            guard entry != nil else { continue }
            var new: ConsumerGroup.Pending = old
            (new.deliveredAt, new.deliveries) = (context.now, old.deliveries &+ 1)
            try group.store(new, replacing: old)
        }
        return entries
    }
}

extension Keyspace {
    /// Returns how many of a group's blocked readers should retry: one for each undelivered entry, or all of them
    /// (`Int.max`) if they would get an error. Also returns the key's expiry time, or 0 for none.
    package func readiness(ofGroup name: Bytes, at key: Bytes, in database: Int) throws -> (
        count: Int, expiresAt: UInt64
    ) {
        do {
            guard let entry = try get(key, in: database), entry.type == .stream else { return (.max, 0) }
            let stream: EntryStream = try EntryStream(key, TreeCollection(key, entry: entry, in: database, of: self))
            return (try ConsumerGroup(name, of: stream)?.backlog().count ?? .max, entry.expiresAt)
        } catch is CommandError {
            return (.max, 0)
        }
    }
}
