/// Commands that treat a string as a number. They keep the key's expiry.
enum CounterCommands {
    /// In a handler, `$0` is the arguments, starting with the command's name, and `$1` is the `CommandContext`.
    static let all = [
        Command("incr", 2, .write, keys: .one) { try add(1, to: $0[1], $1) },
        Command("decr", 2, .write, keys: .one) { try add(-1, to: $0[1], $1) },
        Command("incrby", 3, .write, keys: .one) { try add($0[2].integer(), to: $0[1], $1) },
        Command("decrby", 3, .write, keys: .one, subtract),
        Command("incrbyfloat", 3, .write, keys: .one, addFloat),
    ]

    private static func add(_ increment: Int64, to key: Bytes, _ context: CommandContext) throws -> Reply {
        let entry = try context.get(key, as: .string)
        let (sum, overflow) = (try entry?.payload.integer() ?? 0).addingReportingOverflow(increment)
        guard !overflow else { throw CommandError("increment or decrement would overflow") }
        try context.put(key, Entry(payload: Bytes(integer: sum), expiresAt: entry?.expiresAt ?? 0), event: "incrby")
        return .integer(sum)
    }

    private static func subtract(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let decrement = try arguments[2].integer()
        guard decrement != .min else { throw CommandError("decrement would overflow") }
        return try add(-decrement, to: arguments[1], context)
    }

    private static func addFloat(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let entry = try context.get(arguments[1], as: .string)
        try context.budget.spend(
            FloatIncrement.work(for: arguments[2]) + FloatIncrement.work(for: entry?.payload ?? []))
        let sum = try FloatIncrement.add(arguments[2], to: entry?.payload)
        try context.put(arguments[1], Entry(payload: sum, expiresAt: entry?.expiresAt ?? 0), event: "incrbyfloat")
        return .bulk(sum)
    }
}
