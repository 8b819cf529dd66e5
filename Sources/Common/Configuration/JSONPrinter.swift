internal import KVJSON

extension JSONNode.Value {
    /// The value as indented JSON, with fields in their stored order. The output is deterministic.
    func printed(indent: Int = 0) -> String {
        let inner = String(repeating: " ", count: indent + 2)
        let outer = String(repeating: " ", count: indent)
        switch self {
        case .null: return "null"
        case .boolean(let value): return value ? "true" : "false"
        case .integer(let value): return String(value)
        case .number(let value): return String(value)
        case .string(let value): return jsonStringLiteral(value)
        case .array(let elements):
            guard !elements.isEmpty else { return "[]" }
            let lines = elements.map { inner + $0.value.printed(indent: indent + 2) }
            return "[\n" + lines.joined(separator: ",\n") + "\n" + outer + "]"
        case .object(let members):
            guard !members.isEmpty else { return "{}" }
            let lines = members.map {
                inner + jsonStringLiteral($0.name) + ": " + $0.node.value.printed(indent: indent + 2)
            }
            return "{\n" + lines.joined(separator: ",\n") + "\n" + outer + "}"
        }
    }
}

/// The text as a JSON string literal, including the quotes.
package func jsonStringLiteral(_ text: String) -> String {
    var json = JSONWriter()
    json.string(text)
    // JSON allows a literal DEL, but it would be invisible in a terminal.
    let bytes = json.finishBytes().dropLast().flatMap { $0 == 0x7F ? Array("\\u007f".utf8) : [$0] }
    return String(decoding: bytes, as: UTF8.self)
}

/// Formats untrusted text for a message: on one line, truncated to 64 characters, and quoted.
func quoted(_ text: String) -> String {
    text.count > 64 ? jsonStringLiteral(String(text.prefix(64)) + "…") : jsonStringLiteral(text)
}
