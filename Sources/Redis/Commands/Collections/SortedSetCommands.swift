enum SortedSetCommands {
    static let all =
        [
            Command("zadd", -4, .write, keys: .one) { try add($0, $1, AddOptions()) },
            Command("zcard", 2, keys: .one) { arguments, context in .count(try SortedSet(arguments[1], context).count)
            },
            Command("zincrby", 4, .write, keys: .one) { try add($0, $1, AddOptions(isIncrement: true)) },
            Command("zmscore", -3, keys: .one) { arguments, context in
                let set = try SortedSet(arguments[1], context)
                return .array(try arguments[2...].map { try set.score(of: $0).map(Reply.double) ?? .null })
            },
            Command("zrandmember", -2, .longRunning, keys: .one, randomMembers),
            Command("zrank", -3, keys: .one) { try rank($0, $1, isReversed: false) },
            Command("zrem", -3, .removal, keys: .one, remove),
            Command("zrevrank", -3, keys: .one) { try rank($0, $1, isReversed: true) },
            Command("zscan", -3, .longRunning, keys: .one, scan),
            Command("zscore", 3, keys: .one) { arguments, context in
                try SortedSet(arguments[1], context).score(of: arguments[2]).map(Reply.double) ?? .null
            },
        ] + SortedSetRanges.commands + SortedSetPops.commands + SortedSetAlgebra.commands

    private struct AddOptions {
        var isIncrement = false
        var onlyNew = false
        var onlyExisting = false
        var onlyGreater = false
        var onlyLess = false
        var countsChanges = false

        /// Consumes the options, and checks the number of arguments that remain.
        mutating func parse(_ rest: inout ArraySlice<Bytes>) throws {
            options: while let option = rest.first {
                switch option.keyword {
                case "nx": onlyNew = true
                case "xx": onlyExisting = true
                case "gt": onlyGreater = true
                case "lt": onlyLess = true
                case "ch": countsChanges = true
                case "incr": isIncrement = true
                default: break options
                }
                rest.removeFirst()
            }
            guard !rest.isEmpty, rest.count.isMultiple(of: 2) else { throw CommandError.syntax }
            if onlyNew, onlyExisting { throw CommandError("XX and NX options at the same time are not compatible") }
            if onlyGreater && onlyLess || onlyNew && (onlyGreater || onlyLess) {
                throw CommandError("GT, LT, and/or NX options at the same time are not compatible")
            }
            if isIncrement, rest.count > 2 {
                throw CommandError("INCR option supports a single increment-element pair")
            }
        }

        /// The member's new score, or `nil` if the options forbid the update.
        func score(for argument: Double, old: Double?) throws -> Double? {
            guard let old else { return onlyExisting ? nil : argument }
            guard !onlyNew else { return nil }
            let new = isIncrement ? old + argument : argument
            guard !new.isNaN else { throw CommandError("resulting score is not a number (NaN)") }
            return onlyGreater && new <= old || onlyLess && new >= old ? nil : new
        }
    }

    private static func add(_ arguments: [Bytes], _ context: CommandContext, _ defaults: AddOptions) throws -> Reply {
        var (options, rest) = (defaults, arguments[2...])
        try options.parse(&rest)
        let elements = try stride(from: rest.startIndex, to: rest.endIndex, by: 2).map {
            ScoredMember(member: rest[$0 + 1], score: try rest[$0].double())
        }
        let set = try SortedSet(arguments[1], context)
        var (addedOrChangedCount, result) = (0, Reply.null)
        for element in elements {
            let old = try set.score(of: element.member)
            guard let new = try options.score(for: element.score, old: old) else { continue }
            result = .double(new)
            guard new != old else { continue }
            try set.put(ScoredMember(member: element.member, score: new), replacing: old)
            if old == nil || options.countsChanges { addedOrChangedCount += 1 }
        }
        try set.save(event: options.isIncrement ? "zincr" : "zadd")
        return options.isIncrement ? result : .count(addedOrChangedCount)
    }

    private static func remove(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let set = try SortedSet(arguments[1], context)
        let removed = try arguments[2...].count(where: set.remove)
        try set.save(event: "zrem")
        return .count(removed)
    }

    private static func rank(_ arguments: [Bytes], _ context: CommandContext, isReversed: Bool) throws -> Reply {
        guard arguments.count <= 4 else { throw CommandError.arity(arguments[0].keyword) }
        let withScore = arguments.count == 4
        guard !withScore || arguments[3].keyword == "withscore" else { throw CommandError.syntax }
        let set = try SortedSet(arguments[1], context)
        guard let score = try set.score(of: arguments[2]) else { return withScore ? .nullArray : .null }
        let ascending = try set.rank(of: ScoredMember(member: arguments[2], score: score))
        let rank = Reply.count(isReversed ? set.count - 1 - ascending : ascending)
        return withScore ? .array([rank, .double(score)]) : rank
    }

    private static func randomMembers(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let count = arguments.count >= 3 ? try arguments[2].negatableInteger() : 1
        let withScores = arguments.count == 4 && arguments[3].keyword == "withscores"
        guard arguments.count <= 3 || withScores else { throw CommandError.syntax }
        guard !withScores || count.magnitude <= Int64.max / 2 else { throw CommandError("value is out of range") }
        let elements = try SortedSet(arguments[1], context).randomElements(count)
        return arguments.count == 2 ? .optional(elements.first?.member) : elements.reply(withScores: withScores)
    }

    private static func scan(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let cursorOnlyOptions = try ScanOptions(arguments[2...2], key: arguments[1], context)
        let set = try SortedSet(arguments[1], context)
        // Redis ignores the options if the key is missing.
        guard set.count > 0 else { return cursorOnlyOptions.reply([], next: nil, context) }
        let (elements, next) = try set.scan(ScanOptions(arguments[2...], key: arguments[1], context))
        // Like Redis, return a small sorted set in score order, and return scores as strings even in RESP3.
        let items = try elements.sorted(within: context.budget).flatMap {
            [Reply.bulk($0.member), .bulk(Bytes(double: $0.score))]
        }
        return cursorOnlyOptions.reply(items, next: next, context)
    }
}
