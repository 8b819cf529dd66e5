import KVRedisCommands
import Testing

@Test(arguments: [
    ("h?llo", "hello", true), ("h*llo", "hllo", true), ("h[ae]llo", "hillo", false), ("h[^e]llo", "hallo", true),
    ("h[b-a]llo", "hallo", true), ("a\\*", "a*", true), ("a\\*", "ab", false), ("*", "", true), ("a[b", "ab", true),
    (String(repeating: "a*", count: 100) + "b", String(repeating: "a", count: 200), false),
])
func globMatches(pattern: String, text: String, expected: Bool) {
    #expect(Glob(Array(pattern.utf8)).matches(Array(text.utf8)) == expected)
}

@Test(arguments: [(1_000, true), (1_001, false)])
func globLimitsItsStarsAsRedisDoes(stars: Int, expected: Bool) {
    let pattern = Glob(Array((String(repeating: "**x", count: stars) + "*").utf8))
    #expect(pattern.matches(Bytes(repeating: UInt8(ascii: "x"), count: 1_500)) == expected)
}
