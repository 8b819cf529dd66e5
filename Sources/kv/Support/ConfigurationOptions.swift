import ArgumentParser
import FoundationEssentials
import KVBackends
import KVConfiguration

/// The `--config` option and the loading of the configuration, for every command that reads a configuration.
struct ConfigurationOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The cluster configuration file. Defaults to KV_CONFIG, or a built-in local cluster of four nodes.",
            valueName: "file"),
        completion: .file(extensions: ["json"]))
    var config: String?

    /// The environment variables that belong to the client, to `kv lock` or to the build. A server ignores them instead
    /// of reporting them as unknown settings.
    private static let nonServerVariables = [
        "KV_URL", "KV_CA", "KV_TOKEN", "KV_UNDO", "KV_FENCING_TOKEN", "KV_LOCK_OWNER", "KV_COMMIT",
    ]

    /// Returns the settings from the environment, which override those in the configuration file. Callers add the
    /// overrides from their own command-line flags.
    func overrides() -> Overrides {
        Overrides(environment: ProcessInfo.processInfo.environment, alsoKnown: ConfigurationOptions.nonServerVariables)
    }

    /// The path of the configuration file, if one was specified.
    func path(_ overrides: Overrides) -> String? { config ?? overrides.file }

    /// Reads and validates the file, or the built-in configuration if no file was specified.
    /// - Parameter warnsOfUnusedFile: whether to warn if `./cluster.json` exists but the built-in configuration is
    ///   used.
    /// - Throws: `ConfigurationProblems`, which lists all problems together.
    func load(_ overrides: Overrides, warnsOfUnusedFile: Bool = true) throws(ConfigurationProblems)
        -> ClusterConfiguration
    {
        let (text, source) = try read(overrides, warnsOfUnusedFile: warnsOfUnusedFile)
        return try ClusterConfiguration.load(
            text: text, source: source, overrides: overrides, knownBackends: BackendRegistry.standard)
    }

    /// Returns the text of the file or of the built-in configuration, and the name by which messages refer to that
    /// source.
    func read(
        _ overrides: Overrides, warnsOfUnusedFile: Bool = true
    ) throws(ConfigurationProblems) -> (text: String, source: String) {
        guard let path = path(overrides) else {
            if warnsOfUnusedFile, FileManager.default.fileExists(atPath: "cluster.json") {
                Output.note(
                    "warning: using the built-in configuration; to use ./cluster.json, add --config cluster.json")
            }
            return (ClusterConfiguration.standardText, "(built-in configuration)")
        }
        return (try ClusterConfiguration.readText(ofFile: path), path)
    }
}

/// The options that nodes and the controller share.
struct ServerOptions: ParsableArguments {
    @OptionGroup var configuration: ConfigurationOptions

    @Option(
        help: ArgumentHelp("The log level: trace, debug, info, notice, warning, error or critical.", valueName: "level")
    )
    var logLevel: String?

    @Option(help: ArgumentHelp("The log format: text or json.", valueName: "format"))
    var logFormat: String?

    @Flag(help: "Shut down gracefully when standard input closes. Used by `kv up`.")
    var stopOnEndOfInput = false

    /// Loads the configuration. A process started by `kv up`, which sets `stopOnEndOfInput`, omits the warning about
    /// using the built-in configuration, because `kv up` has already printed it.
    func load(_ overrides: Overrides) throws(ConfigurationProblems) -> ClusterConfiguration {
        try configuration.load(overrides, warnsOfUnusedFile: !stopOnEndOfInput)
    }

    func overrides() -> Overrides {
        var overrides = configuration.overrides()
        if let logLevel { overrides.set(.logLevel, to: logLevel, flag: "--log-level") }
        if let logFormat { overrides.set(.logFormat, to: logFormat, flag: "--log-format") }
        return overrides
    }
}
