internal import CPlugin
internal import KVProtocols
internal import Synchronization

/// Converts options to and from the C interface, where values are text and declarations are `kv_option_declaration`.
enum ExportedOptions {
    private static let declarationsAddress = Mutex<UInt?>(nil)

    /// Parses the text of an option's value. The backend validates the value later.
    /// - Throws: `.invalid` if the backend has no such option.
    static func parseValue(_ text: String, of name: String, _ factory: BackendFactory) throws(StorageError)
        -> OptionValue
    {
        guard factory.options.contains(name) else {
            let known =
                factory.options.isEmpty
                ? "it takes no options" : "valid options: \(factory.options.joined(separator: ", "))"
            throw StorageError(.invalid, "the backend \(factory.type) has no option \(name); \(known)")
        }
        if let value = factory.declaredOptions.first(where: { $0.name == name })?.kind.parse(text) { return value }
        if let integer = Int64(text) { return .integer(integer) }
        if let number = Double(text) { return .number(number) }
        return Bool(text).map(OptionValue.boolean) ?? .string(text)
    }

    /// Returns the C array of declarations, which is created at the first call.
    static func declarationArray(_ options: [OptionDeclaration]) -> UnsafeRawPointer? {
        UnsafeRawPointer(
            bitPattern: declarationsAddress.withLock { address in
                let known =
                    address ?? UInt(bitPattern: leakedCopy(options.map(makeDeclaration) + [kv_option_declaration()]))
                address = known
                return known
            })
    }

    private static func makeDeclaration(_ option: OptionDeclaration) -> kv_option_declaration {
        var result = kv_option_declaration()
        (result.name, result.summary) = (leakedCopy(option.name), leakedCopy(option.summary))
        result.default_value = leakedCopy(option.defaultValue.text)
        result.type = UInt32(option.isSecret ? KV_OPTION_SECRET : KV_OPTION_STRING)
        switch option.kind {
        case .integer(let range):
            (result.type, result.minimum, result.maximum) = (
                UInt32(KV_OPTION_INTEGER), range.lowerBound, range.upperBound
            )
        case .number(let range):
            // The interface has only integer bounds. The backend checks the exact bounds when it opens.
            result.type = UInt32(KV_OPTION_NUMBER)
            result.minimum = Int64(exactly: range.lowerBound.rounded(.down)) ?? .min
            result.maximum = Int64(exactly: range.upperBound.rounded(.up)) ?? .max
        case .boolean: result.type = UInt32(KV_OPTION_BOOLEAN)
        case .choice(let words) where !words.contains { $0.isEmpty || $0.contains(" ") }:
            result.choices = leakedCopy(words.joined(separator: " "))
        case .choice, .string: break
        }
        return result
    }
}
