/// The commands that read, count, copy or remove a range of a sorted set.
enum SortedSetRanges {
    static let commands = [
        Command("zcount", 4, keys: .one) { try count($0, $1, .score) },
        Command("zlexcount", 4, keys: .one) { try count($0, $1, .lex) },
        Command("zrange", -4, keys: .one) { try read($0, $1, implied: nil) },
        Command("zrangebylex", -4, keys: .one) { try read($0, $1, implied: (.lex, false)) },
        Command("zrangebyscore", -4, keys: .one) { try read($0, $1, implied: (.score, false)) },
        Command("zrangestore", -5, .write, keys: .two, store),
        Command("zremrangebylex", 4, .removal, keys: .one) { try remove($0, $1, .lex) },
        Command("zremrangebyrank", 4, .removal, keys: .one) { try remove($0, $1, .rank) },
        Command("zremrangebyscore", 4, .removal, keys: .one) { try remove($0, $1, .score) },
        Command("zrevrange", -4, keys: .one) { try read($0, $1, implied: (.rank, true)) },
        Command("zrevrangebylex", -4, keys: .one) { try read($0, $1, implied: (.lex, true)) },
        Command("zrevrangebyscore", -4, keys: .one) { try read($0, $1, implied: (.score, true)) },
    ]

    /// The range's kind and direction. Older commands such as ZREVRANGEBYSCORE imply them by their name, whereas ZRANGE
    /// takes them as options.
    private typealias ImpliedOptions = (kind: SortedSetRange.Kind, isReversed: Bool)

    private struct Query {
        private let range: SortedSetRange
        private var isReversed: Bool
        private var offset: Int64 = 0
        /// The count of the LIMIT option; negative for no limit.
        private var limit: Int64 = -1
        private var withScores = false

        init(_ first: Bytes, _ second: Bytes, options: ArraySlice<Bytes>, implied: ImpliedOptions?, isStore: Bool)
            throws
        {
            var (kind, rest) = (implied?.kind, options)
            isReversed = implied?.isReversed ?? false
            while let option = rest.popFirst() {
                switch option.keyword {
                case "withscores" where !isStore: withScores = true
                case "limit" where rest.count >= 2:
                    (offset, limit) = (try rest.removeFirst().integer(), try rest.removeFirst().integer())
                case "rev" where implied == nil && !isReversed: isReversed = true
                case "byscore" where kind == nil: kind = .score
                case "bylex" where kind == nil: kind = .lex
                default: throw CommandError.syntax
                }
            }
            let isByRank = kind ?? .rank == .rank
            if isByRank, limit != -1 {
                throw CommandError("syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
            }
            if withScores, kind == .lex {
                throw CommandError("syntax error, WITHSCORES not supported in combination with BYLEX")
            }
            let (lower, upper) = isReversed && !isByRank ? (second, first) : (first, second)
            range = try SortedSetRange(kind ?? .rank, from: lower, to: upper)
        }

        /// The selected elements, in ascending order.
        func elements(of set: SortedSet) throws -> [ScoredMember] {
            try set.elements(in: ranks(in: set), by: range.order)
        }

        func reply(from set: SortedSet, _ context: CommandContext) throws -> Reply {
            let ranks = try ranks(in: set).clamped(to: 0..<set.count)
            var reply = try AggregateReply(
                withScores ? .pairs : .array, count: ranks.count * (withScores ? 2 : 1), context)
            try set.forEach(in: ranks, by: range.order, reversed: isReversed) { element in
                try reply.append(.bulk(element.member))
                if withScores { try reply.append(.double(element.score)) }
                return true
            }
            return reply.reply
        }

        private func ranks(in set: SortedSet) throws -> Range<Int> {
            var ranks = try range.ranks(in: set)
            if case .rank = range {
                if isReversed { ranks = set.count - ranks.upperBound..<set.count - ranks.lowerBound }
            } else {
                guard offset >= 0, offset < ranks.count else { return 0..<0 }
                let length = min(limit < 0 ? .max : Int(limit), ranks.count - Int(offset))
                let start = isReversed ? ranks.upperBound - Int(offset) - length : ranks.lowerBound + Int(offset)
                ranks = start..<start + length
            }
            return ranks
        }
    }

    private static func read(_ arguments: [Bytes], _ context: CommandContext, implied: ImpliedOptions?) throws -> Reply
    {
        let query = try Query(arguments[2], arguments[3], options: arguments[4...], implied: implied, isStore: false)
        return try query.reply(from: SortedSet(arguments[1], context), context)
    }

    private static func store(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let query = try Query(arguments[3], arguments[4], options: arguments[5...], implied: nil, isStore: true)
        let elements = try query.elements(of: SortedSet(arguments[2], context))
        try SortedSet.store(elements, at: arguments[1], event: "zrangestore", context)
        return .count(elements.count)
    }

    private static func count(_ arguments: [Bytes], _ context: CommandContext, _ kind: SortedSetRange.Kind) throws
        -> Reply
    {
        let range = try SortedSetRange(kind, from: arguments[2], to: arguments[3])
        return .count(try range.ranks(in: SortedSet(arguments[1], context)).count)
    }

    private static func remove(_ arguments: [Bytes], _ context: CommandContext, _ kind: SortedSetRange.Kind) throws
        -> Reply
    {
        let range = try SortedSetRange(kind, from: arguments[2], to: arguments[3])
        let set = try SortedSet(arguments[1], context)
        let ranks = try range.ranks(in: set)
        try set.remove(ranks, by: range.order)
        try set.save(event: arguments[0].keyword)
        return .count(ranks.count)
    }
}
