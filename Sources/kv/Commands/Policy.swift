import ArgumentParser
import FoundationEssentials
import Glibc
import KVClient
import KVController
import KVDocuments
import KVEssentials
import KVProtocols
import KVServer

/// `kv policy`
struct Policy: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show or change the replication factor and quorums.",
        discussion: """
            Without options, shows the policy in force. With options, explains the change, and then applies it \
            partition by partition while the cluster keeps serving requests. Run `kv moves` to see the progress. The \
            new policy overrides `replication` in the configuration file.

            With --replicas, an omitted quorum is a majority. Without it, omitted values stay as they are.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    @Option(help: "The replication factor, from 1 to 9. Each replica is on a different node.") var replicas: Int?
    @Option(help: "Replicas that must have a write on disk before it is acknowledged.") var writeQuorum: Int?
    @Option(help: "Replicas that must respond to a read.") var readQuorum: Int?
    @Flag(help: "Explain the change without applying it.") var dryRun: Bool = false
    @Flag(help: "Delete replicas without asking. The command asks only on a terminal.") var yes: Bool = false

    private var requestsChange: Bool { replicas != nil || writeQuorum != nil || readQuorum != nil }

    func validate() throws {
        guard requestsChange || !dryRun && !yes else {
            throw ValidationError("--dry-run and --yes need --replicas, --write-quorum or --read-quorum")
        }
    }

    func run() async throws {
        let client: StoreClient = try target.controllerClient()
        let response: ServerResponse = try await client.request(.get, "/policy")
        guard requestsChange else { return try show(response, client) }
        let current: PolicyDocument = try client.decode(PolicyDocument.self, from: response)
        let requested: ReplicationPolicy = try requestedPolicy(basedOn: current)
        let query = "replicas=\(requested.replicas)&write_quorum=\(requested.write)&read_quorum=\(requested.read)"
        let planResponse: ServerResponse = try await client.request(.get, "/policy/plan?\(query)")
        if dryRun, output.output == .json { return planResponse.printJSON() }
        let plan: PolicyPlanDocument = try client.decode(PolicyPlanDocument.self, from: planResponse)
        let lines: [String] = ["now: \(current.text)", "new: \(requested.text)"] + Self.explain(plan, requested)
        lines.forEach(dryRun ? Output.line : Output.note)
        guard !dryRun else { return Output.note("dry run: nothing was changed") }
        if plan.removed > plan.added, !yes { try confirmReplicaDeletion() }
        let body = PolicyDocument.UpdateBody(
            replicas: requested.replicas, writeQuorum: requested.write, readQuorum: requested.read)
        try show(
            try await client.request(
                .put, "/policy", headers: [("Content-Type", "application/json")],
                body: Array(try JSONEncoder().encode(body))), client)
    }

    private func requestedPolicy(basedOn current: PolicyDocument) throws(CommandFailure) -> ReplicationPolicy {
        let majority: Int? = replicas.map { $0 / 2 + 1 }
        do {
            return try ReplicationPolicy(
                replicas: replicas ?? current.replicas, write: writeQuorum ?? majority ?? current.writeQuorum,
                read: readQuorum ?? majority ?? current.readQuorum)
        } catch {
            throw CommandFailure(.error, "invalid policy: \(error)")
        }
    }

    static func explain(_ plan: PolicyPlanDocument, _ policy: ReplicationPolicy) -> [String] {
        let (replicaCount, toleratedNodeFailures): (Int, Int) = (plan.redundancy.copies, plan.redundancy.nodeFailures)
        let (toleratedDiskLosses, nodeFailuresReadsSurvive): (Int, Int) = (
            policy.writeQuorum(of: replicaCount) - 1, replicaCount - policy.readQuorum(of: replicaCount)
        )
        let moves: [String?] = [
            plan.added > 0 ? "adds \(counted(plan.added, "replica")) (about \(Wording.bytes(plan.bytes)))" : nil,
            plan.removed > 0 ? "deletes \(counted(plan.removed, "replica"))" : nil,
        ]
        let change: String = moves.compactMap { $0 }.joined(separator: " and ")
        return [
            "reads and writes will survive \(plan.redundancy.failuresText)",
            nodeFailuresReadsSurvive > toleratedNodeFailures
                ? "reads will survive \(counted(nodeFailuresReadsSurvive, "node failure")) wherever the leader is spared"
                : nil,
            toleratedDiskLosses > 0
                ? "acknowledged writes will survive the loss of \(counted(toleratedDiskLosses, "disk"))"
                : "the loss of a single disk can lose acknowledged writes",
            "the change affects \(counted(plan.partitions, "partition")), and \(change.isEmpty ? "moves no data" : change)",
            plan.waitingForSpace.map { Terminal.printable($0.message("would wait")) },
        ].compactMap { $0 }
    }

    /// Prompts for confirmation, but only on a terminal, so that existing scripts keep working.
    private func confirmReplicaDeletion() throws(CommandFailure) {
        guard isatty(STDIN_FILENO) == 1, Terminal.Stream.error.isTerminal else { return }
        Terminal.write(Array("Delete these replicas? [y/N] ".utf8), to: .error)
        guard ["y", "yes"].contains(readLine()?.trimming(where: \.isWhitespace).lowercased()) else {
            throw CommandFailure(.error, "nothing was changed; to delete the replicas, answer y or add --yes")
        }
    }

    private func show(_ response: ServerResponse, _ client: StoreClient) throws {
        let policy: PolicyDocument = try client.decode(PolicyDocument.self, from: response)
        let quorum = Quorum(write: policy.writeQuorum, read: policy.readQuorum)
        if quorum.needsEveryReplica(of: max(1, min(policy.replicas, policy.nodes))) {
            Output.note("warning: \(Quorum.noFailureWarning)")
        }
        if let unapplied = policy.unapplied { Output.note("warning: \(Terminal.printable(unapplied))") }
        if output.output == .json { return response.printJSON() }
        Output.line(policy.text)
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
