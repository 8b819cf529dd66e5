import Testing

@testable import KVReplication

@Suite struct KeySortPrefixTests {
    @Test func `key heads sort in byte order, unless the first 32 bytes are equal`() {
        let keys = [1, 7, 8, 9, 24, 31, 32, 40].flatMap { length in
            ["a", "b", "é"].map { Array((String(repeating: "a", count: length - 1) + $0).utf8) }
        }
        for left in keys {
            for right in keys {
                let expected = left.prefix(32) == right.prefix(32) ? nil : left.lexicographicallyPrecedes(right)
                #expect(KeySortPrefix(left).precedes(KeySortPrefix(right)) == expected)
            }
        }
    }
}
