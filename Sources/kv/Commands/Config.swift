import ArgumentParser
import KVBackends
import KVConfiguration
import KVProtocols
import KVServer

/// `kv config`
struct Config: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Validate and show configurations.", subcommands: [Check.self, Show.self, Schema.self])

    /// The options that select a configuration. The file is given either with `--config` or as the only argument.
    struct Source: ParsableArguments {
        @OptionGroup var options: ConfigurationOptions
        @Argument(help: "The configuration file. Equivalent to --config.", completion: .file(extensions: ["json"]))
        var file: String?

        func resolvedOptions() throws -> ConfigurationOptions {
            guard file == nil || options.config == nil else {
                throw ValidationError("specify the file either as an argument or with --config, not both")
            }
            var options = options
            options.config = file ?? options.config
            return options
        }
    }

    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Validate a configuration and report every error with its location.",
            discussion: """
                Also checks each backend's options, and loads the libraries of plugins. A library that does not load is \
                an error for a process whose address belongs to this machine, and a warning for other processes.
                """)

        @OptionGroup var source: Source

        func run() async throws {
            let options = try source.resolvedOptions()
            let overrides = options.overrides()
            let file = try options.read(overrides)
            let (configuration, warnings) = try BackendCheck.load(
                text: file.text, source: file.source, overrides: overrides, knownBackends: BackendRegistry.standard,
                isLocal: ThisMachine.hasAddress)
            if let warnings { Output.note(warnings.description) }
            for node in configuration.nodes {
                let saved: String? = SavedIdentifier(clusterNameIn: node.backend.path).read()
                guard let saved, saved != configuration.name else { continue }
                Output.note(
                    "\(file.source): $.cluster.name: warning: \(node.backend.path) belongs to the cluster \(saved), which "
                        + "cannot be renamed. Change the name back, or give the new cluster its own directories")
            }
            let name = options.path(overrides) ?? "the built-in configuration"
            Output.note("\(name) is valid: \(counted(configuration.nodes.count, "node"))")
            configuration.policySummaryLines.forEach(Output.note)
            Output.note("an existing cluster can have another policy, which `kv policy` shows")
            for (database, listeners) in RedisHints.databases(of: configuration) {
                Output.note("Redis database '\(database)': \(counted(listeners.count, "listener"))")
            }
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Print the effective configuration, including defaults.",
            discussion: """
                An existing cluster can have another replication policy, which `kv policy` shows. Secret options of \
                backends are hidden. So are all string options of a plugin whose library does not load here.
                """)

        @OptionGroup var source: Source

        func run() async throws {
            let options = try source.resolvedOptions()
            let json: String = try options.load(options.overrides()).json(hidingSecretsOf: BackendRegistry.standard)
            Terminal.write(Output.json(Array(json.utf8)))
        }
    }

    struct Schema: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Print the JSON Schema of the configuration file.")

        func run() async throws {
            Terminal.write(Array(ClusterConfiguration.schemaText.utf8))
        }
    }
}
