/// The commands that remove and return the lowest or highest members of a sorted set.
enum SortedSetPops {
    static let commands = [
        Command("bzmpop", -5, [.removal, .blocking], keys: .counted(at: 2), blockingMultiPop),
        Command("bzpopmax", -3, [.removal, .blocking], keys: .range(first: 1, last: -2)) {
            try blockingPop($0, $1, .max)
        },
        Command("bzpopmin", -3, [.removal, .blocking], keys: .range(first: 1, last: -2)) {
            try blockingPop($0, $1, .min)
        },
        Command("zmpop", -4, .removal, keys: .counted(at: 1), multiPop),
        Command("zpopmax", -2, .removal, keys: .one) { try pop($0, $1, .max) },
        Command("zpopmin", -2, .removal, keys: .one) { try pop($0, $1, .min) },
    ]

    private enum End: String {
        case min
        case max
    }

    /// The arguments of ZMPOP and BZMPOP.
    private struct MultiPopArguments {
        let keys: [Bytes]
        let end: End
        let count: Int

        /// Parses the arguments, starting with `numkeys` at the index `position`.
        init(_ arguments: [Bytes], from position: Int) throws {
            let keyCount = try arguments[position].parseCount(
                atLeast: 1, or: CommandError("numkeys should be greater than 0"))
            keys = Array(arguments[(position + 1)...].prefix(keyCount))
            var rest = arguments[(position + 1)...].dropFirst(keys.count)
            guard let end = rest.popFirst().flatMap({ End(rawValue: $0.keyword) }) else { throw CommandError.syntax }
            self.end = end
            if rest.count >= 2, rest.first?.keyword == "count" {
                rest.removeFirst()
                count = try rest.removeFirst().parseCount(
                    atLeast: 1, or: CommandError("count should be greater than 0"))
            } else {
                count = 1
            }
            guard rest.isEmpty else { throw CommandError.syntax }
        }

        func popAndReply(from key: Bytes, _ context: CommandContext) throws -> Reply {
            let elements = try popAndSave(count, from: key, at: end, context)
            return .array([.bulk(key), .array(elements.map { .array($0.replies) })])
        }
    }

    private static func popAndSave(_ count: Int, from key: Bytes, at end: End, _ context: CommandContext) throws
        -> [ScoredMember]
    {
        let set = try SortedSet(key, context)
        let count = min(count, set.count)
        let ranks = end == .min ? 0..<count : set.count - count..<set.count
        let elements = try set.elements(in: ranks, by: .score)
        try set.remove(ranks, by: .score)
        try set.save(event: end == .min ? "zpopmin" : "zpopmax")
        return end == .min ? elements : elements.reversed()
    }

    private static func pop(_ arguments: [Bytes], _ context: CommandContext, _ end: End) throws -> Reply {
        guard arguments.count <= 3 else { throw CommandError.syntax }
        let count = arguments.count == 3 ? try arguments[2].parseCount(atLeast: 0, or: .notPositive) : nil
        let items = try popAndSave(count ?? 1, from: arguments[1], at: end, context).flatMap(\.replies)
        return count == nil ? .array(items) : .pairs(items)
    }

    private static func multiPop(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let request = try MultiPopArguments(arguments, from: 1)
        guard let key = try request.keys.first(where: { try context.get($0, as: .zset) != nil }) else {
            return .nullArray
        }
        return try request.popAndReply(from: key, context)
    }

    private static func blockingPop(_ arguments: [Bytes], _ context: CommandContext, _ end: End) throws -> Reply {
        let timeout = try context.parseTimeout(seconds: arguments[arguments.count - 1])
        let keys = Array(arguments.dropFirst().dropLast())
        guard let key = try keys.first(where: { try context.isReadyToPop($0, as: .zset) }) else {
            return context.wait(for: keys, type: .zset, timeout: timeout, otherwise: .nullArray)
        }
        return .array([.bulk(key)] + (try popAndSave(1, from: key, at: end, context)).flatMap(\.replies))
    }

    private static func blockingMultiPop(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let request = try MultiPopArguments(arguments, from: 2)
        let timeout = try context.parseTimeout(seconds: arguments[1])
        guard let key = try request.keys.first(where: { try context.isReadyToPop($0, as: .zset) }) else {
            return context.wait(for: request.keys, type: .zset, timeout: timeout, otherwise: .nullArray)
        }
        return try request.popAndReply(from: key, context)
    }
}
