/// XREAD.
struct StreamRead {
    static let command = Command("xread", -4, [.blocking, .long], keys: .streams) { arguments, context in
        try StreamRead(arguments, now: context.now).run(arguments, context)
    }

    private var limit = Int.max
    /// In milliseconds; `nil` without BLOCK.
    private var timeout: UInt64?
    /// The positions of the keys among the arguments. As many IDs follow them.
    private var keys = 0..<0

    private init(_ arguments: [Bytes], now: UInt64) throws {
        var rest = arguments[1...]
        while keys.isEmpty {
            switch rest.popFirst()?.keyword {
            case "count" where !rest.isEmpty:
                let count = try rest.removeFirst().integer()
                limit = count > 0 ? Int(count) : .max
            case "block" where !rest.isEmpty:
                let milliseconds = try rest.removeFirst().integer(
                    or: CommandError("timeout is not an integer or out of range"))
                guard milliseconds >= 0 else { throw CommandError("timeout is negative") }
                guard milliseconds <= .max - Int64(clamping: now) else { throw CommandError("timeout is out of range") }
                timeout = UInt64(milliseconds)
            case "streams" where !rest.isEmpty:
                guard rest.count.isMultiple(of: 2) else {
                    throw CommandError(
                        "Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.")
                }
                keys = rest.startIndex..<rest.startIndex + rest.count / 2
            case "group" where rest.count >= 2: throw Self.groupOption("GROUP")
            case "noack": throw Self.groupOption("NOACK")
            default: throw CommandError.syntax
            }
        }
    }

    private static func groupOption(_ name: String) -> CommandError {
        CommandError("The \(name) option is only supported by XREADGROUP. You called XREAD instead.")
    }

    private func run(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        var (retry, found) = (arguments, [[Reply]]())
        for position in keys {
            let key = arguments[position]
            // A blocked client keeps waiting if its key is replaced by another type.
            if context.ticket != nil, try context.get(key)?.type != .stream { continue }
            let stream = try EntryStream(key, context)
            let seen = try lastSeen(arguments[position + keys.count], in: stream)
            // `$` means the last ID when the command arrived, not when it is retried.
            retry[position + keys.count] = seen.text
            guard let first = seen.next else { continue }
            let ranks = try stream.ranks(from: first, through: .max).prefix(limit)
            if !ranks.isEmpty { found.append([.bulk(key), try stream.reply(in: ranks, context)]) }
        }
        guard found.isEmpty else {
            return context.version == .resp3 ? .map(found.flatMap { $0 }) : .array(found.map(Reply.array))
        }
        guard let timeout else { return .nullArray }
        return context.wait(
            for: Array(arguments[keys]), type: .stream, timeout: timeout, retry: retry, otherwise: .nullArray)
    }

    private func lastSeen(_ argument: Bytes, in stream: EntryStream) throws -> StreamID {
        guard argument != Array(">".utf8) else {
            throw CommandError(
                "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
        }
        return argument == Array("$".utf8) ? stream.lastID : try StreamID(argument)
    }
}
