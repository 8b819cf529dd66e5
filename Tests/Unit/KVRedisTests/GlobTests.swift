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
