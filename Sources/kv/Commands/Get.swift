import ArgumentParser
import KVClient
import KVServer

/// `kv get`
struct Get: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Print the value of a key.")

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    @Option(help: "Send the request to this node.")
    var node: String?

    @Flag(help: "Read the node's local replica, which may be stale. Requires --node unless --url is a node.")
    var local = false

    @Argument(help: "The key.") var key: String

    func run() async throws {
        let client = try target.store(node: node)
        let format = output.output ?? .raw
        let accept = format == .json ? "application/json" : "application/octet-stream"
        let response = try await client.request(.get, path(of: key), headers: [("accept", accept)])
        switch format {
        case .json: response.printJSON()
        case .raw:
            guard Output.isTerminal,
                let rows = try await RedisView.rows(
                    key: key, value: response.body, read: { try await readValue($0, client) })
            else { return Terminal.write(Output.value(response.body)) }
            Terminal.write(rows.flatMap { Output.row($0.map { Array($0.utf8) }) })
        case .table:
            var table = Table("key", "value", "version", "served by", "leader")
            table.add(
                key, RedisView.line(key: key, value: response.body) ?? String(decoding: response.body, as: UTF8.self),
                response.header("etag").split(separator: "\"").joined(),
                response.header("kv-served-by"), response.header("kv-leader"))
            table.print()
        }
    }

    private func path(of key: String) throws -> String {
        try target.pathForKey(key, [("node", node), ("consistency", local ? "local" : nil)])
    }

    private func readValue(_ key: String, _ client: StoreClient) async throws -> [UInt8]? {
        do {
            return try await client.request(.get, path(of: key), headers: [("accept", "application/octet-stream")]).body
        } catch let failure as CommandFailure where failure.code == .notFound {
            return nil
        }
    }
}
