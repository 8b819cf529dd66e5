/// The first 32 bytes of a key, padded with zeros, as integers that sort in the same order as the bytes.
struct KeySortPrefix: Sendable {
    private var words: (UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0)

    init(_ bytes: [UInt8]) {
        withUnsafeMutableBytes(of: &words) { head in
            bytes.withUnsafeBytes { head.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0.prefix(head.count))) }
        }
        words = (words.0.bigEndian, words.1.bigEndian, words.2.bigEndian, words.3.bigEndian)
    }

    /// Whether this key sorts before `other`; `nil` if their first 32 bytes, after padding, are equal.
    func precedes(_ other: KeySortPrefix) -> Bool? { words == other.words ? nil : words < other.words }
}
