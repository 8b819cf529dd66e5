/// Commands on the entries of streams.
enum StreamCommands {
    static let entryCommands = [
        Command("xadd", -5, .write, keys: .one, add),
        Command("xdel", -3, .removal, keys: .one, delete),
        Command("xlen", 2, keys: .one) { arguments, context in .count(try EntryStream(arguments[1], context).count) },
        Command("xrange", -4, keys: .one) { try range($0, $1, isReversed: false) },
        StreamRead.command,
        Command("xrevrange", -4, keys: .one) { try range($0, $1, isReversed: true) },
        Command("xsetid", -3, .write, keys: .one, setLastID),
        Command("xtrim", -4, .removal, keys: .one, trim),
    ]

    /// Commands on consumer groups.
    static let groupCommands: [Command] =
        [GroupManagement.command, GroupRead.command, StreamInfo.command] + PendingCommands.all + StreamClaim.all

    /// The ID argument of XADD.
    private enum NewID: Equatable {
        case automatic
        case automaticSequence(milliseconds: UInt64)
        case exact(StreamID)

        init(_ argument: Bytes) throws {
            if argument == Array("*".utf8) {
                self = .automatic
            } else if argument.suffix(2).elementsEqual("-*".utf8) {
                self = .automaticSequence(milliseconds: try StreamID(argument.dropLast() + "0".utf8).milliseconds)
            } else {
                self = .exact(try StreamID(argument))
            }
        }

        func resolved(after last: StreamID, now: UInt64) throws -> StreamID {
            guard let next = last.next else {
                throw CommandError("The stream has exhausted the last possible ID, unable to add more items")
            }
            switch self {
            case .automatic: return max(next, StreamID(milliseconds: now, sequence: 0))
            case .automaticSequence(let milliseconds) where milliseconds >= next.milliseconds:
                return max(next, StreamID(milliseconds: milliseconds, sequence: 0))
            case .exact(let id) where id >= next: return id
            default: throw CommandError("The ID specified in XADD is equal or smaller than the target stream top item")
            }
        }
    }

    private static func add(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        var (rest, trim, mayCreate) = (arguments[2...], StreamTrim(), true)
        var requested: NewID?
        while requested == nil, let argument = rest.first {
            if try trim.parse(&rest) { continue }
            if argument.keyword == "nomkstream" { mayCreate = false } else { requested = try NewID(argument) }
            rest.removeFirst()
        }
        try trim.validate(requiresThreshold: false)
        guard let requested, !rest.isEmpty, rest.count.isMultiple(of: 2) else { throw CommandError.arity("xadd") }
        guard requested != .exact(.min) else { throw CommandError("The ID specified in XADD must be greater than 0-0") }
        let stream = try EntryStream(arguments[1], context)
        guard stream.exists || mayCreate else { return .null }
        let id = try requested.resolved(after: stream.lastID, now: context.now)
        try stream.append(id, fields: rest)
        let removed: Int = try trim.apply(to: stream)
        try stream.save()
        context.notify(.stream, "xadd", arguments[1])
        if removed > 0 { context.notify(.stream, "xtrim", arguments[1]) }
        return .bulk(id.text)
    }

    private static func trim(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        var (rest, trim) = (arguments[2...], StreamTrim())
        while !rest.isEmpty {
            guard try trim.parse(&rest) else { throw CommandError.syntax }
        }
        try trim.validate(requiresThreshold: true)
        let stream = try EntryStream(arguments[1], context)
        let removed = try trim.apply(to: stream)
        try stream.save()
        if removed > 0 { context.notify(.stream, "xtrim", arguments[1]) }
        return .count(removed)
    }

    private static func delete(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let stream = try EntryStream(arguments[1], context)
        guard stream.exists else { return .count(0) }
        let removed = try arguments[2...].map { try StreamID($0) }.count(where: stream.remove)
        try stream.save()
        if removed > 0 { context.notify(.stream, "xdel", arguments[1]) }
        return .count(removed)
    }

    private static func setLastID(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let id: StreamID = try StreamID(arguments[2])
        let tooSmall: (String) -> CommandError = { CommandError("The ID specified in XSETID is smaller than \($0)") }
        var (rest, entriesAdded, maxDeletedID): (ArraySlice<Bytes>, Int64?, StreamID) = (arguments[3...], nil, .min)
        while let option = rest.popFirst()?.keyword {
            switch option {
            case "entriesadded" where !rest.isEmpty:
                entriesAdded = try rest.removeFirst().integer()
                guard entriesAdded ?? 0 >= 0 else { throw CommandError("entries_added must be positive") }
            case "maxdeletedid" where !rest.isEmpty:
                maxDeletedID = try StreamID(rest.removeFirst())
                guard id >= maxDeletedID else { throw tooSmall("the provided max_deleted_entry_id") }
            default: throw CommandError.syntax
            }
        }
        let stream: EntryStream = try EntryStream(arguments[1], context)
        guard stream.exists else { throw CommandError.noSuchKey }
        guard id >= stream.metadata.maxDeletedID else { throw tooSmall("current max_deleted_entry_id") }
        guard try stream.count == 0 || id >= stream.id(at: stream.count - 1) else {
            throw tooSmall("the target stream top item")
        }
        guard entriesAdded ?? .max >= stream.count else {
            throw CommandError("The entries_added specified in XSETID is smaller than the target stream length")
        }
        stream.setLastID(id, entriesAdded: entriesAdded, maxDeletedID: maxDeletedID == .min ? nil : maxDeletedID)
        try stream.save()
        context.notify(.stream, "xsetid", arguments[1])
        return .ok
    }

    private static func range(_ arguments: [Bytes], _ context: CommandContext, isReversed: Bool) throws -> Reply {
        let lower = try StreamID(bound: arguments[isReversed ? 3 : 2], isUpper: false)
        let upper = try StreamID(bound: arguments[isReversed ? 2 : 3], isUpper: true)
        var (rest, limit) = (arguments[4...], Int.max)
        while let option = rest.popFirst() {
            guard option.keyword == "count", let value = rest.popFirst() else { throw CommandError.syntax }
            limit = Int(max(try value.integer(), 0))
        }
        let stream = try EntryStream(arguments[1], context)
        guard limit > 0 || !stream.exists else { return .nullArray }
        let ranks = try stream.ranks(from: lower, through: upper)
        return try stream.reply(
            in: isReversed ? ranks.suffix(limit) : ranks.prefix(limit), reversed: isReversed, context)
    }
}
