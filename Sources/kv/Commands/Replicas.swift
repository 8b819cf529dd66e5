import ArgumentParser
import KVClient
import KVDocuments

/// `kv replicas`
struct Replicas: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show each replica of a key and whether the replicas agree.")

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    @Argument(help: "The key.") var key: String

    func run() async throws {
        let client = try target.store()
        let response = try await client.request(.get, target.pathWithQuery("/replicas", [("key", key)]))
        if output.output == .json { return response.printJSON() }
        let document = try client.decode(ReplicasDocument.self, from: response)
        var table = Table("node", "role", "state", "agrees", "version", "size", "hash")
        for replica in document.replicas {
            table.add(
                replica.node, replica.role == "member" ? "follower" : replica.role,
                replica.deleted == true ? "deleted" : replica.state,
                replica.agrees ? "yes" : "no", replica.version ?? "-", replica.size.map(String.init) ?? "-",
                replica.hash ?? "-")
        }
        table.print()
    }
}
