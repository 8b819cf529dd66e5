/// Commands on parts of a string. A string is one record, so each change rewrites the whole string.
enum SubstringCommands {
    static let all = [
        Command("append", 3, .write, keys: .one, append),
        Command("strlen", 2, keys: .one) { arguments, context in
            .count(try context.get(arguments[1], as: .string)?.payload.count ?? 0)
        },
        Command("getrange", 4, keys: .one, getRange),
        Command("substr", 4, keys: .one, getRange),
        Command("setrange", 4, .write, keys: .one, setRange),
    ]

    /// The positions from `start` through `end`, where a negative index counts from the end. Unlike in list commands,
    /// an `end` before the first position is clamped to the first position.
    static func range(from start: Int64, through end: Int64, length: Int) -> Range<Int> {
        let resolve = { (index: Int64) in Int(clamping: max(index < 0 ? index + Int64(length) : index, 0)) }
        let (first, last) = (resolve(start), min(resolve(end), length - 1))
        return first <= last ? first..<last + 1 : 0..<0
    }

    private static func append(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        var entry = try context.get(arguments[1], as: .string) ?? Entry(payload: [])
        try context.keyspace.checkValueLength(entry.payload.count + arguments[2].count)
        entry.payload += arguments[2]
        try context.put(arguments[1], entry, event: "append")
        return .count(entry.payload.count)
    }

    private static func getRange(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (start, end) = (try arguments[2].integer(), try arguments[3].integer())
        let value = try context.get(arguments[1], as: .string)?.payload ?? []
        if start < 0, start > end { return .bulk([]) }
        return .bulk(Array(value[range(from: start, through: end, length: value.count)]))
    }

    private static func setRange(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (offset, patch) = (Int(clamping: try arguments[2].integer()), arguments[3])
        guard offset >= 0 else { throw CommandError("offset is out of range") }
        var entry = try context.get(arguments[1], as: .string) ?? Entry(payload: [])
        guard !patch.isEmpty else { return .count(entry.payload.count) }
        let end = min(offset, .max - patch.count) + patch.count
        try context.keyspace.checkValueLength(end)
        entry.payload.padWithZeros(to: end)
        entry.payload.replaceSubrange(offset..<end, with: patch)
        try context.put(arguments[1], entry, event: "setrange")
        return .count(entry.payload.count)
    }
}

extension Bytes {
    mutating func padWithZeros(to length: Int) {
        if length > count { self += Bytes(repeating: 0, count: length - count) }
    }
}
