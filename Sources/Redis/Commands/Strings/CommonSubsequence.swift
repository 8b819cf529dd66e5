/// LCS: the longest common subsequence of two strings, in O(product of their lengths) time and memory.
enum CommonSubsequence {
    static let command = Command("lcs", -3, .longRunning, keys: .two, run)

    /// The limit on the product of the lengths. The shorter string then has at most 4,096 bytes, so a subsequence's
    /// length fits in 16 bits.
    private static let maximumCells = 1 << 24

    /// A run of adjacent bytes of the subsequence, with its offset in each string.
    private struct Match {
        var firstOffset: Int
        var secondOffset: Int
        var length: Int
    }

    private struct Options {
        var wantsLength = false
        var wantsIndices = false
        var wantsMatchLengths = false
        var minimumMatchLength: Int64 = 0

        init(_ arguments: ArraySlice<Bytes>) throws {
            var remaining = arguments
            while let option = remaining.popFirst()?.keyword {
                switch option {
                case "len": wantsLength = true
                case "idx": wantsIndices = true
                case "withmatchlen": wantsMatchLengths = true
                case "minmatchlen" where !remaining.isEmpty: minimumMatchLength = try remaining.removeFirst().integer()
                default: throw CommandError.syntax
                }
            }
            if wantsLength, wantsIndices {
                throw CommandError("If you want both the length and indexes, please just use IDX.")
            }
        }
    }

    private static func run(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (first, second) = (try readString(arguments[1], context), try readString(arguments[2], context))
        let options = try Options(arguments[3...])
        guard first.count * second.count <= maximumCells else {
            throw CommandAbort.tooLarge(
                "the strings are too long for LCS; the product of their lengths exceeds \(maximumCells)")
        }
        let cells = (first.count + 1) * (second.count + 1)
        try context.budget.spend(Work.bytewiseLoop(cells))
        try context.budget.chargeCommandMemory(cells * MemoryLayout<UInt16>.stride)
        let matches = findMatches(first, second)
        let length = Reply.count(matches.reduce(0) { $0 + $1.length })
        if options.wantsLength { return length }
        guard options.wantsIndices else {
            return .bulk(matches.reversed().flatMap { first[$0.firstOffset...].prefix($0.length) })
        }
        let listed = matches.filter { $0.length >= options.minimumMatchLength }.map { match in
            let ranges = [match.firstOffset, match.secondOffset].map {
                Reply.array([.count($0), .count($0 + match.length - 1)])
            }
            return Reply.array(options.wantsMatchLengths ? ranges + [.count(match.length)] : ranges)
        }
        return .map([.text("matches"), .array(listed), .text("len"), length])
    }

    private static func readString(_ key: Bytes, _ context: CommandContext) throws -> Bytes {
        guard let entry = try context.get(key) else { return [] }
        guard entry.type == .string else { throw CommandError("The specified keys must contain string values") }
        return entry.payload
    }

    /// Finds the matches, from the end of the strings to their start. If several subsequences are equally long, the
    /// result is the one that Redis returns.
    private static func findMatches(_ first: Bytes, _ second: Bytes) -> [Match] {
        let width = second.count + 1
        // The cell `row * width + column` holds the length of the longest common subsequence of the first `row` bytes
        // of `first` and the first `column` bytes of `second`.
        var lengths = [UInt16](repeating: 0, count: (first.count + 1) * width)
        for row in first.indices {
            for column in second.indices {
                let diagonal = row * width + column
                lengths[diagonal + width + 1] =
                    first[row] == second[column]
                    ? lengths[diagonal] + 1 : max(lengths[diagonal + 1], lengths[diagonal + width])
            }
        }
        var (matches, row, column) = ([Match](), first.count, second.count)
        while row > 0, column > 0 {
            let end = row
            while row > 0, column > 0, first[row - 1] == second[column - 1] { (row, column) = (row - 1, column - 1) }
            if row < end {
                matches.append(Match(firstOffset: row, secondOffset: column, length: end - row))
            } else if lengths[(row - 1) * width + column] > lengths[row * width + column - 1] {
                row -= 1
            } else {
                column -= 1
            }
        }
        return matches
    }
}
