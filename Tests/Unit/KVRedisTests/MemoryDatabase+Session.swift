import KVRedisCommands
import Testing

extension MemoryDatabase {
    /// Runs lines of the form `COMMAND ARGUMENT... => REPLY`. `""` is an empty argument, and a reply that ends in `...`
    /// is a prefix.
    func expectSession(_ session: String, sourceLocation: SourceLocation = #_sourceLocation) {
        for line in session.split(separator: "\n") {
            let parts = line.split(separator: " => ")
            let arguments = parts[0].split(separator: " ").map { $0 == "\"\"" ? [] : Array($0.utf8) }
            let (actual, expected) = (Self.text(of: run(arguments)), parts[1])
            let isMatch = expected.hasSuffix("...") ? actual.hasPrefix(expected.dropLast(3)) : actual == expected
            #expect(isMatch, "\(line), but the reply is \(actual)", sourceLocation: sourceLocation)
        }
    }

    private static func text(of reply: Reply) -> String {
        switch reply {
        case .status(let text), .error(let text): text.text
        case .integer(let number): String(number)
        case .bulk(let value): "'\(value.text)'"
        case .null: "nil"
        case .array(let items), .map(let items): "[\(items.map(text).joined(separator: " "))]"
        default: "\(reply)"
        }
    }
}
