/// Commands that read and write whole strings.
enum StringCommands {
    static let all =
        [
            Command("get", 2, keys: .one) { arguments, context in
                .optional(try context.get(arguments[1], as: .string)?.payload)
            },
            Command("set", -3, .write, keys: .one, set),
            Command("setnx", 3, .write, keys: .one, setIfAllAbsent),
            Command("setex", 4, .write, keys: .one) { try set($0, expiring: .seconds, $1) },
            Command("psetex", 4, .write, keys: .one) { try set($0, expiring: .milliseconds, $1) },
            Command("getset", 3, .write, keys: .one, getAndSet),
            Command("getdel", 2, .removal, keys: .one, getAndDelete),
            Command("getex", -2, .write, keys: .one, getAndExpire),
            Command("mget", -2, keys: .all, getMany),
            Command("mset", -3, .write, keys: .range(first: 1, last: -1, step: 2), setMany),
            Command("msetnx", -3, .write, keys: .range(first: 1, last: -1, step: 2), setIfAllAbsent),
        ] + SubstringCommands.all + CounterCommands.all + [CommonSubsequence.command]

    private static func set(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (key, options) = (arguments[1], try SetOptions(set: arguments[3...]))
        var entry = Entry(payload: arguments[2])
        if case .change(let form, let time) = options.expiry {
            entry.expiresAt = try form.deadline(parsingPositive: time, of: arguments, now: context.now)
        }
        let previous = options.returnsPrevious ? Reply.optional(try context.get(key, as: .string)?.payload) : nil
        if let mustExist = options.mustExist, try context.contains(key) != mustExist { return previous ?? .null }
        if case .keep = options.expiry { entry.expiresAt = try context.expiry(of: key) ?? 0 }
        try context.put(key, entry, event: "set")
        if case .change = options.expiry {
            context.notify(.generic, "expire", key)
            // If the expiry time has already passed, Redis stores the key anyway, and emits `expired` once it notices.
            if entry.expiresAt <= context.now { context.notify(.expired, "expired", key) }
        }
        return previous ?? .ok
    }

    private static func set(_ arguments: [Bytes], expiring form: ExpiryForm, _ context: CommandContext) throws -> Reply
    {
        let deadline = try form.deadline(parsingPositive: arguments[2], of: arguments, now: context.now)
        try context.put(arguments[1], Entry(payload: arguments[3], expiresAt: deadline), event: "set")
        context.notify(.generic, "expire", arguments[1])
        return .ok
    }

    private static func getAndSet(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let previous = try context.get(arguments[1], as: .string)
        try context.put(arguments[1], Entry(payload: arguments[2]), event: "set")
        return .optional(previous?.payload)
    }

    private static func getAndDelete(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard let entry = try context.get(arguments[1], as: .string) else { return .null }
        try context.delete(arguments[1])
        return .bulk(entry.payload)
    }

    private static func getAndExpire(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let options = try SetOptions(getex: arguments[2...])
        guard var entry = try context.get(arguments[1], as: .string) else { return .null }
        let previous = entry.expiresAt
        switch options.expiry {
        case .change(let form, let time):
            entry.expiresAt = try form.deadline(parsingPositive: time, of: arguments, now: context.now)
        case .remove: entry.expiresAt = 0
        case .keep, nil: break
        }
        if entry.expiresAt != previous { try context.put(arguments[1], entry) }
        if case .change = options.expiry {
            context.notify(.generic, entry.expiresAt > context.now ? "expire" : "del", arguments[1])
        } else if entry.expiresAt != previous {
            context.notify(.generic, "persist", arguments[1])
        }
        return .bulk(entry.payload)
    }

    private static func getMany(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        // Check the reply's size separately from the limit on reads, because a repeated key is read only once but
        // appears in the reply each time.
        var size = 0
        return .array(
            try arguments.dropFirst().map { key in
                guard let entry = try context.get(key), entry.type == .string else { return .null }
                size += entry.payload.count
                try CommandAbort.checkReply(size: size)
                return .bulk(entry.payload)
            })
    }

    private static func setMany(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        for index in try keyPositions(in: arguments) {
            try context.put(arguments[index], Entry(payload: arguments[index + 1]), event: "set")
        }
        return .ok
    }

    private static func setIfAllAbsent(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        if try keyPositions(in: arguments).contains(where: { try context.contains(arguments[$0]) }) {
            return .integer(0)
        }
        _ = try setMany(arguments, context)
        return .integer(1)
    }

    private static func keyPositions(in arguments: [Bytes]) throws -> StrideTo<Int> {
        guard arguments.count % 2 == 1 else { throw CommandError.arity(arguments[0].keyword) }
        return stride(from: 1, to: arguments.count, by: 2)
    }
}
