/// A range of a sorted set, as specified by a command's arguments.
enum SortedSetRange {
    enum Kind {
        case rank
        case score
        case lex
    }

    struct ScoreBound {
        let score: Double
        let isExclusive: Bool

        init(_ argument: Bytes) throws {
            isExclusive = argument.first == UInt8(ascii: "(")
            guard let score = Array(argument.dropFirst(isExclusive ? 1 : 0)).asLenientDouble else {
                throw CommandError("min or max is not a float")
            }
            self.score = score
        }
    }

    enum LexBound {
        case lowest
        case highest
        case member(Bytes, isExclusive: Bool)

        init(_ argument: Bytes) throws {
            switch argument.first {
            case UInt8(ascii: "-") where argument.count == 1: self = .lowest
            case UInt8(ascii: "+") where argument.count == 1: self = .highest
            case UInt8(ascii: "("): self = .member(Array(argument.dropFirst()), isExclusive: true)
            case UInt8(ascii: "["): self = .member(Array(argument.dropFirst()), isExclusive: false)
            default: throw CommandError("min or max not valid string range item")
            }
        }

        fileprivate func rank(in set: SortedSet, isUpper: Bool) throws -> Int {
            switch self {
            case .lowest: 0
            case .highest: set.count
            case .member(let member, let isExclusive):
                try set.count(belowMember: member, orEqual: isExclusive != isUpper)
            }
        }
    }

    /// The inclusive first and last indices. Negative indices count from the end.
    case rank(Int64, Int64)
    case score(ScoreBound, ScoreBound)
    case lex(LexBound, LexBound)

    init(_ kind: Kind, from lower: Bytes, to upper: Bytes) throws {
        switch kind {
        case .rank: self = .rank(try lower.integer(), try upper.integer())
        case .score: self = .score(try ScoreBound(lower), try ScoreBound(upper))
        case .lex: self = .lex(try LexBound(lower), try LexBound(upper))
        }
    }

    /// The sort order to which the result of `ranks(in:)` refers. Redis defines lexicographic ranges only for sets
    /// whose scores are all equal, where member order and score order agree.
    var order: SortedSet.Order { if case .lex = self { .member } else { .score } }

    /// The ranks of the elements in the range. Takes O(log n).
    func ranks(in set: SortedSet) throws -> Range<Int> {
        let start: Int
        let end: Int
        switch self {
        case .rank(let first, let last):
            let count = Int64(set.count)
            start = Int(max(first < 0 ? first + count : first, 0))
            end = Int(min(last < 0 ? last + count : last, count - 1) + 1)
        case .score(let lower, let upper):
            start = try set.count(belowScore: lower.score, orEqual: lower.isExclusive)
            end = try set.count(belowScore: upper.score, orEqual: !upper.isExclusive)
        case .lex(let lower, let upper):
            (start, end) = (try lower.rank(in: set, isUpper: false), try upper.rank(in: set, isUpper: true))
        }
        return start < end ? start..<end : 0..<0
    }
}

extension Bytes {
    /// Parses a number like C's `strtod`, which Redis uses for score ranges and SORT. Leading spaces are skipped, a NUL
    /// ends the string, an empty string is zero, and an overflow is infinite.
    var asLenientDouble: Double? {
        guard let first, first != 0 else { return 0 }
        let digits = Array(prefix { $0 != 0 }.drop { $0 == 0x20 || (0x09...0x0D).contains($0) })
        guard digits.count <= 5_120, let number = Double(digits.text) else { return nil }
        return number.isNaN ? nil : number
    }
}
