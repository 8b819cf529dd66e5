/// A pattern of KEYS, SCAN or PSUBSCRIBE: `*`, `?`, `[a-z]`, `[^a]` and backslash escapes.
package struct Glob: Hashable, Sendable {
    /// The maximum number of groups of consecutive `*` in a pattern, not counting a group at its end. As in Redis, a
    /// pattern with more groups matches nothing.
    private static let maximumStarGroups = 1_000

    private static let stepsPerCharge = 4_096

    private let pattern: Bytes

    package init(_ pattern: Bytes) { self.pattern = pattern }

    /// The bytes that every match starts with.
    package var literalPrefix: Bytes {
        Array(pattern.prefix(CommandLimits.maximumKeyBytes).prefix { !"*?[\\".utf8.contains($0) })
    }

    /// Matches without a budget. Use it only for short patterns and texts, because it takes O(pattern length × text
    /// length) at worst.
    package func matches(_ text: Bytes) -> Bool {
        var steps = 0
        return matches(text, steps: &steps) { _ in }
    }

    package func matches(_ text: Bytes, within budget: RequestBudget) throws -> Bool {
        var steps = 0
        let isMatch = try matches(text, steps: &steps) { try budget.spend(Work.matching($0)) }
        try budget.spend(Work.step + Work.matching(steps))
        return isMatch
    }

    /// Matches `text`, and periodically passes the number of steps taken to `charge`.
    /// - Parameter steps: the number of steps that have not been passed to `charge` yet.
    private func matches(_ text: Bytes, steps: inout Int, charge: (Int) throws -> Void) rethrows -> Bool {
        var (position, index, starGroups) = (0, 0, 0)
        /// Where to resume after a mismatch: `position` is in the pattern, and `index` is in the text.
        var lastStar: (position: Int, index: Int)?
        while index < text.count {
            steps += 1
            if steps >= Self.stepsPerCharge {
                try charge(steps)
                steps = 0
            }
            if position < pattern.count, pattern[position] == UInt8(ascii: "*") {
                position += 1
                if position == pattern.count { return true }
                if pattern[position] != UInt8(ascii: "*") { starGroups += 1 }
                if starGroups > Self.maximumStarGroups { return false }
                lastStar = (position, index)
            } else if position < pattern.count, let next = match(text[index], at: position, steps: &steps) {
                (position, index) = (next, index + 1)
            } else if let star = lastStar {
                (position, index) = (star.position, star.index + 1)
                lastStar = (position, index)
            } else {
                return false
            }
        }
        let trailingStars = pattern[position...].prefix { $0 == UInt8(ascii: "*") }.count
        steps += trailingStars
        return position + trailingStars == pattern.count
    }

    /// Matches `byte` against the pattern element at `position`. Returns the position after that element, or `nil` on a
    /// mismatch.
    private func match(_ byte: UInt8, at position: Int, steps: inout Int) -> Int? {
        switch pattern[position] {
        case UInt8(ascii: "?"): position + 1
        case UInt8(ascii: "["): matchClass(byte, at: position + 1, steps: &steps)
        case UInt8(ascii: "\\") where position + 1 < pattern.count: pattern[position + 1] == byte ? position + 2 : nil
        default: pattern[position] == byte ? position + 1 : nil
        }
    }

    private func matchClass(_ byte: UInt8, at start: Int, steps: inout Int) -> Int? {
        let isNegated = start < pattern.count && pattern[start] == UInt8(ascii: "^")
        var (position, isFound) = (start + (isNegated ? 1 : 0), false)
        while position < pattern.count, pattern[position] != UInt8(ascii: "]") {
            var (low, high) = (pattern[position], pattern[position])
            if low == UInt8(ascii: "\\"), position + 1 < pattern.count {
                position += 1
                (low, high) = (pattern[position], pattern[position])
            } else if position + 2 < pattern.count, pattern[position + 1] == UInt8(ascii: "-") {
                position += 2
                high = pattern[position]
            }
            if (min(low, high)...max(low, high)).contains(byte) { isFound = true }
            position += 1
        }
        steps += position - start
        return isFound != isNegated ? min(position + 1, pattern.count) : nil
    }
}
