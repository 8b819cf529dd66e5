/// Commands on whole keys of any type. Only COPY touches the B-tree pages of a collection.
enum KeyCommands {
    static let all = [
        Command("del", -2, .removal, keys: .all, delete),
        Command("unlink", -2, .removal, keys: .all, delete),
        Command("exists", -2, keys: .all, countExisting),
        Command("touch", -2, keys: .all, countExisting),
        Command("type", 2, keys: .one) { arguments, context in
            .simple(try context.get(arguments[1])?.type.name ?? "none")
        },
        Command("rename", 3, .write, keys: .two) { arguments, context in
            _ = try rename(arguments[1], to: arguments[2], replacing: true, context)
            return .ok
        },
        Command("renamenx", 3, .write, keys: .two) { arguments, context in
            .integer(try rename(arguments[1], to: arguments[2], replacing: false, context) ? 1 : 0)
        },
        Command("move", 3, .write, keys: .one, move),
        Command("copy", -3, .write, keys: .two, copy),
    ]

    private static let sameKeyError = CommandError("source and destination objects are the same")

    private static func delete(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        .count(try arguments.dropFirst().count(where: context.delete))
    }

    private static func countExisting(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        .count(try arguments.dropFirst().count(where: context.contains))
    }

    /// Renames the key, and returns whether it was renamed.
    private static func rename(_ key: Bytes, to target: Bytes, replacing: Bool, _ context: CommandContext) throws
        -> Bool
    {
        guard try context.contains(key) else { throw CommandError.noSuchKey }
        guard key != target, try replacing || !context.contains(target),
            let entry = try context.keyspace.take(key, in: context.database)
        else { return false }
        try context.keyspace.put(target, entry, in: context.database, alwaysEmitsNewEvent: true)
        context.notify(.generic, "rename_from", key)
        context.notify(.generic, "rename_to", target)
        return true
    }

    private static func move(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (key, database) = (arguments[1], try arguments[2].databaseNumber())
        guard database != context.database else { throw sameKeyError }
        guard try !context.keyspace.contains(key, in: database),
            let entry = try context.keyspace.take(key, in: context.database)
        else { return .integer(0) }
        try context.keyspace.put(key, entry, in: database)
        context.notify(.generic, "move_from", key)
        context.keyspace.notify(.generic, "move_to", key, in: database)
        return .integer(1)
    }

    private static func copy(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (key, target) = (arguments[1], arguments[2])
        var (database, replacing, options) = (context.database, false, arguments[3...])
        while let option = options.popFirst()?.keyword {
            switch option {
            case "replace": replacing = true
            case "db" where !options.isEmpty: database = try options.removeFirst().databaseNumber()
            default: throw CommandError.syntax
            }
        }
        guard key != target || database != context.database else { throw sameKeyError }
        guard let entry = try context.get(key), try replacing || !context.keyspace.contains(target, in: database) else {
            return .integer(0)
        }

        try context.keyspace.put(
            target, TreePages.copy(entry, of: key, context), in: database, alwaysEmitsNewEvent: true)
        context.keyspace.notify(.generic, "copy_to", target, in: database)
        return .integer(1)
    }
}

extension CommandContext {
    /// Whether the key exists. Also works for a corrupt value.
    func contains(_ key: Bytes) throws -> Bool { try keyspace.contains(key, in: database) }
}
