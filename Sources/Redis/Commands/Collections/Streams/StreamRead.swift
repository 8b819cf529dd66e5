/// The XREAD command, which reads the entries after a given ID from one or more streams, and can block until there are
/// any.
struct StreamRead {
    static let command = Command("xread", -4, [.blocking, .long], keys: .streams) { arguments, context in
        try StreamRead(options: StreamReadOptions(arguments, allowsGroup: false, now: context.now))
            .run(arguments, context)
    }

    let options: StreamReadOptions

    private func run(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let keys: Range<Int> = options.keys
        var (retry, found) = (arguments, [[Reply]]())
        for position in keys {
            let key = arguments[position]
            // A blocked client, which has a ticket, keeps waiting if its key is replaced by another type.
            if context.ticket != nil, try context.get(key)?.type != .stream { continue }
            let stream = try EntryStream(key, context)
            let seen = try lastSeen(arguments[position + keys.count], in: stream)
            // `$` means the last ID when the command arrived, not when it is retried.
            retry[position + keys.count] = seen.text
            guard let first = seen.next else { continue }
            let ranks = try stream.ranks(from: first, through: .max).prefix(options.limit)
            if !ranks.isEmpty { found.append([.bulk(key), try stream.reply(in: ranks, context)]) }
        }
        guard found.isEmpty else { return StreamReadOptions.reply(found, context) }
        guard let timeout = options.timeout else { return .nullArray }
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
