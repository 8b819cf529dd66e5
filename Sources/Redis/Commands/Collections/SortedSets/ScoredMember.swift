/// An element of a sorted set. Elements sort by score, and then by member.
struct ScoredMember: Comparable {
    var member: Bytes
    var score: Double

    var replies: [Reply] { [.bulk(member), .double(score)] }

    static func < (left: ScoredMember, right: ScoredMember) -> Bool {
        left.score == right.score ? left.member.lexicographicallyPrecedes(right.member) : left.score < right.score
    }
}

extension [ScoredMember] {
    func sorted(within budget: RequestBudget) throws -> [ScoredMember] {
        try budget.sorted(self, length: \.member.count, by: <)
    }

    func reply(withScores: Bool) -> Reply { withScores ? .pairs(flatMap(\.replies)) : .array(map { .bulk($0.member) }) }
}

/// Encodes a score as eight bytes whose lexicographic order is the numeric order. This stored format is permanent.
enum ScoreCoding {
    static let length = 8
    private static let signBit: UInt64 = 1 << 63

    /// Maps a score to an integer with the same order. Negative zero is stored as zero, because the two are equal
    /// scores.
    static func code(of score: Double) -> UInt64 {
        score < 0 ? ~score.bitPattern : score.bitPattern | signBit
    }

    static func bytes(_ code: UInt64, followedBy member: Bytes = []) -> Bytes {
        var bytes = Bytes()
        bytes.reserveCapacity(length + member.count)
        bytes.appendFixed64(code)
        bytes += member
        return bytes
    }

    /// Decodes the score at the start of `bytes`. Returns `nil` if they are too short or encode NaN.
    static func score(in bytes: Bytes) -> Double? {
        var reader = ByteReader(bytes)
        guard let code = try? reader.fixed64() else { return nil }
        let score = Double(bitPattern: code & signBit == 0 ? ~code : code ^ signBit)
        return score.isNaN ? nil : score
    }
}
