import KVProtocols

/// Commands that list keys.
enum ScanCommands {
    static let all = [
        Command("keys", 2, [.longRunning, .incremental], listKeys),
        Command("scan", -2, .longRunning, scan),
        Command("randomkey", 1, .longRunning) { _, context in .optional(try RandomKey.choose(context)) },
    ]

    private static func listKeys(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let pattern = Glob(arguments[1])
        var (found, replyBytes) = ([Reply](), 0)
        try KeyWalk.visitAll(prefix: pattern.literalPrefix, context) { keys in
            for key in keys where try pattern.matches(key, within: context.budget) {
                try context.budget.chargeCommandMemory(element: key)
                found.append(.bulk(key))
                replyBytes += key.count
            }
            try CommandAbort.checkReply(size: replyBytes)
        }
        return .array(found)
    }

    private static func scan(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let options = try ScanOptions(arguments[1...], key: nil, context)
        let allowance = KeyWalk.ReadAllowance(context)
        var (keys, next) = try nextKeys(options, allowance, context)
        keys = try keys.filter(options.matches)
        guard let type = options.type else { return options.reply(keys.map(Reply.bulk), next: next, context) }
        // Filtering by type reads each value, so stop early if the values are large.
        let batchSize = max(context.limits.maximumReadBytes / 4 / max(context.limits.valueBytes, 1), 1)
        var (found, remaining) = ([Reply](), keys[...])
        while case let batch = remaining.prefix(batchSize), let last = batch.last {
            try context.keyspace.prefetch(batch, in: context.database)
            found += try batch.filter { try typeName(of: $0, context) == type }.map(Reply.bulk)
            remaining = remaining.dropFirst(batch.count)
            if allowance.isSpent, !remaining.isEmpty {
                next = try position(of: last, context)
                break
            }
        }
        return options.reply(found, next: next, context)
    }

    /// Returns up to COUNT keys, and the position at which the next SCAN call continues. If a scan of the store returns
    /// too few keys because of tombstones, it scans further, so that one SCAN call can list a small database.
    private static func nextKeys(_ options: ScanOptions, _ allowance: KeyWalk.ReadAllowance, _ context: CommandContext)
        throws -> (keys: [Bytes], next: Bytes?)
    {
        var (keys, next) = ([Bytes](), options.position)
        for pageIndex in 0..<KeyWalk.pagesPerStep {
            let page = try context.keyspace.scan(
                context.database, prefix: options.pattern?.literalPrefix ?? [], after: next,
                limit: pageIndex == 0 ? options.count + 1 : KeyWalk.pageSize)
            keys += page.keys
            next = page.resumeAfter
            if keys.count > options.count {
                return (Array(keys.prefix(options.count)), try position(of: keys[options.count - 1], context))
            }
            if next == nil || allowance.isSpent { break }
        }
        return (keys, next)
    }

    /// The position from which `Keyspace.scan` continues after the key.
    private static func position(of key: Bytes, _ context: CommandContext) throws -> Bytes {
        let databasePrefix = try context.keyspace.spacePrefix(of: context.database)
        return Array(try context.keyspace.storedKey(key, in: context.database).bytes.dropFirst(databasePrefix.count))
    }

    /// The name of the key's type, or `nil` if the value is corrupt. Throwing an error instead would keep the iteration
    /// from ever getting past that key.
    private static func typeName(of key: Bytes, _ context: CommandContext) throws -> String? {
        let stored = try context.keyspace.records.get(context.keyspace.storedKey(key, in: context.database))
        try context.budget.spend(Work.copying(stored?.bytes.count ?? 0))
        return stored.flatMap { try? Entry(stored: $0) }?.type.name
    }
}
