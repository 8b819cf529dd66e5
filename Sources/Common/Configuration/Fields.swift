import KVProtocols

/// A value with its JSON path in the configuration and its origin.
struct Located<Value> {
    var value: Value
    var path: String
    var origin: Origin
}

extension Located: Sendable where Value: Sendable {}

/// The fields of one JSON object during validation. If a field is invalid, its accessor reports the problem and returns
/// `nil`, so that the other fields are still checked.
struct Fields {
    let path: String
    let origin: Origin
    private var members: [String: JSONNode] = [:]
    /// The locations of the fields that come from another object.
    private var inheritedPaths: [String: String] = [:]

    /// Represents an absent object, in which every field is absent.
    init(absentAt path: String, origin: Origin) {
        self.path = path
        self.origin = origin
    }

    /// Collects the fields of `node`, and reports unknown and duplicate names. Returns `nil` if `node` is not an
    /// object.
    init?(_ node: JSONNode, path: String, knownNames: [String], log: inout ProblemLog) {
        self.init(absentAt: path, origin: node.origin)
        guard case .object(let list) = node.value else {
            log.report(path, "expected an object, found \(node.typeDescription)", at: node.origin)
            return nil
        }
        for member in list {
            if members[member.name] != nil {
                log.report(self.path(of: member.name), "duplicate key", at: member.origin)
            } else {
                members[member.name] = member.node
                guard !knownNames.contains(member.name) else { continue }
                log.report(
                    self.path(of: member.name), "unknown key; \(suggestion(for: member.name, among: knownNames))",
                    at: member.origin)
            }
        }
    }

    /// The names of the fields that are present, sorted.
    var names: [String] { members.keys.sorted() }

    /// Returns these fields, with those of `defaults` in place of absent ones.
    func inheriting(_ defaults: Fields?) -> Fields {
        var merged: Fields = self
        for (name, node) in defaults?.members ?? [:] where members[name] == nil {
            merged.members[name] = node
            merged.inheritedPaths[name] = defaults?.path(of: name)
        }
        return merged
    }

    func path(of name: String) -> String {
        if let inherited = inheritedPaths[name] { return inherited }
        let isIdentifier =
            !name.isEmpty
            && name.utf8.allSatisfy { byte in
                UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte || UInt8(ascii: "A")...UInt8(ascii: "Z") ~= byte
                    || UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte || byte == UInt8(ascii: "_")
                    || byte == UInt8(ascii: "$")
            }
        return isIdentifier && name.utf8.count <= 64 ? "\(path).\(name)" : "\(path)[\(quoted(name))]"
    }

    func jsonNode(_ name: String) -> JSONNode? { members[name] }

    /// Wraps the default `value` of an absent field, with that field's path.
    func defaulted<Value>(_ name: String, _ value: Value) -> Located<Value> {
        Located(value: value, path: path(of: name), origin: origin)
    }

    /// Returns the field's node, or reports that the field is missing.
    func required(_ name: String, _ log: inout ProblemLog) -> JSONNode? {
        if let node = members[name] { return node }
        log.report(path(of: name), "is missing", at: origin)
        return nil
    }

    /// Reads a string. If the field is absent, returns `nil` without reporting a problem.
    func string(_ name: String, _ log: inout ProblemLog) -> Located<String>? {
        guard let node = members[name] else { return nil }
        guard case .string(let text) = node.value else {
            log.report(path(of: name), "expected a string, found \(node.typeDescription)", at: node.origin)
            return nil
        }
        return Located(value: text, path: path(of: name), origin: node.origin)
    }

    /// Reads a string and parses it. If the field is absent, returns `nil` without reporting a problem. If `parse`
    /// returns `nil`, reports that the string is not the `expected` form, and returns `nil`.
    func parsed<Value>(
        _ name: String, expected: String, _ log: inout ProblemLog, _ parse: (String) -> Value?
    ) -> Located<Value>? {
        guard let text = string(name, &log) else { return nil }
        guard let value = parse(text.value) else {
            log.report(text, "expected \(expected), found \(quoted(text.value))")
            return nil
        }
        return Located(value: value, path: text.path, origin: text.origin)
    }

    /// Reads an integer in `range`, or `fallback` if absent. If `name` denotes a duration (`…_ms`) or a size
    /// (`…_bytes`), the value can also be a string with a unit.
    func integer(
        _ name: String, in range: ClosedRange<Int>, default fallback: Int, _ log: inout ProblemLog
    ) -> Located<Int>? {
        guard let node = members[name] else { return defaulted(name, fallback) }
        guard let (number, shown) = number(node, named: name, &log) else { return nil }
        guard let value = Int(exactly: number), range.contains(value) else {
            log.report(
                path(of: name), "\(shown) is out of range; use \(range.lowerBound) to \(range.upperBound)",
                at: node.origin)
            return nil
        }
        return Located(value: value, path: path(of: name), origin: node.origin)
    }

    /// Reads an integer, or a string with a unit. `shown` is the value as error messages print it.
    private func number(_ node: JSONNode, named name: String, _ log: inout ProblemLog) -> (Int64, shown: String)? {
        var (expected, found): (String, String) = ("an integer", node.typeDescription)
        switch (node.value, Quantity(ofSetting: name)) {
        case (.integer(let number), _): return (number, String(number))
        case (.string(let text), let quantity?):
            if let number = quantity.parse(text) { return (number, "\(quoted(text)) (\(number))") }
            (expected, found) = (quantity.expectedFormat, quoted(text))
        case (.number, _): found = "a decimal point or an exponent"
        default: break
        }
        if case .string(let text) = node.value, let number = Int64(text) {
            log.quotedValues[node.origin] = .integer(number)
        }
        log.report(path(of: name), "expected \(expected), found \(found)", at: node.origin)
        return nil
    }

    /// Reads a Boolean, or `fallback` if absent.
    func boolean(_ name: String, default fallback: Bool, _ log: inout ProblemLog) -> Located<Bool>? {
        guard let node = members[name] else { return defaulted(name, fallback) }
        guard case .boolean(let value) = node.value else {
            if case .string(let text) = node.value {
                log.quotedValues[node.origin] = JSONNode.Value(parsingBoolean: text)
            }
            log.report(path(of: name), "expected true or false, found \(node.typeDescription)", at: node.origin)
            return nil
        }
        return Located(value: value, path: path(of: name), origin: node.origin)
    }

    /// Reads an enum case by its raw value, or `fallback` if absent.
    func enumCase<Word: RawRepresentable & CaseIterable>(
        _ name: String, default fallback: Word, _ log: inout ProblemLog
    ) -> Located<Word>? where Word.RawValue == String {
        guard members[name] != nil else { return defaulted(name, fallback) }
        guard let text = string(name, &log) else { return nil }
        guard let word = Word(rawValue: text.value) else {
            let words = Word.allCases.map(\.rawValue)
            log.report(text, "\(quoted(text.value)) is not one of \(words.joined(separator: ", "))")
            return nil
        }
        return Located(value: word, path: text.path, origin: text.origin)
    }

    /// Reads a nested object. An absent optional object is treated as empty. Returns `nil` if the value is not an
    /// object, or if a required object is absent.
    func object(
        _ name: String, knownNames: [String], required isRequired: Bool = false, _ log: inout ProblemLog
    ) -> Fields? {
        guard let node = isRequired ? required(name, &log) : members[name] else {
            return isRequired ? nil : Fields(absentAt: path(of: name), origin: origin)
        }
        return Fields(node, path: path(of: name), knownNames: knownNames, log: &log)
    }
}
