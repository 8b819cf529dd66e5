package import KVProtocols

/// A backend in a comparison, with the settings that a configuration file would give it.
package struct CompareCandidate: Sendable {
    /// A name that is unique within the comparison. It is the backend's type, unless the backend is a plugin.
    package let name: String
    package let type: String
    /// The path of a plugin's shared library; `nil` for a built-in backend.
    package let library: String?
    package var options: [String: OptionValue]

    package init(name: String, type: String, library: String? = nil, options: [String: OptionValue] = [:]) {
        self.name = name
        self.type = type
        self.library = library
        self.options = options
    }

    var isDefault: Bool { type == "lmdb" }

    static let examplePath = "data/worker1"

    /// The value of a node's `backend` field with an example path, for the user to paste into a configuration file.
    package var configuration: String { configuration(path: Self.examplePath) }

    /// The value of a node's `backend` field, as JSON.
    package func configuration(path: String) -> String {
        var fields = [("type", CompareCandidate.json(.string(type)))]
        if let library { fields.append(("library", CompareCandidate.json(.string(library)))) }
        fields.append(("path", CompareCandidate.json(.string(path))))
        if !options.isEmpty {
            let sorted = options.sorted { $0.key < $1.key }.map { ($0.key, CompareCandidate.json($0.value)) }
            fields.append(("options", CompareCandidate.jsonObject(sorted)))
        }
        return CompareCandidate.jsonObject(fields)
    }

    private static func jsonObject(_ fields: [(String, String)]) -> String {
        "{ " + fields.map { "\(json(.string($0))): \($1)" }.joined(separator: ", ") + " }"
    }

    private static func json(_ value: OptionValue) -> String {
        switch value {
        case .integer(let integer): String(integer)
        case .number(let number): String(number)
        case .boolean(let boolean): String(boolean)
        case .string(let text): "\"" + text.unicodeScalars.map(escaped).joined() + "\""
        }
    }

    /// Escapes a character for a JSON string. Also escapes DEL and the C1 controls, which JSON allows but a terminal
    /// would interpret.
    private static func escaped(_ scalar: Unicode.Scalar) -> String {
        switch scalar.value {
        case 0x22, 0x5C: "\\\(scalar)"
        case 0..<0x20, 0x7F...0x9F: (scalar.value < 0x10 ? "\\u000" : "\\u00") + String(scalar.value, radix: 16)
        default: String(scalar)
        }
    }
}
