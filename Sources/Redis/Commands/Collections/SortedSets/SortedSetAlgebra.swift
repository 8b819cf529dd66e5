/// Unions, intersections and differences of sorted sets. A plain set is an input whose scores are 1.
enum SortedSetAlgebra {
    static let commands =
        Operation.allCases.flatMap(forms) + [Command("zintercard", -3, .long, keys: .counted(at: 1), intersectionCount)]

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

        /// Opposite infinities add up to zero, and MIN and MAX ignore a `score` that is NaN.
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

        /// The weighted score. It is NaN for an infinity multiplied by zero.
        func score(of member: Bytes) throws -> Double? {
            switch source {
            case .set(let set): try set.contains(member) ? weight : nil
            case .sorted(let set): try set.score(of: member).map { $0 * weight }
            }
        }

        /// In member order, with weighted scores. An infinity multiplied by zero is zero.
        func elements(in ranks: Range<Int>) throws -> [ScoredMember] {
            switch source {
            case .set(let set): try set.members(in: ranks).map { ScoredMember(member: $0, score: weight) }
            case .sorted(let set):
                try set.elements(in: ranks, by: .member).map {
                    ScoredMember(member: $0.member, score: ($0.score * weight).isNaN ? 0 : $0.score * weight)
                }
            }
        }
    }

    private struct Query {
        private var inputs: [Input] = []
        private var aggregate = Aggregate.sum
        /// 0 for no limit.
        private var limit = 0
        private(set) var withScores = false
        /// A key may be repeated with different weights, so the limit on bytes read does not bound the work.
        private var visitedBytes = 0
        private let maximumBytes: Int

        init(_ arguments: [Bytes], _ operation: Operation, _ output: Output, _ context: CommandContext) throws {
            maximumBytes = context.limits.readBytes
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
                    limit = try rest.removeFirst().count(atLeast: 0, or: CommandError("LIMIT can't be negative"))
                default: throw CommandError.syntax
                }
            }
            // Redis adds the scores in this order, which affects rounding and sums of infinities.
            if operation != .difference { inputs.sort { $0.count < $1.count } }
        }

        /// The result in the order of a sorted set.
        mutating func run(_ operation: Operation) throws -> [ScoredMember] {
            switch operation {
            case .difference: try difference().sorted()
            case .intersection: try intersection().sorted()
            case .union: try union().sorted()
            }
        }

        mutating func intersection() throws -> [ScoredMember] {
            var common: [ScoredMember] = []
            for ranks in (0..<inputs[0].count).batches {
                candidates: for var element in try inputs[0].elements(in: ranks) {
                    for input in inputs[1...] {
                        try visit(element.member)
                        guard let score = try input.score(of: element.member) else { continue candidates }
                        element.score = aggregate.combine(element.score, score)
                    }
                    common.append(element)
                    if common.count == limit { return common }
                }
            }
            return common
        }

        private mutating func union() throws -> [ScoredMember] {
            var scores: [Bytes: Double] = [:]
            for input in inputs {
                for element in try input.elements(in: 0..<input.count) {
                    try visit(element.member)
                    let total = scores[element.member].map { aggregate.combine($0, element.score) }
                    scores[element.member] = total ?? element.score
                }
            }
            return scores.map(ScoredMember.init)
        }

        private mutating func difference() throws -> [ScoredMember] {
            let elements = try inputs[0].elements(in: 0..<inputs[0].count)
            var excluded: Set<Bytes> = []
            for input in inputs[1...] {
                // Walking the smaller side of each pair keeps the work within the sum of the sizes.
                let isSmaller = input.count <= elements.count
                for element in isSmaller ? try input.elements(in: 0..<input.count) : elements {
                    try visit(element.member)
                    if try isSmaller || input.score(of: element.member) != nil { excluded.insert(element.member) }
                }
            }
            return elements.filter { !excluded.contains($0.member) }
        }

        private mutating func visit(_ member: Bytes) throws {
            visitedBytes += member.count + ScoreCoding.length
            guard visitedBytes <= maximumBytes else {
                throw CommandAbort.overLimit("combines more than \(maximumBytes) bytes of members")
            }
        }
    }

    /// The command that returns the result, and the one that stores it.
    private static func forms(of operation: Operation) -> [Command] {
        [
            Command(operation.rawValue, -3, .long, keys: .counted(at: 1)) { arguments, context in
                var query = try Query(arguments, operation, .reply, context)
                return try query.run(operation).reply(withScores: query.withScores)
            },
            Command(operation.rawValue + "store", -4, [.write, .long], keys: .counted(at: 2, hasDestination: true)) {
                arguments, context in
                var query = try Query(arguments, operation, .store, context)
                let elements = try query.run(operation)
                try SortedSet.store(elements, at: arguments[1], context)
                return .count(elements.count)
            },
        ]
    }

    private static func intersectionCount(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        var query = try Query(arguments, .intersection, .count, context)
        return .count(try query.intersection().count)
    }
}
