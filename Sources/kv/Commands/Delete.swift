import ArgumentParser
import KVClient

/// `kv del`
struct Delete: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "del", abstract: "Delete a key.",
        discussion: "Deletes exactly one key, not a prefix. Deleting a key that does not exist succeeds.",
        aliases: ["delete", "rm"]
    )

    @OptionGroup var target: TargetOptions

    @Option(help: ArgumentHelp("Delete only if the key has this version.", valueName: "version"))
    var ifVersion: String?

    @Option(help: "Send the request to this node.")
    var node: String?

    @Argument(help: "The key.") var key: String

    func run() async throws {
        let client = target.client(node: node)
        let headers = ifVersion.map { [("if-match", "\"\($0)\"")] } ?? []
        _ = try await client.request(.delete, try target.target(key, [("node", node)]), headers: headers)
    }
}
