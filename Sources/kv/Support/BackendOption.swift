import ArgumentParser
import FoundationEssentials
import KVProtocols

/// Parses backend options that are given as `name=value` on the command line. They are equivalent to `options` in the
/// configuration file.
enum BackendOption {
    /// - Parameter plugin: the value of `--plugin`, which backends receive as an option.
    static func parse(_ texts: [String], plugin: String? = nil) throws -> [String: OptionValue] {
        var options: [String: OptionValue] = [:]
        for text in texts {
            guard let equalsIndex = text.firstIndex(of: "="), equalsIndex != text.startIndex else {
                // Do not quote the text, because it may contain a secret.
                throw ValidationError("an option is not of the form name=value")
            }
            options[String(text[..<equalsIndex])] = parseValue(String(text[text.index(after: equalsIndex)...]))
        }
        guard let plugin else { return options }
        guard !plugin.isEmpty else { throw ValidationError("--plugin expects the path of a shared library") }
        // Make the path absolute, because a node that joins a cluster saves the path and may restart in another
        // directory. A bare name stays unchanged, because the dynamic loader searches for it.
        let library: String = plugin.contains("/") ? URL(filePath: plugin).absoluteURL.path : plugin
        guard options.updateValue(.string(library), forKey: BackendFactory.libraryOption) == nil else {
            throw ValidationError("specify either --plugin or --option library=PATH, not both")
        }
        return options
    }

    /// Parses the text as a Boolean, a number or a string: the type that the value would have in JSON.
    private static func parseValue(_ text: String) -> OptionValue {
        if text == "true" || text == "false" { return .boolean(text == "true") }
        if let integer = Int64(text) { return .integer(integer) }
        if let number = Double(text), number.isFinite { return .number(number) }
        return .string(text)
    }
}

extension ArgumentHelp {
    /// The help of `--plugin`.
    static func plugin(_ abstract: String) -> ArgumentHelp { ArgumentHelp(abstract, valueName: "library") }
}
