/// Keys that serve as the bounds of scans, which always begin after a given key.
extension Key {
    /// The greatest key that starts with `prefix`, which is padded with the greatest UTF-8 characters.
    package static func greatest(withPrefix prefix: [UInt8]) -> Key {
        let missing: Int = max(0, maximumLength - prefix.count)
        let tails: [[UInt8]] = [[], [0x7F], [0xDF, 0xBF], [0xEF, 0xBF, 0xBF]]
        return Key(unchecked: prefix + last.bytes[..<(missing / 4 * 4)] + tails[missing % 4])
    }

    /// The greatest possible key below this one; `nil` if there is none.
    package var predecessor: Key? {
        var scalars: String.UnicodeScalarView = description.unicodeScalars
        guard let last = scalars.popLast()?.value else { return nil }
        // A key cannot contain NUL, so a final U+0001 is dropped instead of decremented. Decrementing U+E000 gives a
        // surrogate, so U+D7FF is used instead.
        guard last > 1 else { return scalars.isEmpty ? nil : Key(unchecked: Array(String(scalars).utf8)) }
        scalars.append(Unicode.Scalar(last - 1) ?? "\u{D7FF}")
        return Key.greatest(withPrefix: Array(String(scalars).utf8))
    }

    /// The key's group in a listing: its bytes up to and including the first `delimiter` after the listing's prefix.
    /// Returns `nil` if there is no such delimiter, or if `delimiter` is empty.
    package func group(delimiter: [UInt8], prefixLength: Int) -> [UInt8]? {
        guard let first = delimiter.first, bytes.count >= prefixLength + delimiter.count else { return nil }
        for start in prefixLength...(bytes.count - delimiter.count)
        where bytes[start] == first && bytes[start...].starts(with: delimiter) {
            return Array(bytes[..<(start + delimiter.count)])
        }
        return nil
    }
}
