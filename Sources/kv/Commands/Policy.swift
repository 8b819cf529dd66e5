import ArgumentParser
import KVClient
import Foundation
import KVController
import KVDocuments
import KVProtocols
import KVServer

/// `kv policy`
struct Policy: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show or change how many copies each key has.",
        discussion: """
            Without options it shows what counts. With them the running cluster changes to it, one partition after the other, and \
            goes on serving; `kv moves` shows the progress. From then on the configuration file's `replication` no longer counts.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    @Option(help: "Copies of each key, on as many nodes: 1 to 9.") var replicas: Int?
    @Option(help: "Copies on disk before a write is acknowledged. A majority unless given.") var writeQuorum: Int?
    @Option(help: "Replicas that must answer before a value is shown. A majority unless given.") var readQuorum: Int?

    func validate() throws {
        guard replicas != nil || writeQuorum == nil && readQuorum == nil else {
            throw ValidationError("say --replicas, too: quorums depend on it")
        }
    }

    func run() async throws {
        let answer =
            if let replicas {
                try await target.client.request(
                    .put, "/policy", headers: [("Content-Type", "application/json")],
                    body: Array(
                        try JSONEncoder().encode(
                            PolicyDocument.Wanted(replicas: replicas, writeQuorum: writeQuorum, readQuorum: readQuorum))
                    ))
            } else {
                try await target.client.request(.get, "/policy")
            }
        let policy = try target.client.decode(PolicyDocument.self, from: answer)
        let quorum = Quorum(write: policy.writeQuorum, read: policy.readQuorum)
        if quorum.needsEveryReplica(of: max(1, min(policy.replicas, policy.nodes))) {
            Terminal.say("warning: \(Quorum.noFailureWarning)")
        }
        if output.output == .json { return answer.printJSON() }
        Terminal.print(
            "replicas \(policy.replicas), write quorum \(policy.writeQuorum), read quorum \(policy.readQuorum) "
                + (policy.source == "command" ? "(set by kv policy)" : "(by the configuration)"))
        if policy.nodes < policy.replicas {
            Terminal.print("there are \(policy.nodes) nodes to hold copies; more copies follow when nodes are added")
        }
        if policy.partitionsLeft > 0 { Terminal.print("\(policy.partitionsLeft) partitions have yet to change to it") }
        if let pending = policy.pending { Terminal.print(Terminal.printable(pending)) }
    }
}
