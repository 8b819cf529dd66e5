/// The XGROUP command, which creates, repositions and deletes consumer groups, and creates and deletes their consumers.
enum GroupManagement {
    static let command: Command = Command("xgroup", -2, .write, keys: .range(first: 2, last: 2), run)

    private static let subcommands: Subcommands = Subcommands([
        ("create", -5, "<key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]"),
        ("setid", -5, "<key> <group> <id|$> [ENTRIESREAD <count>]"),
        ("destroy", 4, "<key> <group>"),
        ("createconsumer", 5, "<key> <group> <consumer>"),
        ("delconsumer", 5, "<key> <group> <consumer>"),
    ])

    private static func run(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let subcommand: String = try subcommands.validatedName(in: arguments)
        guard subcommand != "help" else { return subcommands.help(arguments) }
        let (mayCreate, entriesRead): (Bool, Int64?) = try parseOptions(
            arguments, allowsMakeStream: subcommand == "create")
        let stream: EntryStream = try EntryStream(arguments[2], context)
        guard stream.exists || mayCreate else {
            throw CommandError(
                "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the "
                    + "MKSTREAM option to create an empty stream automatically.")
        }
        var reply: Reply = .ok
        switch subcommand {
        case "create":
            guard arguments.count <= 8 else { throw Subcommands.syntaxError(arguments) }
            let id: StreamID = try parseID(arguments[4], in: stream)
            guard try ConsumerGroup(arguments[3], of: stream) == nil else {
                throw CommandError(code: "BUSYGROUP", "Consumer Group name already exists")
            }
            try ConsumerGroup(creating: arguments[3], of: stream).setPosition(to: id, entriesRead: entriesRead)
        case "setid":
            let group: ConsumerGroup = try .open(arguments[3], of: stream)
            guard arguments.count <= 7 else { throw Subcommands.syntaxError(arguments) }
            let boundaryID: StreamID? = [Array("-".utf8): .min, Array("+".utf8): .max][arguments[4]]
            try group.setPosition(to: boundaryID ?? parseID(arguments[4], in: stream), entriesRead: entriesRead)
        case "destroy":
            let group: ConsumerGroup? = try ConsumerGroup(arguments[3], of: stream)
            try group?.destroy()
            reply = .integer(group == nil ? 0 : 1)
        case "createconsumer":
            _ = try ConsumerGroup.open(arguments[3], of: stream).findOrCreateConsumer(arguments[4], context)
            reply = .integer(stream.isChanged ? 1 : 0)
        default:
            let group: ConsumerGroup = try .open(arguments[3], of: stream)
            reply = .count(try group.consumer(named: arguments[4]).map(group.remove) ?? 0)
        }
        let shouldNotify: Bool = stream.isChanged && subcommand != "createconsumer"
        try stream.save()
        if shouldNotify { context.notify(.stream, "xgroup-" + subcommand, arguments[2]) }
        return reply
    }

    /// Returns whether MKSTREAM is present, and the value of ENTRIESREAD (`nil` if it is absent or -1).
    private static func parseOptions(_ arguments: [Bytes], allowsMakeStream: Bool) throws -> (Bool, Int64?) {
        var (rest, mayCreate, entriesRead): (ArraySlice<Bytes>, Bool, Int64) = (arguments.dropFirst(5), false, -1)
        while let option = rest.popFirst()?.keyword {
            switch option {
            case "mkstream" where allowsMakeStream: mayCreate = true
            case "entriesread" where !rest.isEmpty:
                entriesRead = try rest.removeFirst().integer()
                guard entriesRead >= -1 else { throw CommandError("value for ENTRIESREAD must be positive or -1") }
            default: throw Subcommands.syntaxError(arguments)
            }
        }
        return (mayCreate, entriesRead < 0 ? nil : entriesRead)
    }

    private static func parseID(_ argument: Bytes, in stream: EntryStream) throws -> StreamID {
        argument == Array("$".utf8) ? stream.lastID : try StreamID(argument)
    }
}
