internal import KVProtocols

/// A JSON value with its origin, so that every problem can be reported with its location.
struct JSONNode: Hashable, Sendable {
    var value: Value
    var origin: Origin

    enum Value: Hashable, Sendable {
        case null
        case boolean(Bool)
        /// A number that has no fraction or exponent and fits in an `Int64`.
        case integer(Int64)
        case number(Double)
        case string(String)
        case array([JSONNode])
        /// The fields in source order, including duplicate names.
        case object([Member])

        /// Parses a Boolean as environment variables spell it. Other text stays a string, which validation reports.
        init(parsingBoolean text: String) {
            switch text.lowercased() {
            case "true", "1", "yes": self = .boolean(true)
            case "false", "0", "no": self = .boolean(false)
            default: self = .string(text)
            }
        }
    }

    /// A field of a JSON object.
    struct Member: Hashable, Sendable {
        var name: String
        /// The location of the name.
        var origin: Origin
        var node: JSONNode
    }

    /// The value's type as it appears in error messages.
    var typeDescription: String {
        switch value {
        case .null: "null"
        case .boolean: "a boolean"
        case .integer: "an integer"
        case .number: "a number"
        case .string: "a string"
        case .array: "an array"
        case .object: "an object"
        }
    }

    /// The first field with this name; `nil` if there is none or this is not an object.
    func member(_ name: String) -> JSONNode? { value.members.first { $0.name == name }?.node }

    /// Stores `node` at `path`, creating missing intermediate objects. A non-object along the path is left unchanged,
    /// and validation reports it.
    mutating func set(_ path: ArraySlice<String>, to node: JSONNode) {
        guard let name = path.first else {
            self = node
            return
        }
        guard case .object(var members) = value else { return }
        if let index = members.firstIndex(where: { $0.name == name }) {
            members[index].node.set(path.dropFirst(), to: node)
        } else {
            var child = JSONNode(value: .object([]), origin: node.origin)
            child.set(path.dropFirst(), to: node)
            members.append(Member(name: name, origin: node.origin, node: child))
        }
        value = .object(members)
    }
}

extension JSONNode {
    /// A value whose position does not matter. All such values have the same origin, so that it never affects equality.
    init(_ value: Value) { self.init(value: value, origin: .text(line: 1, column: 1)) }

    init(members: [(name: String, node: JSONNode)]) {
        self.init(.object(members.map { Member(name: $0.name, origin: $0.node.origin, node: $0.node) }))
    }
}

/// The contents of a value; `nil` or empty if it has another type.
extension JSONNode.Value {
    var boolean: Bool? { if case .boolean(let flag) = self { flag } else { nil } }
    var integer: Int? { if case .integer(let number) = self { Int(number) } else { nil } }
    var string: String? { if case .string(let text) = self { text } else { nil } }
    var elements: [JSONNode] { if case .array(let elements) = self { elements } else { [] } }
    var members: [JSONNode.Member] { if case .object(let members) = self { members } else { [] } }

    var option: OptionValue? {
        switch self {
        case .string(let text): .string(text)
        case .integer(let number): .integer(number)
        case .number(let number): .number(number)
        case .boolean(let flag): .boolean(flag)
        case .null, .array, .object: nil
        }
    }

    init(_ option: OptionValue) {
        switch option {
        case .string(let text): self = .string(text)
        case .integer(let number): self = .integer(number)
        case .number(let number): self = .number(number)
        case .boolean(let flag): self = .boolean(flag)
        }
    }
}

/// Where a value of the configuration came from.
public enum Origin: Hashable, Sendable {
    /// A position in the text. Lines and columns start at 1, and columns count Unicode scalars.
    case text(line: Int, column: Int)
    /// A flag such as `--listen` or a variable such as `KV_NODE_LISTEN`.
    case override(String)
}
