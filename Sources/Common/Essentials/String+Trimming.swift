extension String {
    /// The text without the matching characters at both ends.
    package func trimming(where isTrimmed: (Character) -> Bool) -> String {
        let rest = drop(while: isTrimmed)
        return rest.lastIndex { !isTrimmed($0) }.map { String(rest[...$0]) } ?? ""
    }
}
