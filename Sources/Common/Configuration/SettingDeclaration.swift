internal import CAssets

extension ClusterConfiguration {
    /// A JSON Schema (draft 2020-12) of the configuration file. It declares the name, type, range, default and
    /// description of every setting. `load` also checks the constraints between settings, which it cannot express.
    public static let schemaText: String = {
        let file = kv_configuration_schema()
        return String(decoding: UnsafeBufferPointer(start: file.bytes, count: file.count), as: UTF8.self)
    }()
}

/// A setting as `Assets/cluster.schema.json` declares it. Objects and arrays are settings too.
///
/// In addition to the standard keywords, `x-expected` describes the valid values for error messages, and `x-format`
/// names a `TextFormat`, which replaces the check of `pattern`.
final class SettingDeclaration: Sendable {
    /// The whole configuration file.
    static let root: SettingDeclaration = {
        do throws(JSONParseError) {
            let schema: JSONNode = try JSONReader.read(ClusterConfiguration.schemaText)
            return SettingDeclaration("$", schema, in: schema)
        } catch {
            preconditionFailure("the built-in schema is invalid at \(error.origin): \(error.message)")
        }
    }()

    let name: String
    let isRequired: Bool
    /// The settings of an object.
    let members: [SettingDeclaration]
    /// The elements of an array, or the members of an object that accepts any name.
    let element: SettingDeclaration?
    private let keywords: [String: JSONNode.Value]

    private init(_ name: String, _ node: JSONNode, isRequired: Bool = false, in schema: JSONNode) {
        let reference: JSONNode? = node.member("$ref")?.value.string?.split(separator: "/").dropFirst()
            .reduce(schema as JSONNode?) { $0?.member(String($1)) }
        let all: [JSONNode.Member] = (reference?.value.members ?? []) + node.value.members
        let keywords = Dictionary(all.map { ($0.name, $0.node.value) }) { _, own in own }
        let required: [String?] = keywords["required"]?.elements.map(\.value.string) ?? []
        (self.name, self.isRequired, self.keywords) = (name, isRequired, keywords)
        members = (keywords["properties"]?.members ?? []).map {
            SettingDeclaration($0.name, $0.node, isRequired: required.contains($0.name), in: schema)
        }
        element = all.first { ["items", "additionalProperties"].contains($0.name) && $0.node.value != .boolean(false) }
            .map { SettingDeclaration(name, $0.node, in: schema) }
    }

    subscript(keyword: String) -> JSONNode.Value? { keywords[keyword] }

    func member(_ name: String) -> SettingDeclaration {
        guard let member = members.first(where: { $0.name == name }) else {
            preconditionFailure("the schema declares no \(name) in \(self.name)")
        }
        return member
    }

    /// The JSON types that the setting accepts.
    var types: [String] { keywords["type"]?.string.map { [$0] } ?? words("type") }

    /// The strings in the array of this keyword.
    func words(_ keyword: String) -> [String] { keywords[keyword]?.elements.compactMap(\.value.string) ?? [] }

    /// The range between two keywords, such as `minimum` and `maximum`.
    func range(_ lower: String, _ upper: String) -> ClosedRange<Int> {
        (keywords[lower]?.integer ?? 0)...(keywords[upper]?.integer ?? .max)
    }
}

/// The strings that a pattern cannot describe exactly, or that have several spellings.
enum TextFormat: String {
    case address, url, host, origin

    /// The text in its canonical spelling; `nil` if it is invalid.
    func normalized(_ text: String) -> String? {
        switch self {
        case .address: return NetworkAddress(text)?.description
        case .host: return NetworkAddress.isHostName(text.lowercased()) ? text.lowercased() : nil
        case .url:
            var url = Substring(text)
            while url.hasSuffix("/") { url.removeLast() }
            return NetworkAddress.host(ofURL: String(url)) == nil ? nil : String(url)
        case .origin:
            guard let url = Self.url.normalized(text.lowercased()) else { return nil }
            // Browsers omit the default port from an origin.
            let defaultPort: String = url.hasPrefix("https:") ? ":443" : ":80"
            return url.hasSuffix(defaultPort) ? String(url.dropLast(defaultPort.count)) : url
        }
    }
}
