/// A pattern of KEYS, SCAN or PSUBSCRIBE: `*`, `?`, `[a-z]`, `[^a]` and backslash escapes.
package struct Glob: Hashable, Sendable {
    /// As in Redis, a pattern with more runs of `*` before its end matches nothing.
    private static let maximumStars = 1_000

    private let pattern: Bytes

    package init(_ pattern: Bytes) { self.pattern = pattern }

    /// The bytes that every match starts with.
    package var literalPrefix: Bytes { Array(pattern.prefix { !"*?[\\".utf8.contains($0) }) }

    /// O(pattern length × text length) at worst, without recursion.
    package func matches(_ text: Bytes) -> Bool {
        var (position, index, stars) = (0, 0, 0)
        var lastStar: (position: Int, index: Int)?
        while index < text.count {
            if position < pattern.count, pattern[position] == UInt8(ascii: "*") {
                position += 1
                if position == pattern.count { return true }
                if pattern[position] != UInt8(ascii: "*") { stars += 1 }
                if stars > Self.maximumStars { return false }
                lastStar = (position, index)
            } else if position < pattern.count, let next = match(text[index], at: position) {
                (position, index) = (next, index + 1)
            } else if let star = lastStar {
                (position, index) = (star.position, star.index + 1)
                lastStar = (position, index)
            } else {
                return false
            }
        }
        return pattern[position...].allSatisfy { $0 == UInt8(ascii: "*") }
    }

    /// The position after the pattern's element, if it matches the byte.
    private func match(_ byte: UInt8, at position: Int) -> Int? {
        switch pattern[position] {
        case UInt8(ascii: "?"): position + 1
        case UInt8(ascii: "["): matchClass(byte, at: position + 1)
        case UInt8(ascii: "\\") where position + 1 < pattern.count: pattern[position + 1] == byte ? position + 2 : nil
        default: pattern[position] == byte ? position + 1 : nil
        }
    }

    private func matchClass(_ byte: UInt8, at start: Int) -> Int? {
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
        return isFound != isNegated ? min(position + 1, pattern.count) : nil
    }
}
