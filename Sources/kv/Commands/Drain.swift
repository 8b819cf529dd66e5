import ArgumentParser
import KVClient
import KVController
import KVDocuments
import KVProtocols
import KVServer

/// `kv drain`
struct Drain: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Move all replicas off a node, which keeps running.",
        discussion: "Returns as soon as the controller has saved the request. Run `kv nodes` to see the progress.")

    @OptionGroup var target: TargetOptions
    @Argument(help: "The node's name.") var name: String
    @Flag(help: "Show what would move without changing anything. Exits with status 1 if the drain would be rejected.")
    var dryRun = false

    func run() async throws {
        let client = try target.controllerClient()
        let path = "/nodes/\(name.percentEncoded)/drain"
        if dryRun { return try await showPlan(path, client) }
        _ = try await client.request(.post, path)
        Output.note("\(name) is being drained; run `kv nodes` to see how many replicas remain")
    }

    private func showPlan(_ path: String, _ client: StoreClient) async throws {
        let response: ServerResponse
        do throws(CommandFailure) {
            response = try await client.request(.post, path + "?plan=true")
        } catch {
            guard error.code == .outcomeUnknown else { throw error }
            // The request is a POST, but it changes nothing, so do not report an unknown outcome.
            throw CommandFailure(.error, "the controller did not return a plan; nothing was changed, so you can retry")
        }
        let plan = try client.decode(DrainPlanDocument.self, from: response)
        if let reason = plan.reason { throw CommandFailure(.error, "the drain would be rejected: \(reason)") }
        Output.line("draining \(name) would move \(counted(plan.partitions, "replica")), about \(plan.bytes) bytes")
        var table = Table("to", "replicas", "bytes", "bytes free")
        for node in plan.nodes {
            table.add(node.node, String(node.partitions), String(node.bytes), node.free.map { String($0) } ?? "-")
        }
        if !plan.nodes.isEmpty { table.print() }
        for nodeShortOfSpace in plan.short {
            Output.note("warning: \(nodeShortOfSpace) does not have enough free space")
        }
        if let shortage = plan.waitingForSpace { Output.line(Terminal.printable(shortage.message("would wait"))) }
    }
}

/// `kv undrain`
struct Undrain: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Cancel a drain so that the node can hold replicas again.")

    @OptionGroup var target: TargetOptions
    @Argument(help: "The node's name.") var name: String

    func run() async throws {
        let client = try target.controllerClient()
        _ = try await client.request(.post, "/nodes/\(name.percentEncoded)/undrain")
        Output.note("\(name) can hold replicas again")
    }
}
