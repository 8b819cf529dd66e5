import KVProtocols

/// The explanation of why a backend appears in the report but is not ranked. All its text is safe to print on a
/// terminal.
struct CompareExclusion {
    /// The footnote marker that follows the backend's name in tables and charts.
    static let footnoteMarker = "*"
    private static let maximumDetailLength = 400

    /// The explanation in one sentence, without error messages.
    let summary: String
    /// The explanation, including any error messages from the durability check and the measurement.
    let details: String
    /// The command that tests the backend, quoted for a shell.
    let command: String

    /// Creates the explanation. Returns `nil` for a backend that is ranked.
    init?(_ row: CompareRow) {
        guard let exclusionReason = row.durability.exclusionReason else { return nil }
        let start = "\(row.candidate.name) is not ranked or recommended, because \(exclusionReason)"
        let detail = row.durability.detail.map { ": \(CompareExclusion.shortened($0))" } ?? ""
        let failure = row.failure.map { " It could not be measured: \(CompareExclusion.shortened($0))." } ?? ""
        summary = CompareText.printable("\(start).")
        details = CompareText.printable("\(start)\(detail).\(failure)")
        let backend = row.candidate.library.map { ["--plugin", $0] } ?? [row.candidate.type]
        let options = row.candidate.options.sorted { $0.key < $1.key }.flatMap { name, value in
            ["--option", "\(name)=\(value.text)"]
        }
        let arguments = (backend + options).map(CompareExclusion.shellQuoted).joined(separator: " ")
        command = CompareText.printable("kv backend verify \(arguments)")
    }

    /// The explanation without the command. The command is printed separately, because it must not be wrapped.
    var textBeforeCommand: String { "\(details) To test it, run:" }

    var text: String { "\(textBeforeCommand) \(command)" }

    /// Shortens an error message to its first and last line. The lines between them are a trace of system calls, which
    /// the user can see with `kv backend verify`.
    private static func shortened(_ text: String) -> String {
        let lines = text.split(separator: "\n").map { $0.drop { $0 == " " } }
        let line = (Array(lines.prefix(1)) + Array(lines.dropFirst().suffix(1))).joined(separator: " ")
        return line.count > maximumDetailLength ? "\(line.prefix(maximumDetailLength))…" : line
    }

    private static func shellQuoted(_ word: String) -> String {
        let isPlain = word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/._-+=:,".contains($0)) }
        return isPlain ? word : "'" + word.map { $0 == "'" ? "'\\''" : String($0) }.joined() + "'"
    }
}
