/// Encodes an option's value as in a configuration file: as a plain string, number or Boolean.
package struct EncodedOption: Encodable {
    private let value: OptionValue

    package init(_ value: OptionValue) { self.value = value }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch value {
        case .string(let text): try container.encode(text)
        case .integer(let number): try container.encode(number)
        case .number(let number): try container.encode(number)
        case .boolean(let flag): try container.encode(flag)
        }
    }
}
