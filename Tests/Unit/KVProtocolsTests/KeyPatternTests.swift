import KVProtocols
import Testing

@Suite struct KeyPatternTests {
    private func texts(of alphabet: [String], upTo length: Int) -> [String] {
        length == 0 ? [""] : [""] + texts(of: alphabet, upTo: length - 1).flatMap { text in alphabet.map { $0 + text } }
    }

    private func fits(_ pattern: Substring, _ key: Substring) -> Bool {
        guard let first = pattern.first else { return key.isEmpty }
        if first == "*" { return (0...key.count).contains { fits(pattern.dropFirst(), key.dropFirst($0)) } }
        return !key.isEmpty && (first == "?" || first == key.first) && fits(pattern.dropFirst(), key.dropFirst())
    }

    @Test func `all short patterns agree with their definition`() throws {
        let keys = texts(of: ["a", "é", "😀"], upTo: 4).dropFirst()
        for text in texts(of: ["a", "é", "*", "?"], upTo: 4).dropFirst() {
            let pattern = try #require(KeyPattern(Array(text.utf8)))
            let whole = text.contains("*") || text.contains("?") ? text : "*\(text)*"
            #expect(keys.filter { pattern.matches(Array($0.utf8)) } == keys.filter { fits(whole[...], $0[...]) })
        }
    }

    @Test func `a backslash makes a character literal`() throws {
        let keys = ["a*b", "a?b", "axb", #"a\b"#]
        for (text, expected) in [(#"\*"#, "a*b"), (#"a\?*"#, "a?b"), (#"\\"#, #"a\b"#), (#"a\"#, #"a\b"#)] {
            let pattern = try #require(KeyPattern(Array(text.utf8)))
            #expect(keys.filter { pattern.matches(Array($0.utf8)) } == [expected])
        }
    }

    @Test(arguments: [[], [0xFF], [UInt8](repeating: 0x61, count: 481)])
    func `empty, invalid and long patterns are rejected`(text: [UInt8]) {
        #expect(KeyPattern(text) == nil)
    }
}
