enum SetCommands {
    static let all =
        [
            Command("sadd", -3, .write, keys: .one, add),
            Command("scard", 2, keys: .one) { arguments, context in .count(try MemberSet(arguments[1], context).count)
            },
            Command("sismember", 3, keys: .one) { arguments, context in
                .count(try MemberSet(arguments[1], context).contains(arguments[2]) ? 1 : 0)
            },
            Command("smembers", 2, keys: .one) { arguments, context in
                try MemberSet(arguments[1], context).reply(context)
            },
            Command("smismember", -3, keys: .one) { arguments, context in
                let set = try MemberSet(arguments[1], context)
                return .array(try arguments[2...].map { .count(try set.contains($0) ? 1 : 0) })
            },
            Command("smove", 4, .write, keys: .two, move),
            Command("spop", -2, .removal, keys: .one, pop),
            Command("srandmember", -2, .longRunning, keys: .one, randomMembers),
            Command("srem", -3, .removal, keys: .one, remove),
            Command("sscan", -3, .longRunning, keys: .one, scan),
        ] + SetAlgebra.commands

    private static func add(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let set = try MemberSet(arguments[1], context)
        let added = try arguments[2...].count(where: set.insert)
        try set.save(event: "sadd")
        return .count(added)
    }

    private static func remove(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let set = try MemberSet(arguments[1], context)
        let removed = try arguments[2...].count(where: set.remove)
        try set.save(event: "srem")
        return .count(removed)
    }

    private static func move(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (source, member) = (try MemberSet(arguments[1], context), arguments[3])
        guard source.count > 0 else { return .count(0) }
        guard arguments[1] != arguments[2] else { return .count(try source.contains(member) ? 1 : 0) }
        let destination = try MemberSet(arguments[2], context)
        guard try source.remove(member) else { return .count(0) }
        try destination.insert(member)
        try source.save(event: "srem")
        try destination.save(event: "sadd")
        return .count(1)
    }

    private static func pop(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard arguments.count <= 3 else { throw CommandError.syntax }
        let count = arguments.count == 3 ? try arguments[2].parseCount(atLeast: 0, or: .notPositive) : nil
        let set = try MemberSet(arguments[1], context)
        let members = try set.pop(count ?? 1)
        try set.save(event: "spop")
        return count == nil ? .optional(members.first) : .set(members.map(Reply.bulk))
    }

    private static func randomMembers(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard arguments.count <= 3 else { throw CommandError.syntax }
        let count = arguments.count == 3 ? try arguments[2].negatableInteger() : nil
        let members = try MemberSet(arguments[1], context).randomMembers(count ?? 1)
        return count == nil ? .optional(members.first) : .array(members.map(Reply.bulk))
    }

    private static func scan(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let cursorOnlyOptions = try ScanOptions(arguments[2...2], key: arguments[1], context)
        let set = try MemberSet(arguments[1], context)
        // Redis ignores the options if the key is missing.
        guard set.count > 0 else { return cursorOnlyOptions.reply([], next: nil, context) }
        let (members, next) = try set.scan(ScanOptions(arguments[2...], key: arguments[1], context))
        return cursorOnlyOptions.reply(members.map(Reply.bulk), next: next, context)
    }
}
