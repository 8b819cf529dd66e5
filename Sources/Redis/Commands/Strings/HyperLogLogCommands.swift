/// PFADD, PFCOUNT and PFMERGE. A HyperLogLog is stored as a Redis string, and updating it keeps the key's expiry.
enum HyperLogLogCommands {
    static let all: [Command] = [
        Command("pfadd", -2, .write, keys: .one, add),
        Command("pfcount", -2, keys: .all, count),
        Command("pfmerge", -2, .write, keys: .all, merge),
    ]

    private static func add(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let entry: Entry? = try context.get(arguments[1], as: .string)
        var counter: HyperLogLog = try decodeOrCreate(from: entry, context)
        let changes: Int = try arguments[2...].count { try counter.add($0) }
        guard changes > 0 || entry == nil else { return .integer(0) }
        try context.put(
            arguments[1], Entry(payload: counter.encoded(), expiresAt: entry?.expiresAt ?? 0), event: "pfadd")
        return .integer(1)
    }

    /// PFCOUNT. Redis caches the result in the value. This command uses a count that is already cached there, but never
    /// stores one, because that would turn a read into a replicated write.
    private static func count(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let entry: Entry? = try context.get(arguments[1], as: .string)
        if arguments.count == 2, let entry, let cached = try HyperLogLog.cachedCount(in: entry.payload) {
            return .integer(cached)
        }
        return .integer(try union(of: entry, arguments[2...], context).count())
    }

    private static func merge(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let entry: Entry? = try context.get(arguments[1], as: .string)
        var counter: HyperLogLog = try union(of: entry, arguments[2...], context)
        try context.put(
            arguments[1], Entry(payload: counter.encoded(), expiresAt: entry?.expiresAt ?? 0), event: "pfadd")
        return .ok
    }

    private static func union(of first: Entry?, _ keys: ArraySlice<Bytes>, _ context: CommandContext) throws
        -> HyperLogLog
    {
        var union: HyperLogLog = try decodeOrCreate(from: first, context)
        for key in keys { try union.merge(decodeOrCreate(from: context.get(key, as: .string), context)) }
        return union
    }

    private static func decodeOrCreate(from entry: Entry?, _ context: CommandContext) throws -> HyperLogLog {
        try entry.map { try HyperLogLog($0.payload, budget: context.budget) } ?? HyperLogLog(budget: context.budget)
    }
}
