import KVServer

/// Prints results and messages, and escapes control characters so that keys, values and server responses cannot control
/// the terminal. Data that goes to a pipe or a file is unchanged.
enum Output {
    static let isTerminal = Terminal.Stream.output.isTerminal

    /// Prints human-readable text to standard output.
    static func line(_ text: String) { Terminal.print(escaped(text)) }

    /// Prints a message to standard error.
    static func note(_ text: String) { Terminal.printDiagnostic(escaped(text)) }

    /// Joins sentences into one line.
    static func joinSentences(_ sentences: [String]) -> String {
        sentences.map { $0.hasSuffix(".") ? String($0.dropLast()) : $0 }.joined(separator: "; ")
    }

    /// Formats a value that is printed without its key. On a terminal it ends with a newline, so that the prompt starts
    /// on its own line.
    static func value(_ bytes: [UInt8], isTerminal: Bool = Output.isTerminal) -> [UInt8] {
        isTerminal ? Array((escaped(String(decoding: bytes, as: UTF8.self)) + "\n").utf8) : bytes
    }

    /// Formats a line of tab-separated fields.
    static func row(_ fields: [[UInt8]], isTerminal: Bool = Output.isTerminal) -> [UInt8] {
        let shown =
            isTerminal ? fields.map { Array(Terminal.printable(String(decoding: $0, as: UTF8.self)).utf8) } : fields
        return Array(shown.joined(separator: [UInt8(ascii: "\t")])) + [UInt8(ascii: "\n")]
    }

    /// Formats a value for a row. On a terminal, a value in the encoding of the Redis API is replaced with a one-line
    /// description.
    static func field(_ value: [UInt8], of key: String, isTerminal: Bool = Output.isTerminal) -> [UInt8] {
        guard isTerminal, let line = RedisView.line(key: key, value: value) else { return value }
        return Array(line.utf8)
    }

    /// Formats a JSON document with a final newline. JSON allows some control characters in strings; on a terminal they
    /// are replaced with equivalent JSON escapes.
    static func json(_ bytes: [UInt8], isTerminal: Bool = Output.isTerminal) -> [UInt8] {
        let document = bytes.last == UInt8(ascii: "\n") ? bytes : bytes + [UInt8(ascii: "\n")]
        guard isTerminal else { return document }
        let text = String(decoding: document, as: UTF8.self)
        return Array(escaped(text) { "\\u" + String(repeating: "0", count: 4 - $0.count) + $0 }.utf8)
    }

    /// Escapes control characters other than newlines and tabs.
    private static func escaped(_ text: String, as escape: (_ hex: String) -> String = { "\\u{\($0)}" }) -> String {
        var result = ""
        for scalar in text.unicodeScalars {
            if Terminal.isControl(scalar), scalar != "\n", scalar != "\t" {
                result += escape(String(scalar.value, radix: 16))
            } else {
                result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}
