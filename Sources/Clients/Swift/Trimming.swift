extension Substring {
    /// Removes whitespace and `others` from both ends. Foundation's equivalent initializes `NSString`, which would slow
    /// the start of every `kv` command.
    package func trimmingWhitespace(and others: [Character] = []) -> String {
        func isPadding(_ character: Character) -> Bool {
            // Text that is copied from a web page can contain zero-width spaces.
            character.isWhitespace || character == "\u{200B}" || others.contains(character)
        }
        var trimmed = self
        while let first = trimmed.first, isPadding(first) { trimmed = trimmed.dropFirst() }
        while let last = trimmed.last, isPadding(last) { trimmed = trimmed.dropLast() }
        return String(trimmed)
    }
}
