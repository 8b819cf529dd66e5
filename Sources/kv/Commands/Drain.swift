import ArgumentParser
import KVClient
import KVProtocols
import KVServer

/// `kv drain`
struct Drain: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Move all replicas off a node, which keeps running.",
        discussion: "Returns as soon as the controller has saved the request. Run `kv nodes` to see the progress.")

    @OptionGroup var target: TargetOptions
    @Argument(help: "The node's name.") var name: String

    func run() async throws {
        _ = try await target.client.request(.post, "/nodes/\(name.percentEncoded)/drain")
        Terminal.say("\(name) is being drained; run `kv nodes` to see how many replicas remain")
    }
}

/// `kv undrain`
struct Undrain: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Cancel a drain so that the node can hold replicas again.")

    @OptionGroup var target: TargetOptions
    @Argument(help: "The node's name.") var name: String

    func run() async throws {
        _ = try await target.client.request(.post, "/nodes/\(name.percentEncoded)/undrain")
        Terminal.say("\(name) can hold replicas again")
    }
}
