import CPlugin
import KVProtocols

/// Reads the declarations that a library exports as `kv_backend_options`.
enum PluginOptions {
    typealias Entry = @convention(c) () -> UnsafePointer<kv_option_declaration>?

    /// Calls the library's function, and converts the declarations that it returns.
    /// - Returns: `nil` if the library returns no list.
    /// - Throws: `.unsupported` if a declaration is malformed, or there are more than `KV_MAXIMUM_OPTIONS`.
    static func read(_ entry: Entry) throws(StorageError) -> [OptionDeclaration]? {
        guard let list = entry() else { return nil }
        var options: [OptionDeclaration] = []
        while list[options.count].name != nil {
            guard options.count < KV_MAXIMUM_OPTIONS, let option = declaration(list[options.count]) else {
                throw StorageError(
                    .unsupported,
                    "entry \(options.count) of the plugin's kv_backend_options is invalid; report this to its author")
            }
            options.append(option)
        }
        return options
    }

    private static func declaration(_ raw: kv_option_declaration) -> OptionDeclaration? {
        guard let name = PluginText.bounded(raw.name, 64) else { return nil }
        let summary: String = PluginText.bounded(raw.summary, 1024) ?? ""
        if raw.type == UInt32(KV_OPTION_SECRET) { return OptionDeclaration(secret: name, summary: summary) }
        guard let kind = kind(raw), let value = PluginText.bounded(raw.default_value, 1024).flatMap(kind.parse) else {
            return nil
        }
        let option = OptionDeclaration(name, kind, default: value, summary: summary)
        return option.accepts(value) ? option : nil
    }

    private static func kind(_ raw: kv_option_declaration) -> OptionDeclaration.Kind? {
        let isOrdered = raw.minimum <= raw.maximum
        switch Int(raw.type) {
        case Int(KV_OPTION_INTEGER) where isOrdered: return .integer(raw.minimum...raw.maximum)
        case Int(KV_OPTION_NUMBER) where isOrdered: return .number(Double(raw.minimum)...Double(raw.maximum))
        case Int(KV_OPTION_BOOLEAN): return .boolean
        case Int(KV_OPTION_STRING) where raw.choices == nil: return .string
        case Int(KV_OPTION_STRING):
            return PluginText.bounded(raw.choices, 1024).map { .choice($0.split(separator: " ").map(String.init)) }
        default: return nil
        }
    }
}
