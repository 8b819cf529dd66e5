import FoundationEssentials
import KVEssentials
public import KVProtocols

extension ClusterConfiguration {
    /// Reads a file and validates it as `load(text:)` does. `path` is relative to the working directory. Blocks.
    /// - Throws: the reason that the file cannot be read, or all problems in its contents.
    public static func load(
        path: String, overrides: Overrides = Overrides(), knownBackends: [BackendFactory]
    ) throws(ConfigurationProblems) -> ClusterConfiguration {
        try load(text: readText(ofFile: path), source: path, overrides: overrides, knownBackends: knownBackends)
    }

    /// Reads a configuration file without parsing it. Blocks.
    package static func readText(ofFile path: String) throws(ConfigurationProblems) -> String {
        func failure(_ message: String) -> ConfigurationProblems {
            ConfigurationProblems(
                source: path, problems: [ConfigurationProblem(path: "", message: message, origin: nil)])
        }
        let data: Data
        // Enough for `JSONReader` to reject the text as too large, also after a byte order mark.
        do { data = try Data(contentsOfFile: path, limit: JSONReader.maximumLength + 4) } catch {
            throw failure("cannot read the file: \(error.reason)")
        }
        guard let text = String(data: data, encoding: .utf8) else { throw failure(Wording.notUTF8) }
        return text
    }
}
