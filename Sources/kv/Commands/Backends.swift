import ArgumentParser

/// `kv backend`
struct Backends: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backend", abstract: "List, compare, verify, compact and convert storage backends.",
        subcommands: [
            ListBackends.self, CompareBackends.self, VerifyBackend.self, CompactBackend.self, ConvertBackend.self,
        ])
}
