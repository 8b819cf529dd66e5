/// SORT and SORT_RO.
enum SortCommands {
    static let all = [
        Command("sort", -2, [.write, .longRunning], keys: .sort) { try Query($0, allowsStoreOption: true).run($1) },
        Command("sort_ro", -2, .longRunning, keys: .one) { try Query($0, allowsStoreOption: false).run($1) },
    ]

    private struct Query {
        private let key: Bytes
        private var byPattern = SortPattern.element
        private var getPatterns: [SortPattern] = []
        private var shouldSort = true
        private var isAlphabetical = false
        private var isDescending = false
        private var offset = 0
        private var limit = Int.max
        private var destination: Bytes?

        init(_ arguments: [Bytes], allowsStoreOption: Bool) throws {
            key = arguments[1]
            var rest = arguments[2...]
            while let option = rest.popFirst() {
                switch option.keyword {
                case "asc": isDescending = false
                case "desc": isDescending = true
                case "alpha": isAlphabetical = true
                case "limit" where rest.count >= 2:
                    offset = Int(max(try rest.removeFirst().integer(), 0))
                    let count = try rest.removeFirst().integer()
                    limit = count < 0 ? .max : Int(count)
                case "store" where allowsStoreOption && !rest.isEmpty: destination = rest.removeFirst()
                case "by" where !rest.isEmpty:
                    byPattern = SortPattern(rest.removeFirst())
                    if !byPattern.readsKeys { shouldSort = false }
                case "get" where !rest.isEmpty: getPatterns.append(SortPattern(rest.removeFirst()))
                default: throw CommandError.syntax
                }
            }
            if getPatterns.isEmpty { getPatterns = [.element] }
        }

        func run(_ context: CommandContext) throws -> Reply {
            let selected = shouldSort ? try sorted(context) : try unsorted(context)
            var (replyBudget, lookup) = (ReplyBudget(), SortLookup(context))
            try replyBudget.addElements(selected.count * getPatterns.count)
            try context.budget.chargeCommandMemory(
                selected.count * (getPatterns.count - 1) * Footprint.elementReferences)
            var values: [Bytes?] = []
            try lookup.forEachValue(of: getPatterns, for: selected) { value in
                try replyBudget.addBytes(value?.count ?? 0)
                values.append(value)
            }
            guard let destination else { return .array(values.map(Reply.optional)) }
            let list = TreeCollection(replacing: destination, as: .list, context)
            for value in values { try list.tree().append([], value ?? []) }
            try list.saveStoreCommandResult(event: "sortstore")
            return .count(values.count)
        }

        /// Reads elements in the order in which the collection stores them, which is score order for a sorted set.
        /// - Parameter ranks: given the collection's size, returns the ranks to read.
        private func elements(_ context: CommandContext, at ranks: (_ count: Int) -> Range<Int>) throws -> [Bytes] {
            guard let entry = try context.get(key) else { return [] }
            switch entry.type {
            case .list:
                return try TreeCollection(key, entry: entry, context).tree().items(in: ranks(entry.count)).map(\.value)
            case .set: return try MemberSet(key, context).members(in: ranks(entry.count))
            case .zset: return try SortedSet(key, context).elements(in: ranks(entry.count), by: .score).map(\.member)
            default: throw CommandError.wrongType
            }
        }

        private func unsorted(_ context: CommandContext) throws -> [Bytes] {
            // A set has no order to reverse.
            guard isDescending, try context.get(key)?.type != .set else {
                return try elements(context) { (0..<$0).dropFirst(offset).prefix(limit) }
            }
            return try elements(context) { (0..<$0).dropLast(offset).suffix(limit) }.reversed()
        }

        private func sorted(_ context: CommandContext) throws -> [Bytes] {
            let elements = try elements(context) { 0..<$0 }
            try context.budget.chargeCommandMemory(elements.count * Footprint.elementReferences / 2)
            var lookup = SortLookup(context)
            var weights: [Bytes?] = []
            weights.reserveCapacity(elements.count)
            try lookup.forEachValue(of: [byPattern], for: elements) { weights.append($0) }
            let precedes: (Int, Int) -> Bool
            if isAlphabetical {
                precedes = { left, right in
                    weights[right].map { weights[left]?.lexicographicallyPrecedes($0) ?? true } ?? false
                }
            } else {
                try context.budget.spend(weights.reduce(0) { $0 + Work.lookup + Work.bytewiseLoop($1?.count ?? 0) })
                let scored = try zip(elements, weights).map { ScoredMember(member: $0, score: try Self.parseScore($1)) }
                precedes = { scored[$0] < scored[$1] }
            }
            let order = try context.budget.sorted(
                elements.indices, length: { elements[$0].count + (weights[$0]?.count ?? 0) },
                by: isDescending ? { precedes($1, $0) } : precedes)
            return order.dropFirst(offset).prefix(limit).map { elements[$0] }
        }

        private static func parseScore(_ weight: Bytes?) throws -> Double {
            guard let weight else { return 0 }
            // Accept an explicit infinity such as "inf", but not a number that overflows to infinity.
            guard let number = weight.asLenientDouble, number.isFinite || weight.asDouble != nil else {
                throw CommandError("One or more scores can't be converted into double")
            }
            return number
        }
    }
}
