/// The type, range and default of one backend option. `kv config check`, `kv backend list` and the backend itself all
/// use this declaration, so that validation, documentation and behaviour agree.
public struct OptionDeclaration: Hashable, Sendable {
    /// The values that an option accepts.
    public enum Kind: Hashable, Sendable {
        case integer(ClosedRange<Int64>)
        /// A floating-point number or an integer.
        case number(ClosedRange<Double>)
        case boolean
        /// Any string.
        case string
        /// One of these strings.
        case choice([String])
    }

    /// The name in the configuration file's `options`.
    public let name: String
    public let kind: Kind
    /// The value that applies when the option is absent.
    public let defaultValue: OptionValue
    /// One line for `kv backend list`, including the unit.
    public let summary: String
    /// Whether the value is never printed.
    public private(set) var isSecret: Bool = false

    /// The text that is printed in place of a secret.
    package static let mask: String = "(secret)"

    public init(_ name: String, _ kind: Kind, default defaultValue: OptionValue, summary: String) {
        self.name = name
        self.kind = kind
        self.defaultValue = defaultValue
        self.summary = summary
    }

    /// A string that `kv` never prints, such as a password. Its default is empty.
    public init(secret name: String, summary: String) {
        self.init(name, .string, default: "", summary: summary)
        isSecret = true
    }

    /// The accepted values as a phrase, such as "an integer from 1 to 64".
    public var expectation: String {
        switch kind {
        case .integer(let range):
            "an integer from \(range.lowerBound) to \(range.upperBound)"
                + (Quantity(ofSetting: name).map {
                    $0 == .size ? ", also with a unit such as MiB" : ", also with a unit such as s"
                } ?? "")
        case .number(let range): "a number from \(range.lowerBound) to \(range.upperBound)"
        case .boolean: "true or false"
        case .string: isSecret ? "a secret string" : "a string"
        case .choice(let words): "one of " + words.joined(separator: ", ")
        }
    }

    /// Whether the value has the declared type and is in the declared range.
    public func accepts(_ value: OptionValue) -> Bool {
        switch (kind, value) {
        case (.integer(let range), .integer(let number)): range.contains(number)
        case (.number(let range), .integer(let number)): range.contains(Double(number))
        case (.number(let range), .number(let number)): range.contains(number)
        case (.boolean, .boolean), (.string, .string): true
        case (.choice(let words), .string(let word)): words.contains(word)
        default: false
        }
    }

    /// Converts a string with a unit to a number, if this is an integer option whose name marks it as a size or a
    /// duration. Returns any other value unchanged.
    package func convertingUnit(of value: OptionValue) -> OptionValue {
        guard case .integer = kind, let text = value.string, let amount = Quantity(ofSetting: name)?.parse(text) else {
            return value
        }
        return .integer(amount)
    }

    /// The configured value, or the default if `options` has none. An integer whose name has the word `bytes` or ends
    /// in `_ms` may be configured with a unit, as "512MiB" or "5s", and is returned in bytes or milliseconds.
    /// - Throws: `.invalid` if the option does not accept the value.
    public func value(in options: [String: OptionValue]) throws(StorageError) -> OptionValue {
        let value = convertingUnit(of: options[name] ?? defaultValue)
        guard accepts(value) else { throw StorageError(.invalid, "option \(name) must be \(expectation)") }
        return value
    }

    /// `value(in:)` for an option of the kind `integer`.
    /// - Throws: `.invalid` if the option does not accept the value, or the value is not an integer.
    public func integer(in options: [String: OptionValue]) throws(StorageError) -> Int64 {
        guard let number = try value(in: options).integer else {
            throw StorageError(.invalid, "option \(name) must be an integer")
        }
        return number
    }
}

extension [OptionDeclaration] {
    /// The values of the secret options in `options`.
    package func secrets(in options: [String: OptionValue]) -> [String] {
        filter(\.isSecret).compactMap { options[$0.name]?.text }.filter { !$0.isEmpty }
    }
}

extension OptionDeclaration.Kind {
    /// Parses the text form in which a plugin receives an option; `nil` if the text is not of this type. Ignores the
    /// range.
    public func parse(_ text: String) -> OptionValue? {
        switch self {
        case .integer: Int64(text).map(OptionValue.integer)
        case .number: Double(text).flatMap { $0.isFinite ? .number($0) : nil }
        case .boolean: Bool(text).map(OptionValue.boolean)
        case .string, .choice: .string(text)
        }
    }
}
