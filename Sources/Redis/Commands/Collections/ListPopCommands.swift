enum ListEnd {
    case left
    case right

    init(_ argument: Bytes) throws {
        switch argument.keyword {
        case "left": self = .left
        case "right": self = .right
        default: throw CommandError.syntax
        }
    }

    var pushEvent: String { self == .left ? "lpush" : "rpush" }
    var popEvent: String { self == .left ? "lpop" : "rpop" }

    func push(_ element: Bytes, onto list: Tree) throws { try list.insert(element, at: self == .left ? 0 : list.count) }

    /// Removes and returns at most `count` elements, starting at this end.
    func pop(_ count: Int, from list: Tree) throws -> [Bytes] {
        let range = self == .left ? list.ranks.prefix(count) : list.ranks.suffix(count)
        let elements = try list.items(in: range, reversed: self == .right, .values).map(\.value)
        try list.remove(ranks: range)
        return elements
    }
}

/// The commands that take elements from the ends of lists, and their blocking forms.
enum ListPopCommands {
    private static let blockingFlags: Command.Flags = [.removal, .blocking]

    static let all: [Command] = [
        Command("lpop", -2, .removal, keys: .one) { try pop($0, from: .left, $1) },
        Command("rpop", -2, .removal, keys: .one) { try pop($0, from: .right, $1) },
        Command("blpop", -3, blockingFlags, keys: .range(first: 1, last: -2)) { try blockingPop($0, from: .left, $1) },
        Command("brpop", -3, blockingFlags, keys: .range(first: 1, last: -2)) { try blockingPop($0, from: .right, $1) },
        Command("lmpop", -4, .removal, keys: .counted(at: 1), multiplePop),
        Command("blmpop", -5, blockingFlags, keys: .counted(at: 2), blockingMultiplePop),
        Command("rpoplpush", 3, .removal, keys: .two) { try move($0, from: .right, to: .left, $1) },
        Command("lmove", 5, .removal, keys: .two) { try move($0, from: ListEnd($0[3]), to: ListEnd($0[4]), $1) },
        Command("brpoplpush", 4, blockingFlags, keys: .two) { try blockingMove($0, from: .right, to: .left, $1) },
        Command("blmove", 6, blockingFlags, keys: .two) {
            try blockingMove($0, from: ListEnd($0[3]), to: ListEnd($0[4]), $1)
        },
    ]

    /// The arguments of LMPOP, starting at `numkeys`.
    private struct MultiplePopArguments {
        let keys: [Bytes]
        let end: ListEnd
        private(set) var count = 1

        init(_ arguments: ArraySlice<Bytes>) throws {
            guard let number = arguments.first?.asInteger, number > 0 else {
                throw CommandError("numkeys should be greater than 0")
            }
            guard number < arguments.count - 1 else { throw CommandError.syntax }
            keys = Array(arguments.dropFirst().prefix(Int(number)))
            let rest = Array(arguments.dropFirst(keys.count + 1))
            end = try ListEnd(rest[0])
            guard rest.count > 1 else { return }
            guard rest.count > 2, rest[1].keyword == "count" else { throw CommandError.syntax }
            guard let requestedCount = rest[2].asInteger, requestedCount > 0 else {
                throw CommandError("count should be greater than 0")
            }
            guard rest.count == 3 else { throw CommandError.syntax }
            count = Int(requestedCount)
        }
    }

    /// Pops up to `count` elements and saves the list. Returns `nil` if the key does not exist.
    private static func popAndSave(_ count: Int, from end: ListEnd, of key: Bytes, _ context: CommandContext) throws
        -> [Reply]?
    {
        guard let list = try TreeCollection.open(key, as: .list, context) else { return nil }
        let elements = try end.pop(count, from: list.tree())
        if count > 0 { try list.save(event: end.popEvent) }
        return elements.map(Reply.bulk)
    }

    private static func pop(_ arguments: [Bytes], from end: ListEnd, _ context: CommandContext) throws -> Reply {
        guard arguments.count <= 3 else { throw CommandError.arity(arguments[0].keyword) }
        guard arguments.count == 3 else {
            return try popAndSave(1, from: end, of: arguments[1], context)?.first ?? .null
        }
        guard let count = arguments[2].asInteger, count >= 0 else { throw CommandError.notPositive }
        return try popAndSave(Int(count), from: end, of: arguments[1], context).map(Reply.array) ?? .nullArray
    }

    private static func blockingPop(_ arguments: [Bytes], from end: ListEnd, _ context: CommandContext) throws -> Reply
    {
        let timeout = try context.parseTimeout(seconds: arguments[arguments.count - 1])
        let keys = Array(arguments.dropFirst().dropLast())
        for key in keys where try context.isReadyToPop(key, as: .list) {
            if let element = try popAndSave(1, from: end, of: key, context)?.first {
                return .array([.bulk(key), element])
            }
        }
        return context.wait(for: keys, type: .list, timeout: timeout, otherwise: .nullArray)
    }

    private static func multiplePop(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let request = try MultiplePopArguments(arguments[1...])
        for key in request.keys {
            guard let elements = try popAndSave(request.count, from: request.end, of: key, context) else { continue }
            return .array([.bulk(key), .array(elements)])
        }
        return .nullArray
    }

    private static func blockingMultiplePop(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let request = try MultiplePopArguments(arguments[2...])
        let timeout = try context.parseTimeout(seconds: arguments[1])
        for key in request.keys where try context.isReadyToPop(key, as: .list) {
            guard let elements = try popAndSave(request.count, from: request.end, of: key, context) else { continue }
            return .array([.bulk(key), .array(elements)])
        }
        return context.wait(for: request.keys, type: .list, timeout: timeout, otherwise: .nullArray)
    }

    private static func move(_ arguments: [Bytes], from: ListEnd, to: ListEnd, _ context: CommandContext) throws
        -> Reply
    {
        guard let source = try TreeCollection.open(arguments[1], as: .list, context) else { return .null }
        let target =
            arguments[1] == arguments[2] ? source : try TreeCollection.openOrCreate(arguments[2], as: .list, context)
        guard let element = try from.pop(1, from: source.tree()).first else { throw CommandError.corrupt(arguments[1]) }
        try to.push(element, onto: target.tree())
        if source !== target { try source.save() }
        try target.save(event: to.pushEvent)
        source.notify(from.popEvent)
        return .bulk(element)
    }

    private static func blockingMove(_ arguments: [Bytes], from: ListEnd, to: ListEnd, _ context: CommandContext)
        throws -> Reply
    {
        let timeout = try context.parseTimeout(seconds: arguments[arguments.count - 1])
        if try context.isReadyToPop(arguments[1], as: .list) { return try move(arguments, from: from, to: to, context) }
        let timeoutReply: Reply = context.isOutsideTransactionOrScript ? .nullArray : .null
        return context.wait(for: [arguments[1]], type: .list, timeout: timeout, otherwise: timeoutReply)
    }
}
