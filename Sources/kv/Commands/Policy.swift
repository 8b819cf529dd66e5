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
        abstract: "Show or change the replication factor and quorums.",
        discussion: """
            Without options, shows the current policy. With options, changes the policy partition by partition \
            while the cluster keeps serving requests. Run `kv moves` to see the progress. The new policy overrides \
            `replication` in the configuration file.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    @Option(help: "The replication factor, from 1 to 9. Each replica is on a different node.") var replicas: Int?
    @Option(help: "Replicas that must have a write on disk before it is acknowledged. Defaults to a majority.")
    var writeQuorum: Int?
    @Option(help: "Replicas that must respond to a read. Defaults to a majority.") var readQuorum: Int?

    func validate() throws {
        guard replicas != nil || writeQuorum == nil && readQuorum == nil else {
            throw ValidationError("--write-quorum and --read-quorum require --replicas")
        }
    }

    func run() async throws {
        let client = target.controller()
        let answer =
            if let replicas {
                try await client.request(
                    .put, "/policy", headers: [("Content-Type", "application/json")],
                    body: Array(
                        try JSONEncoder().encode(
                            PolicyDocument.Wanted(replicas: replicas, writeQuorum: writeQuorum, readQuorum: readQuorum))
                    ))
            } else {
                try await client.request(.get, "/policy")
            }
        let policy = try client.decode(PolicyDocument.self, from: answer)
        let quorum = Quorum(write: policy.writeQuorum, read: policy.readQuorum)
        if quorum.needsEveryReplica(of: max(1, min(policy.replicas, policy.nodes))) {
            Output.note("warning: \(Quorum.noFailureWarning)")
        }
        if output.output == .json { return answer.printJSON() }
        Output.line(
            "replicas \(policy.replicas), write quorum \(policy.writeQuorum), read quorum \(policy.readQuorum) "
                + (policy.source == "command" ? "(set by kv policy)" : "(from the configuration)"))
        if policy.nodes < policy.replicas {
            Output.line(
                "only \(counted(policy.nodes, "node")) can hold replicas; the rest are created when you add nodes")
        }
        if policy.partitionsLeft > 0 {
            Output.line("\(counted(policy.partitionsLeft, "partition")) still to be updated")
        }
        if let pending = policy.pending { Output.line(Terminal.printable(pending)) }
    }
}
