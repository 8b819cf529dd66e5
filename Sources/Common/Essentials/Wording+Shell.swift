extension Wording {
    /// Quotes the text, if necessary, as one word of a POSIX shell.
    package static func shellQuoted(_ text: String) -> String {
        let isPlain: Bool = text.unicodeScalars.allSatisfy {
            $0.isASCII && ($0.properties.isAlphabetic || "0123456789-_./:,@%+=".unicodeScalars.contains($0))
        }
        guard !isPlain || text.isEmpty else { return text }
        // Compare scalars, because a quote can combine with the next scalar into one character.
        return "'" + text.unicodeScalars.map { $0 == "'" ? "'\\''" : String($0) }.joined() + "'"
    }
}
