/// Commands for the connection and the server. The commands that have a handler here also work inside scripts. Those
/// with a `nil` handler are run by the listener, which holds the client's connection.
enum SessionCommands {
    static let transactions = [
        Command("multi", 1, .noScript, nil),
        Command("exec", 1, .noScript, nil),
        Command("discard", 1, .noScript, nil),
        Command("watch", -2, .noScript, keys: .all, nil),
        Command("unwatch", 1, .noScript, nil),
    ]

    static let pubsub = [
        Command("publish", 3, .write, publish),
        Command("pubsub", -2, .longRunning, pubsubStatus),
        Command("subscribe", -2, .noScript, nil),
        Command("unsubscribe", -1, .noScript, nil),
        Command("psubscribe", -2, .noScript, nil),
        Command("punsubscribe", -1, .noScript, nil),
    ]

    static let connection = [
        Command("auth", -2, .noScript, nil),
        Command("client", -2, .noScript, nil),
        Command("echo", 2) { arguments, _ in .bulk(arguments[1]) },
        Command("hello", -1, .noScript, nil),
        Command("ping", -1) { arguments, _ in try ping(arguments) },
        Command("quit", -1, .noScript, nil),
        Command("reset", 1, .noScript, nil),
        Command("select", 2) { arguments, context in
            context.database = try arguments[1].databaseNumber()
            return .ok
        },
    ]

    static let server = [
        Command("command", -1, .noScript, nil),
        Command("config", -2, .noScript, nil),
        Command("info", -1, .noScript, nil),
        Command("role", 1, .noScript, nil),
        Command("sentinel", -2, .noScript, nil),
        Command("slowlog", -2, .noScript, nil),
        Command("time", 1) { _, context in
            .array([.text(String(context.now / 1_000)), .text(String(context.now % 1_000 * 1_000))])
        },
        Command("wait", 3, .noScript, nil),
        Command("waitaof", 4, .noScript, nil),
    ]

    private static func ping(_ arguments: [Bytes]) throws -> Reply {
        guard arguments.count <= 2 else { throw CommandError.arity("ping") }
        return arguments.count == 2 ? .bulk(arguments[1]) : .simple("PONG")
    }

    private static func publish(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (channel, message) = (arguments[1], arguments[2])
        guard channel.count <= CommandLimits.maximumChannelBytes else {
            throw CommandAbort.tooLarge("the name is longer than \(CommandLimits.maximumChannelBytes) bytes")
        }
        guard !SentinelChannel.isReserved(channel) else {
            throw CommandError("this channel is reserved for Sentinel's messages; publish on another one")
        }
        try context.keyspace.checkValueLength(message.count)
        try context.publish(message, to: channel)
        var receiverCount = try subscriberCount(of: channel, context)
        for (pattern, clients) in context.environment.subscriberCountsByPattern
        where try Glob(pattern).matches(channel, within: context.budget) {
            receiverCount += clients
        }
        return .count(receiverCount)
    }

    private static func subscriberCount(of channel: Bytes, _ context: CommandContext) throws -> Int {
        let (listeners, topic) = (context.environment.subscriberCountsByListener, Topic(channel, isPattern: false))
        try context.budget.spend(listeners.count * (Work.lookup + channel.count))
        return listeners.reduce(0) { $0 + ($1[topic] ?? 0) }
    }

    private static func pubsubStatus(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        switch (arguments[1].keyword, arguments.count) {
        case ("channels", 2...3):
            let pattern = Glob(arguments.count == 3 ? arguments[2] : Array("*".utf8))
            var found: Set<Topic> = []
            for topic in context.environment.subscriberCountsByListener.lazy.flatMap(\.keys) where !topic.isPattern {
                try context.budget.spend(Work.lookup + topic.name.count)
                if try pattern.matches(topic.name, within: context.budget) { found.insert(topic) }
            }
            let names = try context.budget.sorted(found.map(\.name), length: \.count) {
                $0.lexicographicallyPrecedes($1)
            }
            return .array(names.map(Reply.bulk))
        case ("numsub", _):
            return .array(try arguments[2...].flatMap { [.bulk($0), .count(try subscriberCount(of: $0, context))] })
        case ("numpat", 2): return .count(context.environment.subscriberCountsByPattern.count)
        default: throw CommandError.unknownSubcommand(arguments)
        }
    }
}

extension Bytes {
    /// Parses the argument of SELECT or MOVE.
    package func databaseNumber() throws -> Int {
        let number = try integer()
        guard Int32(exactly: number) != nil else {
            throw CommandError("value is out of range, value must between \(Int32.min) and \(Int32.max)")
        }
        guard (0..<Int64(CommandLimits.databaseCount)).contains(number) else { throw CommandError.databaseOutOfRange }
        return Int(number)
    }
}
