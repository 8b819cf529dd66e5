/// Unions, intersections and differences of sets. Results are in byte order.
enum SetAlgebra {
    private typealias Operation = @Sendable (_ keys: ArraySlice<Bytes>, CommandContext) throws -> [Bytes]

    static let commands =
        commandPair(of: "sdiff", difference) + commandPair(of: "sunion", union)
        + commandPair(of: "sinter") { try intersection($0, $1, limit: .max) }
        + [Command("sintercard", -3, .longRunning, keys: .counted(at: 1), intersectionCount)]

    /// Returns the operation's two commands: one replies with the result, and the other stores it.
    private static func commandPair(of name: String, _ operation: @escaping Operation) -> [Command] {
        [
            Command(name, -2, .longRunning, keys: .all) { arguments, context in
                .set(try operation(arguments[1...], context).map(Reply.bulk))
            },
            Command(name + "store", -3, [.write, .longRunning], keys: .all) { arguments, context in
                let members = try operation(arguments[2...], context)
                try MemberSet.store(members, at: arguments[1], event: name + "store", context)
                return .count(members.count)
            },
        ]
    }

    /// Opens the set of each distinct key, so that repeating a key does not repeat the work.
    private static func open(_ keys: ArraySlice<Bytes>, _ context: CommandContext) throws -> [MemberSet] {
        var seen: Set<Bytes> = []
        return try keys.filter { seen.insert($0).inserted }.map { try MemberSet($0, context) }
    }

    private static func union(_ keys: ArraySlice<Bytes>, _ context: CommandContext) throws -> [Bytes] {
        // `members` consists of sorted runs, so it sorts several times faster than the contents of `seen` would.
        var (seen, members): (Set<Bytes>, [Bytes]) = ([], [])
        for set in try open(keys, context) {
            try set.forEach { member in
                try context.budget.spend(Work.lookup + member.count)
                guard seen.insert(member).inserted else { return true }
                try context.budget.spend(Work.edit)
                try context.budget.chargeCommandMemory(element: member)
                members.append(member)
                return true
            }
        }
        return try context.budget.sorted(members, length: \.count) { $0.lexicographicallyPrecedes($1) }
    }

    private static func difference(_ keys: ArraySlice<Bytes>, _ context: CommandContext) throws -> [Bytes] {
        let sets = try open(keys, context)
        guard let first = sets.first, !keys.dropFirst().contains(keys[keys.startIndex]) else { return [] }
        let members = try first.members()
        // Iterate over `set` or `members`, whichever is smaller, so that the total work is bounded by the sum of all
        // sizes.
        var isExcluded = [Bool](repeating: false, count: members.count)
        for set in sets.dropFirst() {
            if set.count <= members.count {
                try set.forEach { member in
                    if let rank = try first.rank(of: member) { isExcluded[rank] = true }
                    return true
                }
            } else {
                for rank in members.indices where try set.contains(members[rank]) { isExcluded[rank] = true }
            }
        }
        return members.indices.compactMap { isExcluded[$0] ? nil : members[$0] }
    }

    private static func intersection(_ keys: ArraySlice<Bytes>, _ context: CommandContext, limit: Int) throws -> [Bytes]
    {
        let sets = try open(keys, context).sorted { $0.count < $1.count }
        guard let smallest = sets.first else { return [] }
        var common: [Bytes] = []
        try smallest.forEach { member in
            guard try sets[1...].allSatisfy({ try $0.contains(member) }) else { return true }
            try context.budget.chargeCommandMemory(element: member)
            common.append(member)
            return common.count != limit
        }
        return common
    }

    private static func intersectionCount(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let keyCount = try arguments[1].parseCount(atLeast: 1, or: CommandError("numkeys should be greater than 0"))
        guard keyCount <= arguments.count - 2 else {
            throw CommandError("Number of keys can't be greater than number of args")
        }
        var (rest, limit) = (arguments[(2 + keyCount)...], 0)
        while let option = rest.popFirst() {
            guard option.keyword == "limit", let value = rest.popFirst() else { throw CommandError.syntax }
            limit = try value.parseCount(atLeast: 0, or: CommandError("LIMIT can't be negative"))
        }
        return .count(try intersection(arguments[2..<2 + keyCount], context, limit: limit == 0 ? .max : limit).count)
    }
}
