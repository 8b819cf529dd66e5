enum HashCommands {
    static let all: [Command] = [
        Command("hset", -4, .write, keys: .one) { .count(try set($0, $1)) },
        Command("hmset", -4, .write, keys: .one) { arguments, context in
            _ = try set(arguments, context)
            return .ok
        },
        Command("hsetnx", 4, .write, keys: .one, setIfAbsent),
        Command("hdel", -3, .removal, keys: .one, delete),
        Command("hincrby", 4, .write, keys: .one, increment),
        Command("hincrbyfloat", 4, .write, keys: .one, incrementFloat),
        Command("hget", 3, keys: .one) { .optional(try openFieldTree($0, $1)?.get($0[2])) },
        Command("hmget", -3, keys: .one, getMany),
        Command("hexists", 3, keys: .one) { .count(try openFieldTree($0, $1)?.contains($0[2]) == true ? 1 : 0) },
        Command("hstrlen", 3, keys: .one) { .count(try openFieldTree($0, $1)?.valueLength(of: $0[2]) ?? 0) },
        Command("hlen", 2, keys: .one) { .count(try $1.get($0[1], as: .hash)?.count ?? 0) },
        Command("hkeys", 2, keys: .one) { try replyWithContents($0, .keys, as: .array, $1) },
        Command("hvals", 2, keys: .one) { try replyWithContents($0, .values, as: .array, $1) },
        Command("hgetall", 2, keys: .one) { try replyWithContents($0, .keysAndValues, as: .map, $1) },
        Command("hrandfield", -2, .longRunning, keys: .one, randomFields),
        Command("hscan", -3, .longRunning, keys: .one, scan),
    ]

    // MARK: Writing

    /// Sets the fields in `arguments`, and returns the number of new fields.
    private static func set(_ arguments: [Bytes], _ context: CommandContext) throws -> Int {
        guard arguments.count.isMultiple(of: 2) else { throw CommandError.arity(arguments[0].keyword) }
        let hash = try TreeCollection.openOrCreate(arguments[1], as: .hash, context)
        let oldCount = hash.count
        for index in stride(from: 2, to: arguments.count, by: 2) {
            try set(arguments[index], to: arguments[index + 1], in: hash, context)
        }
        try hash.save(event: "hset")
        return hash.count - oldCount
    }

    private static func set(_ field: Bytes, to value: Bytes, in hash: TreeCollection, _ context: CommandContext) throws
    {
        try context.keyspace.checkValueLength(max(field.count, value.count))
        try hash.tree().upsert(field, value)
    }

    private static func setIfAbsent(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let hash = try TreeCollection.openOrCreate(arguments[1], as: .hash, context)
        guard try !hash.tree().contains(arguments[2]) else { return .count(0) }
        try set(arguments[2], to: arguments[3], in: hash, context)
        try hash.save(event: "hset")
        return .count(1)
    }

    private static func delete(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard let hash = try TreeCollection.open(arguments[1], as: .hash, context) else { return .count(0) }
        let removed = try arguments[2...].count { try hash.tree().remove($0) }
        if removed > 0 { try hash.save(event: "hdel") }
        return .count(removed)
    }

    private static func increment(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let step = try arguments[3].integer()
        let hash = try TreeCollection.openOrCreate(arguments[1], as: .hash, context)
        let current = try hash.tree().get(arguments[2])?.integer(or: CommandError("hash value is not an integer")) ?? 0
        let (sum, overflow) = current.addingReportingOverflow(step)
        guard !overflow else { throw CommandError("increment or decrement would overflow") }
        try set(arguments[2], to: Bytes(integer: sum), in: hash, context)
        try hash.save(event: "hincrby")
        return .integer(sum)
    }

    private static func incrementFloat(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        try context.budget.spend(2 * FloatIncrement.work(for: arguments[3]))
        try FloatIncrement.checkFinite(arguments[3])
        let hash = try TreeCollection.openOrCreate(arguments[1], as: .hash, context)
        let current = try hash.tree().get(arguments[2])
        try context.budget.spend(FloatIncrement.work(for: current ?? []))
        let sum = try FloatIncrement.add(
            arguments[3], to: current,
            invalidCurrentError: CommandError("hash value is not a float"))
        try set(arguments[2], to: sum, in: hash, context)
        try hash.save(event: "hincrbyfloat")
        return .bulk(sum)
    }

    // MARK: Reading

    private static func openFieldTree(_ arguments: [Bytes], _ context: CommandContext) throws -> Tree? {
        try TreeCollection.open(arguments[1], as: .hash, context)?.tree()
    }

    private static func replies(_ items: [TreeItem], _ parts: Tree.Parts) -> [Reply] {
        var replies: [Reply] = []
        replies.reserveCapacity(items.count * (parts == .keysAndValues ? 2 : 1))
        for item in items {
            if parts != .values { replies.append(.bulk(item.key)) }
            if parts != .keys { replies.append(.bulk(item.value)) }
        }
        return replies
    }

    private static func replyWithContents(
        _ arguments: [Bytes], _ parts: Tree.Parts, as kind: AggregateReply.Kind, _ context: CommandContext
    ) throws -> Reply {
        let tree = try TreeCollection.openOrCreate(arguments[1], as: .hash, context).tree()
        return try tree.reply(kind, in: tree.ranks, parts, context)
    }

    private static func getMany(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let tree = try openFieldTree(arguments, context)
        var replyBudget = ReplyBudget()
        return .array(
            try arguments[2...].map { field in
                let value = try tree?.get(field)
                try replyBudget.addBytes(value?.count ?? 0)
                try context.budget.chargeCommandMemory(element: value ?? [])
                return .optional(value)
            })
    }

    private static func randomFields(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard arguments.count > 2 else {
            return .optional(try openFieldTree(arguments, context)?.randomItems(1, .keys).first?.key)
        }
        let count = try arguments[2].negatableInteger()
        guard arguments.count > 3 else {
            return .array(replies(try openFieldTree(arguments, context)?.randomItems(count, .keys) ?? [], .keys))
        }
        guard arguments.count == 4, arguments[3].keyword == "withvalues" else { throw CommandError.syntax }
        guard abs(count) <= Int64.max / 2 else { throw CommandError("value is out of range") }
        return .pairs(replies(try openFieldTree(arguments, context)?.randomItems(count) ?? [], .keysAndValues))
    }

    private static func scan(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        // Redis checks the cursor first and then the key. It checks the options only if the key exists.
        let cursorOnlyOptions = try ScanOptions(arguments[2...2], key: arguments[1], context)
        guard let tree = try openFieldTree(arguments, context) else {
            return cursorOnlyOptions.reply([], next: nil, context)
        }
        let options = try ScanOptions(arguments[2...], key: arguments[1], context)
        let (items, next) = try tree.scan(options)
        return options.reply(replies(items, .keysAndValues), next: next, context)
    }
}
