extension Substring {
    /// Removes whitespace and `others` from both ends. Foundation's equivalent initializes `NSString`, which slows the
    /// start of every command.
    package func trimmingWhitespace(and others: [Character] = []) -> String {
        func isPadding(_ character: Character) -> Bool {
            // Text that is copied from a web page can contain zero-width spaces.
            character.isWhitespace || character == "\u{200B}" || others.contains(character)
        }
        var rest = self
        while let first = rest.first, isPadding(first) { rest = rest.dropFirst() }
        while let last = rest.last, isPadding(last) { rest = rest.dropLast() }
        return String(rest)
    }
}
