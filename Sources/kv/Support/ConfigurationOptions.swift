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
        "KV_URL", "KV_CA", "KV_TOKEN", "KV_UNDO", "KV_FENCING_TOKEN", "KV_FENCING_TOKEN_FIXED_WIDTH", "KV_LOCK_OWNER",
        "KV_COMMIT",
    ]

    /// Returns the settings from the environment, which override those in the configuration file. Callers add the
    /// overrides from their own command-line flags.
    func overrides() -> Overrides {
        Overrides(environment: ProcessInfo.processInfo.environment, alsoKnown: ConfigurationOptions.nonServerVariables)
    }

    /// The path of the configuration file, if one was specified.
    func path(_ overrides: Overrides) -> String? { config ?? overrides.file }

    /// Reads and validates the file, or the built-in configuration if no file was specified.
    /// - Parameter ignoresLocalFile: whether to use the built-in configuration even beside a `cluster.json`.
    /// - Throws: the error of `read`, or `ConfigurationProblems`, which lists all problems together.
    func load(_ overrides: Overrides, ignoresLocalFile: Bool = false) throws -> ClusterConfiguration {
        let (text, source) = try read(overrides, ignoresLocalFile: ignoresLocalFile)
        return try ClusterConfiguration.load(
            text: text, source: source, overrides: overrides, knownBackends: BackendRegistry.standard)
    }

    /// Returns the text of the file or of the built-in configuration, and the name by which messages refer to that
    /// source.
    /// - Throws: if no file was specified although `./cluster.json` exists. The built-in configuration has other data
    ///   directories, so it would start an empty cluster.
    func read(_ overrides: Overrides, ignoresLocalFile: Bool = false) throws -> (text: String, source: String) {
        guard let path = path(overrides) else {
            guard ignoresLocalFile || !FileManager.default.fileExists(atPath: "cluster.json") else {
                throw CommandFailure(
                    .error,
                    "no configuration was specified, but ./cluster.json exists; add --config cluster.json, or rename "
                        + "that file to use the built-in configuration")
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

    /// Loads the configuration. A process started by `kv up`, which sets `stopOnEndOfInput`, must be able to restart
    /// with the built-in configuration after a `cluster.json` has appeared.
    func load(_ overrides: Overrides) throws -> ClusterConfiguration {
        try configuration.load(overrides, ignoresLocalFile: stopOnEndOfInput)
    }

    func overrides() -> Overrides {
        var overrides = configuration.overrides()
        if let logLevel { overrides.set(.logLevel, to: logLevel, flag: "--log-level") }
        if let logFormat { overrides.set(.logFormat, to: logFormat, flag: "--log-format") }
        return overrides
    }
}
