/// The XREAD command, which reads the entries after a given ID from one or more streams, and can block until there are
/// any.
struct StreamRead {
    static let command = Command("xread", -4, [.blocking, .longRunning], keys: .streams) { arguments, context in
        try StreamRead(options: StreamReadOptions(arguments, allowsGroup: false, now: context.now))
            .run(arguments, context)
    }

    let options: StreamReadOptions

    private func run(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let keys: Range<Int> = options.keyIndices
        var (retryArguments, streamReplies) = (arguments, [[Reply]]())
        for position in keys {
            let key = arguments[position]
            // A blocked client, which has a ticket, keeps waiting if its key is replaced by another type.
            if context.ticket != nil, try context.get(key)?.type != .stream { continue }
            let stream = try EntryStream(key, context)
            let lastSeenID = try parseLastSeenID(arguments[position + keys.count], in: stream)
            // `$` means the last ID when the command arrived, not when it is retried.
            retryArguments[position + keys.count] = lastSeenID.text
            guard let first = lastSeenID.next else { continue }
            let ranks = try stream.ranks(from: first, through: .max).prefix(options.limit)
            if !ranks.isEmpty { streamReplies.append([.bulk(key), try stream.reply(in: ranks, context)]) }
        }
        guard streamReplies.isEmpty else { return StreamReadOptions.reply(streamReplies, context) }
        guard let timeout = options.timeout else { return .nullArray }
        return context.wait(
            for: Array(arguments[keys]), type: .stream, timeout: timeout, retryArguments: retryArguments,
            otherwise: .nullArray)
    }

    private func parseLastSeenID(_ argument: Bytes, in stream: EntryStream) throws -> StreamID {
        guard argument != Array(">".utf8) else {
            throw CommandError(
                "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
        }
        return argument == Array("$".utf8) ? stream.lastID : try StreamID(argument)
    }
}
