import CPlugin
import KVProtocols

/// Reads the declarations that a library exports as `kv_backend_options`.
enum PluginOptions {
    typealias OptionsFunction = @convention(c) () -> UnsafePointer<kv_option_declaration>?

    /// Calls the library's function, and converts the declarations that it returns.
    /// - Returns: `nil` if the library returns no list.
    /// - Throws: `.unsupported` if a declaration is malformed, or there are more than `KV_MAXIMUM_OPTIONS`.
    static func read(_ optionsFunction: OptionsFunction) throws(StorageError) -> [OptionDeclaration]? {
        guard let list = optionsFunction() else { return nil }
        var options: [OptionDeclaration] = []
        while list[options.count].name != nil {
            guard options.count < KV_MAXIMUM_OPTIONS, let option = parseDeclaration(list[options.count]) else {
                throw StorageError(
                    .unsupported,
                    "entry \(options.count) of the plugin's kv_backend_options is invalid; report this to its author")
            }
            options.append(option)
        }
        return options
    }

    private static func parseDeclaration(_ raw: kv_option_declaration) -> OptionDeclaration? {
        guard let name = PluginText.boundedString(raw.name, 64) else { return nil }
        let summary: String = PluginText.boundedString(raw.summary, 1024) ?? ""
        if raw.type == UInt32(KV_OPTION_SECRET) { return OptionDeclaration(secret: name, summary: summary) }
        guard let kind = kind(raw), let value = PluginText.boundedString(raw.default_value, 1024).flatMap(kind.parse)
        else {
            return nil
        }
        let option = OptionDeclaration(name, kind, default: value, summary: summary)
        return option.accepts(value) ? option : nil
    }

    private static func kind(_ raw: kv_option_declaration) -> OptionDeclaration.Kind? {
        let hasValidRange = raw.minimum <= raw.maximum
        switch Int(raw.type) {
        case Int(KV_OPTION_INTEGER) where hasValidRange: return .integer(raw.minimum...raw.maximum)
        case Int(KV_OPTION_NUMBER) where hasValidRange: return .number(Double(raw.minimum)...Double(raw.maximum))
        case Int(KV_OPTION_BOOLEAN): return .boolean
        case Int(KV_OPTION_STRING) where raw.choices == nil: return .string
        case Int(KV_OPTION_STRING):
            return PluginText.boundedString(raw.choices, 1024).map {
                .choice($0.split(separator: " ").map(String.init))
            }
        default: return nil
        }
    }
}
