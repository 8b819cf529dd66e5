enum ListCommands {
    static let all: [Command] =
        [
            Command("lpush", -3, .write, keys: .one) { try push($0, to: .left, createIfMissing: true, $1) },
            Command("rpush", -3, .write, keys: .one) { try push($0, to: .right, createIfMissing: true, $1) },
            Command("lpushx", -3, .write, keys: .one) { try push($0, to: .left, createIfMissing: false, $1) },
            Command("rpushx", -3, .write, keys: .one) { try push($0, to: .right, createIfMissing: false, $1) },
            Command("llen", 2, keys: .one) { .count(try $1.get($0[1], as: .list)?.count ?? 0) },
            Command("lindex", 3, keys: .one, element),
            Command("lset", 4, .write, keys: .one, set),
            Command("lrange", 4, keys: .one, range),
            Command("ltrim", 4, .removal, keys: .one, trim),
            Command("linsert", 5, .write, keys: .one, insert),
            Command("lrem", 4, .removal, keys: .one, remove),
            Command("lpos", -3, keys: .one, positions),
        ] + ListPopCommands.all

    private static func push(_ arguments: [Bytes], to end: ListEnd, createIfMissing: Bool, _ context: CommandContext)
        throws
        -> Reply
    {
        let existing = try TreeCollection.open(arguments[1], as: .list, context)
        guard createIfMissing || existing != nil else { return .count(0) }
        let list = existing ?? TreeCollection(replacing: arguments[1], as: .list, context)
        for element in arguments[2...] {
            try context.keyspace.checkValueLength(element.count)
            try end.push(element, onto: list.tree())
        }
        try list.save(event: end.pushEvent)
        return .count(list.count)
    }

    private static func element(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard let list = try TreeCollection.open(arguments[1], as: .list, context),
            let rank = rank(try arguments[2].integer(), count: list.count)
        else { return .null }
        return .bulk(try list.tree().item(at: rank).value)
    }

    private static func set(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard let list = try TreeCollection.open(arguments[1], as: .list, context) else { throw CommandError.noSuchKey }
        guard let rank = rank(try arguments[2].integer(), count: list.count) else {
            throw CommandError("index out of range")
        }
        try context.keyspace.checkValueLength(arguments[3].count)
        try list.tree().replaceValue(at: rank, with: arguments[3])
        try list.save(event: "lset")
        return .ok
    }

    private static func range(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (start, stop) = (try arguments[2].integer(), try arguments[3].integer())
        guard let list = try TreeCollection.open(arguments[1], as: .list, context) else { return .array([]) }
        return try list.tree().reply(.array, in: ranks(start, stop, count: list.count), .values, context)
    }

    private static func trim(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (start, stop) = (try arguments[2].integer(), try arguments[3].integer())
        guard let list = try TreeCollection.open(arguments[1], as: .list, context) else { return .ok }
        try list.tree().keepOnly(ranks: ranks(start, stop, count: list.count))
        // As in Redis, trimming nothing still aborts transactions that watch the key.
        try list.save(event: "ltrim")
        return .ok
    }

    private static func insert(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let side = arguments[2].keyword
        guard side == "before" || side == "after" else { throw CommandError.syntax }
        guard let list = try TreeCollection.open(arguments[1], as: .list, context) else { return .count(0) }
        let tree = list.tree()
        guard let pivot = try tree.ranks(of: arguments[3], in: tree.ranks, reversed: false, limit: 1).first else {
            return .integer(-1)
        }
        try context.keyspace.checkValueLength(arguments[4].count)
        try tree.insert(arguments[4], at: side == "before" ? pivot : pivot + 1)
        try list.save(event: "linsert")
        return .count(list.count)
    }

    private static func remove(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let count = try arguments[2].integer()
        guard let list = try TreeCollection.open(arguments[1], as: .list, context) else { return .count(0) }
        let (tree, limit) = (list.tree(), count == 0 ? Int.max : Int(clamping: count.magnitude))
        let found = try tree.ranks(of: arguments[3], in: tree.ranks, reversed: count < 0, limit: limit)
        guard !found.isEmpty else { return .count(0) }
        // Remove from the end, so that the remaining ranks stay valid. Adjacent elements are removed as one range.
        var pending = count < 0 ? found.reversed() : found
        while let last = pending.popLast() {
            var first = last
            while pending.last == first - 1 { first = pending.removeLast() }
            try tree.remove(ranks: first..<last + 1)
        }
        try list.save(event: "lrem")
        return .count(found.count)
    }

    private static func positions(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let options = try PositionOptions(arguments[3...])
        guard let tree = try TreeCollection.open(arguments[1], as: .list, context)?.tree() else {
            return options.count == nil ? .null : .array([])
        }
        let range =
            options.isReversed ? tree.ranks.suffix(options.maximumLength) : tree.ranks.prefix(options.maximumLength)
        let limit = min(options.skipCount, tree.count) + min(options.count ?? 1, tree.count)
        let found = try tree.ranks(of: arguments[2], in: range, reversed: options.isReversed, limit: limit)
            .dropFirst(options.skipCount).map(Reply.count)
        return options.count == nil ? found.first ?? .null : .array(found)
    }

    /// Converts a Redis index to a rank (a position counted from 0), or returns `nil` if it is out of range. A negative
    /// index counts from the end.
    private static func rank(_ index: Int64, count: Int) -> Int? {
        let rank = Int(index) + (index < 0 ? count : 0)
        return (0..<count).contains(rank) ? rank : nil
    }

    /// Converts two inclusive Redis indices to a range of ranks, clamped to the list.
    private static func ranks(_ start: Int64, _ stop: Int64, count: Int) -> Range<Int> {
        let first = max(Int(start) + (start < 0 ? count : 0), 0)
        let last = min(Int(stop) + (stop < 0 ? count : 0), count - 1)
        return first <= last ? first..<last + 1 : 0..<0
    }
}

/// The options of LPOS.
private struct PositionOptions {
    private(set) var isReversed = false
    /// The number of matches to skip before the first returned match.
    private(set) var skipCount = 0
    /// The COUNT option. Without it, this is `nil` and the reply is not an array.
    private(set) var count: Int?
    /// The MAXLEN option: the maximum number of elements to examine.
    private(set) var maximumLength = Int.max

    init(_ arguments: ArraySlice<Bytes>) throws {
        var rest = arguments
        while let option = rest.popFirst() {
            guard let value = rest.popFirst() else { throw CommandError.syntax }
            switch option.keyword {
            case "rank":
                let rank = try value.negatableInteger()
                guard rank != 0 else {
                    throw CommandError(
                        "RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
                            + "or use negative to start from the end of the list")
                }
                isReversed = rank < 0
                skipCount = Int(abs(rank)) - 1
            case "count": count = try Self.parseLimit(value, "COUNT")
            case "maxlen": maximumLength = try Self.parseLimit(value, "MAXLEN")
            default: throw CommandError.syntax
            }
        }
    }

    /// Parses the value of COUNT or MAXLEN, where 0 means unlimited.
    private static func parseLimit(_ argument: Bytes, _ name: String) throws -> Int {
        guard let number = argument.asInteger, number >= 0 else { throw CommandError("\(name) can't be negative") }
        return number == 0 ? .max : Int(number)
    }
}

extension Bytes {
    /// Parses an integer whose sign selects a direction or mode. Rejects `Int64.min`, whose absolute value overflows.
    func negatableInteger() throws -> Int64 {
        let number = try integer()
        guard number != .min else {
            throw CommandError("value is out of range, value must between \(-Int64.max) and \(Int64.max)")
        }
        return number
    }
}
