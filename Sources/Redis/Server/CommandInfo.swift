import KVRedisCommands

/// Implements the Redis command `COMMAND`, which describes the commands in `CommandTable`.
enum CommandInfo {
    static func run(_ arguments: [Bytes]) throws -> Reply {
        let all = CommandTable.groups.flatMap(\.commands)
        let requestedCommands = arguments.dropFirst(2).prefix(all.count).map(CommandTable.command)
        switch (arguments.count > 1 ? arguments[1].keyword : "info", arguments.count) {
        case ("info", ...2): return .array(all.map(describe))
        case ("info", _): return .array(requestedCommands.map { $0.map(describe) ?? .null })
        case ("count", 2): return .count(all.count)
        case ("list", 2): return .array(all.map { .text($0.name) })
        case ("docs", _):
            let requestedNames = Set(requestedCommands.compactMap { $0?.name })
            return .map(
                CommandTable.groups.flatMap { group in
                    group.commands.filter { arguments.count == 2 || requestedNames.contains($0.name) }
                        .flatMap { [Reply.text($0.name), .map([.text("group"), .text(group.name)])] }
                })
        case ("getkeys", 3...):
            guard CommandTable.command(named: arguments[2]) != nil else {
                throw CommandError("Invalid command specified")
            }
            let call = Array(arguments[2...])
            guard let command = try? CommandTable.resolve(call) else {
                throw CommandError("Invalid number of arguments specified for command")
            }
            let keys = command.keys(in: call)
            guard !keys.isEmpty else { throw CommandError("The command has no key arguments") }
            return .array(keys.map(Reply.bulk))
        default: throw CommandError.unknownSubcommand(arguments)
        }
    }

    private static func describe(_ command: Command) -> Reply {
        var (flags, keyPositions): ([String], [Int]) = ([], [0, 0, 0])
        if command.flags.contains(.write) { flags.append("write") }
        if !command.mayWrite, command.keys != .none, command.handler != nil { flags.append("readonly") }
        if command.flags.contains(.blocking) { flags.append("blocking") }
        if command.flags.contains(.noScript) { flags.append("noscript") }
        switch command.keys {
        case .none: break
        case .streams: flags.append("movablekeys")
        case .sort: (flags, keyPositions) = (flags + ["movablekeys"], [1, 1, 1])
        case .range(let first, let last, let step): keyPositions = [first, last, step]
        case .counted(_, let hasDestination):
            flags.append("movablekeys")
            if hasDestination { keyPositions = [1, 1, 1] }
        }
        // ACL categories, tips, key specifications and subcommands are empty.
        return .array(
            [.text(command.name), .count(command.arity), .set(flags.map(Reply.simple))] + keyPositions.map(Reply.count)
                + [.set([]), .set([]), .set([]), .set([])])
    }
}
