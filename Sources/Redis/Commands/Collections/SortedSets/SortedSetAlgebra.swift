/// Unions, intersections and differences of sorted sets. An input may also be a plain set, whose members all have the
/// score 1.
enum SortedSetAlgebra {
    static let commands =
        Operation.allCases.flatMap(commandPair) + [
            Command("zintercard", -3, .longRunning, keys: .counted(at: 1), intersectionCount)
        ]

    private enum Operation: String, CaseIterable {
        case difference = "zdiff"
        case intersection = "zinter"
        case union = "zunion"
    }

    private enum Output {
        case reply
        case store
        case count
    }

    private enum Aggregate: String {
        case sum
        case min
        case max

        /// Combines the result so far, `total`, with `score`. Opposite infinities sum to zero, and MIN and MAX ignore a
        /// `score` that is NaN.
        func combine(_ total: Double, _ score: Double) -> Double {
            switch self {
            case .sum: (total + score).isNaN ? 0 : total + score
            case .min: score < total ? score : total
            case .max: score > total ? score : total
            }
        }
    }

    private struct Input {
        enum Source {
            case set(MemberSet)
            case sorted(SortedSet)
        }

        let source: Source
        var weight = 1.0

        init(_ key: Bytes, _ context: CommandContext) throws {
            source =
                try context.get(key)?.type == .set ? .set(MemberSet(key, context)) : .sorted(SortedSet(key, context))
        }

        var count: Int {
            switch source {
            case .set(let set): set.count
            case .sorted(let set): set.count
            }
        }

        /// Returns the member's score multiplied by `weight`, or `nil` if the member is absent. An infinity multiplied
        /// by zero gives NaN.
        func score(of member: Bytes) throws -> Double? {
            switch source {
            case .set(let set): try set.contains(member) ? weight : nil
            case .sorted(let set): try set.score(of: member).map { $0 * weight }
            }
        }

        /// Visits the elements in member order, with weighted scores, until `body` returns false. Unlike in
        /// `score(of:)`, an infinity multiplied by zero gives zero.
        func forEach(_ body: (ScoredMember) throws -> Bool) throws {
            switch source {
            case .set(let set): try set.forEach { try body(ScoredMember(member: $0, score: weight)) }
            case .sorted(let set):
                try set.forEach(in: 0..<set.count, by: .member) {
                    try body(ScoredMember(member: $0.member, score: ($0.score * weight).isNaN ? 0 : $0.score * weight))
                }
            }
        }
    }

    private struct Query {
        private var inputs: [Input] = []
        private var aggregate = Aggregate.sum
        /// The LIMIT of ZINTERCARD; 0 for no limit.
        private var limit = 0
        private(set) var withScores = false
        /// The total size of the members visited so far. It is limited separately, because a key may be repeated with
        /// different weights, so the limit on bytes read does not bound the work.
        private var visitedBytes = 0
        private let maximumBytes: Int
        private let budget: RequestBudget

        init(_ arguments: [Bytes], _ operation: Operation, _ output: Output, _ context: CommandContext) throws {
            maximumBytes = context.limits.maximumReadBytes
            budget = context.budget
            var rest = arguments[(output == .store ? 2 : 1)...]
            let keyCount = try rest.removeFirst().integer()
            guard keyCount >= 1 else {
                throw CommandError("at least 1 input key is needed for '\(arguments[0].keyword)' command")
            }
            guard keyCount <= rest.count else { throw CommandError.syntax }
            var opened: [Bytes: Input] = [:]
            for key in rest.prefix(Int(keyCount)) {
                let input = try opened[key] ?? Input(key, context)
                opened[key] = input
                inputs.append(input)
            }
            rest = rest.dropFirst(inputs.count)
            let isWeighted = operation != .difference && output != .count
            while let option = rest.popFirst() {
                switch option.keyword {
                case "weights" where isWeighted && rest.count >= inputs.count:
                    for index in inputs.indices {
                        inputs[index].weight = try rest.removeFirst().double(
                            or: CommandError("weight value is not a float"))
                    }
                case "aggregate" where isWeighted && !rest.isEmpty:
                    guard let named = Aggregate(rawValue: rest.removeFirst().keyword) else { throw CommandError.syntax }
                    aggregate = named
                case "withscores" where output == .reply: withScores = true
                case "limit" where output == .count && !rest.isEmpty:
                    limit = try rest.removeFirst().parseCount(atLeast: 0, or: CommandError("LIMIT can't be negative"))
                default: throw CommandError.syntax
                }
            }
            // Redis combines scores from the smallest input to the largest. The order affects rounding and sums of
            // infinities.
            if operation != .difference { inputs.sort { $0.count < $1.count } }
        }

        /// Computes the result, sorted by score and then by member.
        mutating func run(_ operation: Operation) throws -> [ScoredMember] {
            switch operation {
            case .difference: try difference().sorted(within: budget)
            case .intersection: try intersection().sorted(within: budget)
            case .union: try union().sorted(within: budget)
            }
        }

        mutating func intersection() throws -> [ScoredMember] {
            var common: [ScoredMember] = []
            let (first, others) = (inputs[0], inputs[1...])
            try first.forEach { candidate in
                var element = candidate
                for input in others {
                    try chargeVisit(element.member)
                    guard let score = try input.score(of: element.member) else { return true }
                    element.score = aggregate.combine(element.score, score)
                }
                try budget.chargeCommandMemory(element: element.member)
                common.append(element)
                return common.count != limit
            }
            return common
        }

        private mutating func union() throws -> [ScoredMember] {
            var (indices, elements): ([Bytes: Int], [ScoredMember]) = ([:], [])
            for input in inputs {
                try input.forEach { element in
                    try chargeVisit(element.member)
                    if let index = indices[element.member] {
                        elements[index].score = aggregate.combine(elements[index].score, element.score)
                    } else {
                        try budget.spend(2 * Work.edit)
                        try budget.chargeCommandMemory(element: element.member)
                        indices[element.member] = elements.count
                        elements.append(element)
                    }
                    return true
                }
            }
            return elements
        }

        private mutating func difference() throws -> [ScoredMember] {
            var elements: [ScoredMember] = []
            try inputs[0].forEach { [budget] element in
                try budget.chargeCommandMemory(element: element.member)
                elements.append(element)
                return true
            }
            var excluded: Set<Bytes> = []
            // Iterate over `input` or `elements`, whichever is smaller, so that the total work is bounded by the sum of
            // all sizes.
            for input in inputs[1...] {
                guard input.count <= elements.count else {
                    for element in elements {
                        try chargeVisit(element.member)
                        if try input.score(of: element.member) != nil, excluded.insert(element.member).inserted {
                            try budget.chargeCommandMemory(Footprint.elementReferences)
                        }
                    }
                    continue
                }
                try input.forEach { element in
                    try chargeVisit(element.member)
                    if excluded.insert(element.member).inserted {
                        try budget.chargeCommandMemory(element: element.member)
                    }
                    return true
                }
            }
            return elements.filter { !excluded.contains($0.member) }
        }

        private mutating func chargeVisit(_ member: Bytes) throws {
            try budget.spend(Work.lookup + member.count)
            visitedBytes += member.count + ScoreCoding.length
            guard visitedBytes <= maximumBytes else {
                throw CommandAbort.overLimit("combines more than \(maximumBytes) bytes of members")
            }
        }
    }

    /// Returns the operation's two commands: one replies with the result, and the other stores it.
    private static func commandPair(of operation: Operation) -> [Command] {
        [
            Command(operation.rawValue, -3, .longRunning, keys: .counted(at: 1)) { arguments, context in
                var query = try Query(arguments, operation, .reply, context)
                return try query.run(operation).reply(withScores: query.withScores)
            },
            Command(
                operation.rawValue + "store", -4, [.write, .longRunning], keys: .counted(at: 2, hasDestination: true)
            ) {
                arguments, context in
                var query = try Query(arguments, operation, .store, context)
                let elements = try query.run(operation)
                try SortedSet.store(elements, at: arguments[1], event: operation.rawValue + "store", context)
                return .count(elements.count)
            },
        ]
    }

    private static func intersectionCount(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        var query = try Query(arguments, .intersection, .count, context)
        return .count(try query.intersection().count)
    }
}
