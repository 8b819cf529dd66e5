import KVProtocols

/// Checks a configuration against the declarations of its settings, and fills in the declared defaults.
extension Field {
    static func checking(_ root: JSONNode, _ problems: inout ProblemLog) -> Field {
        let field = Field(.root, name: "$", path: "$", written: root, in: root.origin)
        field.check(&problems)
        return field
    }

    private func check(_ problems: inout ProblemLog) {
        if declaration.isRequired { require(&problems) }
        guard let node = written?.value ?? implicitValue else { return }
        let types: [String] = declaration.types
        switch (node, types.first) {
        case (.object(let members), "object"): checkObject(members, &problems)
        case (.array(let elements), "array"): checkArray(elements, &problems)
        case (.null, _), (.object, _), (.array, _): reportType(&problems)
        case _ where types.contains("number"), (.boolean, "boolean"): value = node
        case (.integer(let number), "integer"): checkInteger(number, shown: String(number), &problems)
        case (.string(let text), "string"): checkString(text, &problems)
        case (.string(let text), "integer"): checkQuantity(text, &problems)
        case (.number, "integer"): reportType(found: "a decimal point or an exponent", &problems)
        case (.string(let text), "boolean"):
            problems.quotedValues[origin] = JSONNode.Value(parsingBoolean: text)
            reportType(&problems)
        default: reportType(&problems)
        }
    }

    /// The value of an omitted setting. An array or object is empty, if its declaration allows that.
    private var implicitValue: JSONNode.Value? {
        guard !declaration.isRequired else { return nil }
        switch declaration.types {
        case ["array"]: return .array([])
        case ["object"]: return declaration.members.contains(where: \.isRequired) ? nil : .object([])
        default: return declaration["default"]
        }
    }

    private func reportType(found: String? = nil, _ problems: inout ProblemLog) {
        let expected: String =
            switch declaration.types.first {
            case "boolean": "true or false"
            case "string": declaration.types.count == 1 ? "a string" : "a string, number or boolean"
            case "array": declaration["x-expected"]?.string ?? "an array"
            case "integer": "an integer"
            default: "an object"
            }
        problems.report(self, "expected \(expected), found \(found ?? written?.typeDescription ?? "nothing")")
    }

    private func checkObject(_ members: [JSONNode.Member], _ problems: inout ProblemLog) {
        value = .object([])
        let knownNames: [String] = declaration.members.map(\.name)
        var nodes: [String: JSONNode] = [:]
        for member in members {
            guard nodes[member.name] == nil else {
                problems.report(path(of: member.name), "duplicate key", at: member.origin)
                continue
            }
            nodes[member.name] = member.node
            if declaration.element == nil { checkName(of: member, among: knownNames, &problems) }
        }
        // `$schema` is for editors.
        for name in declaration.element == nil ? knownNames.filter({ $0 != "$schema" }) : nodes.keys.sorted() {
            let member: SettingDeclaration = declaration.element ?? declaration.member(name)
            children.append(Field(member, name: name, path: path(of: name), written: nodes[name], in: origin))
        }
        for child in children { child.check(&problems) }
    }

    func checkName(of member: JSONNode.Member, among knownNames: [String], _ problems: inout ProblemLog) {
        guard !knownNames.contains(member.name) else { return }
        let hint: String = suggestion(for: member.name, among: knownNames)
        problems.report(path(of: member.name), "unknown key; \(hint)", at: member.origin)
    }

    private func checkArray(_ elements: [JSONNode], _ problems: inout ProblemLog) {
        let range: ClosedRange<Int> = declaration.range("minItems", "maxItems")
        guard range.contains(elements.count), let element = declaration.element else {
            let expected: String = range.lowerBound == 0 ? "at most" : "\(range.lowerBound) to"
            return problems.report(self, "expected \(expected) \(range.upperBound) entries, found \(elements.count)")
        }
        value = .array([])
        children = elements.enumerated().map { index, node in
            Field(element, name: name, path: "\(path)[\(index)]", written: node, in: origin)
        }
        for child in children { child.check(&problems) }
    }

    /// A duration (`…_ms`) or a size (`…_bytes`) can be a string with a unit.
    private func checkQuantity(_ text: String, _ problems: inout ProblemLog) {
        if let number = Int64(text) { problems.quotedValues[origin] = .integer(number) }
        guard let quantity = Quantity(ofSetting: name) else { return reportType(&problems) }
        guard let number = quantity.parse(text) else {
            return problems.report(self, "expected \(quantity.expectedFormat), found \(quoted(text))")
        }
        checkInteger(number, shown: "\(quoted(text)) (\(number))", &problems)
    }

    private func checkInteger(_ number: Int64, shown: String, _ problems: inout ProblemLog) {
        let choices: [Int] = declaration["enum"]?.elements.compactMap(\.value.integer) ?? []
        let range: ClosedRange<Int> = declaration.range("minimum", "maximum")
        let (lowest, highest) = (choices.first ?? range.lowerBound, choices.last ?? range.upperBound)
        if !(lowest...highest ~= Int(number)) {
            problems.report(self, "\(shown) is out of range; use \(lowest) to \(highest)")
        } else if !choices.isEmpty, !choices.contains(Int(number)) {
            problems.report(self, "\(shown) is not \(expectedValue)")
        } else {
            value = .integer(number)
        }
    }

    private func checkString(_ text: String, _ problems: inout ProblemLog) {
        let choices: [String] = declaration.words("enum")
        if !choices.isEmpty, !choices.contains(text) {
            problems.report(self, "\(quoted(text)) is not one of \(choices.joined(separator: ", "))")
        } else if let text = normalized(text) {
            value = .string(text)
        } else {
            problems.report(self, "expected \(expectedValue), found \(quoted(text))")
        }
    }

    private func normalized(_ text: String) -> String? {
        if let format = declaration["x-format"]?.string { return TextFormat(rawValue: format)?.normalized(text) }
        // Lengths are in bytes, and NUL is invalid, because these strings are passed to system calls.
        guard declaration.range("minLength", "maxLength") ~= text.utf8.count, !text.utf8.contains(0) else { return nil }
        guard let pattern = declaration["pattern"]?.string else { return text }
        do {
            return try Regex(pattern).matchingSemantics(.unicodeScalar).wholeMatch(in: text) == nil ? nil : text
        } catch {
            preconditionFailure("the schema has an invalid pattern for \(name): \(error)")
        }
    }

    private var expectedValue: String { declaration["x-expected"]?.string ?? "another value" }
}
