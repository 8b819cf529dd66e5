import ArgumentParser
import KVConfiguration
import KVController
import KVProtocols
import KVServer

/// `kv config`
struct Config: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Validate and show configurations.", subcommands: [Check.self, Show.self, Schema.self])

    /// A configuration by flag or as the only argument.
    struct Source: ParsableArguments {
        @OptionGroup var options: ConfigurationOptions
        @Argument(help: "The configuration file. Equivalent to --config.", completion: .file(extensions: ["json"]))
        var file: String?

        func load() throws -> (configuration: ClusterConfiguration, name: String) {
            guard file == nil || options.config == nil else {
                throw ValidationError("specify the file either as an argument or with --config, not both")
            }
            var options = options
            options.config = file ?? options.config
            let overrides = options.overrides()
            return (try options.load(overrides), options.path(overrides) ?? "the built-in configuration")
        }
    }

    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Validate a configuration and report every error with its location.")

        @OptionGroup var source: Source

        func run() async throws {
            let (configuration, name) = try source.load()
            Output.note(
                """
                \(name) is valid: \(counted(configuration.nodes.count, "node")), \
                \(counted(configuration.policy.replicas, "replica"))
                """)
            if let remark = configuration.policy.remark(nodes: configuration.nodes.count) { Output.note(remark) }
            for (database, listeners) in RedisHints.databases(of: configuration) {
                Output.note("Redis database '\(database)': \(counted(listeners.count, "listener"))")
            }
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Print the effective configuration, including defaults.")

        @OptionGroup var source: Source

        func run() async throws {
            Terminal.write(Output.json(Array(try source.load().configuration.json.utf8)))
        }
    }

    struct Schema: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Print the JSON Schema of the configuration file.")

        func run() async throws {
            Terminal.write(Array(ClusterConfiguration.schemaText.utf8))
        }
    }
}
