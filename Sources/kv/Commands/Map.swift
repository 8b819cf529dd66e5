import ArgumentParser
import KVClient
import KVDocuments

/// `kv map`
struct Map: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show the replica placement of a key or of all partitions.")

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    @Argument(help: "The key. If omitted, all partitions are shown.") var key: String?

    func run() async throws {
        let client = try target.controllerClient()
        let response = try await client.request(.get, target.pathWithQuery("/map", [("key", key)]))
        if output.output == .json { return response.printJSON() }
        if key != nil {
            let map = try client.decode(KeyMapDocument.self, from: response)
            Output.line(
                "slot \(map.slot), partition \(map.partition), epoch \(map.epoch), leader \(map.leader ?? "none")")
            var table = Table("node", "address", "role")
            for name in map.replicas {
                let role = name == map.leader ? "leader" : name == map.primary ? "preferred leader" : "follower"
                table.add(name, map.addresses[name] ?? "-", role)
            }
            return table.print()
        }
        let map = try client.decode(MapDocument.self, from: response)
        var table = Table("partition", "epoch", "leader", "replicas", "moving from")
        for partition in map.partitions {
            table.add(
                String(partition.partition), String(partition.epoch), partition.leader ?? "none",
                partition.members.joined(separator: " "), partition.previous?.joined(separator: " ") ?? "")
        }
        table.print()
    }
}
