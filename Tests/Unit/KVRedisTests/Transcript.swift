import KVRedisCommands
import Testing

extension MemoryDatabase {
    /// Runs lines of the form `COMMAND => REPLY`, or commands alone that must not fail. A reply is written as in
    /// `Reply.transcribed`, and an error by the start of its text. `_` is an empty argument.
    func expectTranscript(_ transcript: String, sourceLocation: SourceLocation = #_sourceLocation) {
        for line in transcript.split(separator: "\n") {
            let parts = line.split(separator: " => ")
            let reply = run(parts[0].split(separator: " ").map { $0 == "_" ? [] : Array($0.utf8) })
            let isExpected =
                if case .error(let text) = reply {
                    parts.count == 2 && ("!" + text.text).hasPrefix(parts[1])
                } else {
                    parts.count == 1 || reply.transcribed == parts[1]
                }
            #expect(isExpected, "\(line), but got \(reply.transcribed)", sourceLocation: sourceLocation)
        }
    }

    /// The head of a collection.
    func storedEntry(_ key: String) throws -> Entry { try #require(try commit { try $0.get(Array(key.utf8)) }) }
}

extension Reply {
    /// A short form that distinguishes the types of RESP3.
    var transcribed: String {
        let list = { (items: [Reply]) in items.map(\.transcribed).joined(separator: " ") }
        return switch self {
        case .bulk(let bytes): bytes.isEmpty ? "_" : bytes.text
        case .integer(let number): ":\(number)"
        case .double(let number): "," + Bytes(double: number).text
        case .error(let text): "!" + text.text
        case .null: "null"
        case .nullArray: "null[]"
        case .array(let items): "[\(list(items))]"
        case .set(let items): "set[\(list(items))]"
        case .map(let items): "map[\(list(items))]"
        case .pairs(let items): "pairs[\(list(items))]"
        default: "\(self)"
        }
    }

    /// The strings in an aggregate, at any depth.
    var flattenedStrings: [String] {
        switch self {
        case .bulk(let bytes): [bytes.text]
        case .array(let items), .set(let items), .map(let items), .pairs(let items): items.flatMap(\.flattenedStrings)
        default: []
        }
    }
}
