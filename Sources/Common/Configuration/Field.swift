/// One setting of a configuration during validation, with the location at which its problems are reported. An object
/// has a field for each declared setting, including those that the configuration omits.
final class Field {
    let declaration: SettingDeclaration
    let name: String
    /// The JSON path, such as `$.nodes[1].listen`.
    private(set) var path: String
    /// The origin of the value, or of the enclosing object if the setting is omitted.
    private(set) var origin: Origin
    /// The value as it is written; `nil` if the setting is omitted.
    private(set) var written: JSONNode?
    /// The checked value or the default; `nil` if there is neither, or if a problem has been reported. The contents of
    /// an object or array are in `children` instead.
    var value: JSONNode.Value?
    var children: [Field] = []

    init(_ declaration: SettingDeclaration, name: String, path: String, written: JSONNode?, in parent: Origin) {
        (self.declaration, self.name, self.path, self.written) = (declaration, name, path, written)
        origin = written?.origin ?? parent
    }

    var integer: Int? { value?.integer }
    var string: String? { value?.string }
    var boolean: Bool? { value?.boolean }
    var address: NetworkAddress? { string.flatMap { NetworkAddress($0) } }
    var isWritten: Bool { written != nil }
    var validChildren: [Field] { children.filter { $0.value != nil } }

    /// A setting of this object. If the object is missing or invalid, the setting is invalid too, so that it causes no
    /// further problems.
    subscript(name: String) -> Field {
        children.first { $0.name == name }
            ?? Field(
                declaration.member(name), name: name, path: path(of: name),
                written: JSONNode(value: .null, origin: origin), in: origin)
    }

    func path(of name: String) -> String {
        let isIdentifier: Bool =
            1...64 ~= name.utf8.count
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_" || $0 == "$") }
        return isIdentifier ? "\(path).\(name)" : "\(path)[\(quoted(name))]"
    }

    /// Sets a default that depends on other settings.
    func setDefault(_ value: JSONNode.Value?) {
        if !isWritten { self.value = value }
    }

    /// Sets a default that depends on other settings, and returns the resulting value.
    @discardableResult func setDefault(_ number: Int) -> Int? {
        setDefault(.integer(Int64(number)))
        return integer
    }

    /// If this setting is omitted, takes the value of `other`, and its location, because that is the setting that the
    /// user would have to correct.
    func inherit(from other: Field) {
        if !isWritten { (value, written, path, origin) = (other.value, other.written, other.path, other.origin) }
    }

    func require(_ problems: inout ProblemLog) {
        if !isWritten { problems.report(self, "is missing") }
    }

    /// The value with all defaults, and without the omitted settings that have none.
    var effective: JSONNode? {
        switch value {
        case .array: JSONNode(.array(children.compactMap(\.effective)))
        case .object: JSONNode(members: children.compactMap { child in child.effective.map { (child.name, $0) } })
        default: value.map { JSONNode($0) }
        }
    }
}
