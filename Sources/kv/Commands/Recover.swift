import ArgumentParser
import KVClient
import KVController
import KVDocuments
import KVEssentials
import KVServer

/// `kv recover`
struct Recover: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Rebuild the cluster map from the nodes after a data directory was lost.",
        discussion: """
            Prints a recovery plan; --yes applies it. Use this command if the controller's data directory is empty \
            or outdated, if an embedded controller has permanently lost its majority, if nodes were restored from \
            backups, or if partitions have permanently lost their quorum. Nodes keep serving requests during \
            recovery. If it is interrupted, run it again. The command first contacts the nodes that the plan drops, \
            and fails if one of them responds.
            """)

    @OptionGroup var target: TargetOptions

    @Flag(help: "Apply the recovery plan.")
    var yes = false

    @Flag(help: "Recover from the remaining data even if recent writes or parts of transactions may be lost.")
    var acceptLoss = false

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp(
            "Nodes that were restored from backups, if the rest of the cluster cannot detect this.", valueName: "node"))
    var restored: [String] = []

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp(
            "Unverified nodes that you know to be members. Their data and tokens are trusted.", valueName: "node"))
    var include: [String] = []

    @Option(parsing: .upToNextOption, help: ArgumentHelp("Nodes whose data is to be ignored.", valueName: "node"))
    var exclude: [String] = []

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp(
            "Confirm that the nodes that the plan names are stopped, not just cut off.", valueName: "node"))
    var stopped: [String] = []

    @Option(
        help: ArgumentHelp(
            "Fail unless the losses and the nodes to stop are still those of this plan.", valueName: "id"))
    var plan: String?

    @OptionGroup var output: OutputOptions

    /// Requests the plan, checks it against the nodes, and applies it if `--yes` is set.
    private func request(_ client: StoreClient, attempts: Int = 3) async throws -> ServerResponse {
        func path(plan: String?) -> String {
            let parameters: [(String, String?)] =
                [("accept_loss", acceptLoss ? "true" : nil), ("plan", plan)]
                + (nodeLists + [("stopped", stopped)]).map { ($0, $1.isEmpty ? nil : $1.joined(separator: ",")) }
            return target.pathWithQuery("/recover", parameters)
        }
        let response: ServerResponse = try await client.request(.get, path(plan: plan))
        let server: Endpoint = try await client.currentEndpoint()
        let document: RecoveryDocument = try client.decode(RecoveryDocument.self, from: response)
        if let objection = await ServingNodes.objection(to: document, from: server, target) {
            if yes { throw objection }
            Output.note("warning: \(objection.message)")
        }
        guard yes else { return response }
        do throws(CommandFailure) {
            // Only the plan that was checked may be applied, so this names it and does not fail over.
            return try await server.request(.post, path(plan: plan ?? document.plan))
        } catch {
            guard plan == nil, attempts > 1, error.httpStatus == 409 else { throw error }
            // A changed plan has the same error code as other conflicts.
            let current: RecoveryDocument = try await client.fetchDocument(path(plan: nil), as: RecoveryDocument.self)
            guard current.plan != document.plan else { throw error }
            return try await request(client, attempts: attempts - 1)
        }
    }

    func run() async throws {
        var target = target
        // The server waits for unresponsive nodes, so this request needs a longer timeout.
        if target.timeoutMilliseconds < 30_000 { target.requestedTimeout = DurationArgument(seconds: 30) }
        let client = try target.controllerClient()
        let response: ServerResponse
        do { response = try await request(client) } catch let failure as CommandFailure {
            throw target.addingURL(failure)
        }
        if output.output == .json { return response.printJSON() }
        let document = try client.decode(RecoveryDocument.self, from: response)
        var table = Table("node", "state", "map", "keys")
        for node in document.nodes {
            let state: String? = node.empty == true ? "running without data" : Recover.stateLabels[node.state.rawValue]
            table.add(
                node.name, node.failed == true ? "storage failed" : state ?? node.state.rawValue,
                Recover.numberText(node.mapEpoch),
                Recover.numberText(node.keys))
        }
        table.print()
        let unverified: [String] = document.nodes.filter { $0.state == .unverified }.map { Terminal.printable($0.name) }
        guard unverified.isEmpty else {
            Output.line(
                "data may be missing: these nodes claim to have data, but cannot be verified as members: "
                    + unverified.joined(separator: ", "))
            let fallback: [String] = ["run the command again, and name each with --include or --exclude"]
            return (document.advice?.flatMap { $0.lines(for: target) } ?? fallback).forEach(Output.line)
        }
        if !document.incomplete.isEmpty {
            Output.line("transactions may be incomplete in these partitions: \(Wording.ranges(document.incomplete))")
        }
        (document.done ? resultLines(document) : planLines(document)).forEach(Output.line)
    }

    /// The nodes of `--restored`, `--include` and `--exclude`, as pairs of a query parameter's name and the node names.
    private var nodeLists: [(String, [String])] {
        [("restored", restored), ("include", include), ("exclude", exclude)]
    }

    private static let stateLabels = [
        "answered": "responded", "put_back": "restored from backup", "silent": "not responding",
    ]

    private static func numberText(_ number: UInt64?) -> String { number.map { String($0) } ?? "-" }

    private func planAdvice(_ document: RecoveryDocument) -> PlanAdvice {
        var request = RecoveryRequest(restored: restored)
        (request.included, request.excluded) = (include, exclude)
        return PlanAdvice(document, request)
    }

    private func resultLines(_ document: RecoveryDocument) -> [String] {
        let summary: String =
            "cluster \(Terminal.printable(document.cluster)) was recovered: resyncing "
            + "\(counted(document.partitions, "partition")); run `kv status --wait 60` to wait until it is healthy"
        let steps: [String] = document.advice?.flatMap { $0.lines(for: target) } ?? []
        return planAdvice(document).lossDescriptions + [summary] + (steps.isEmpty ? [] : ["what to do next:"] + steps)
    }

    private func planLines(_ document: RecoveryDocument) -> [String] {
        guard document.needed || !document.incomplete.isEmpty else { return ["no recovery is needed"] }
        var lines: [String] = planAdvice(document).lossDescriptions
        if lines.isEmpty {
            lines.append("no acknowledged writes are missing from any of the \(document.partitions) partitions")
        }
        if let names = document.leftBehind {
            lines.append(
                "an earlier recovery has continued without \(names.joined(separator: ", ")), so every write since "
                    + "then is missing here")
        }
        if !document.incomplete.isEmpty { lines.append("a lock whose key is lost can get a second holder") }
        if let lost = document.lost {
            lines.append(
                "only a backup can bring back the keys of the partitions \(Wording.ranges(lost)); stop their clients "
                    + "until you have restored it, because the restore would undo their deletes")
        }
        if let assumption = document.assumption { lines.append(assumption) }
        // Leave out the step that applies the plan (`.areStopped`), because `closingLines` ends with that command.
        let alternatives: [String] =
            document.advice?.filter { $0.when != .areStopped }.flatMap { $0.lines(for: target) } ?? []
        return lines.map { Terminal.printable($0) } + alternatives
            + closingLines(document).map { Terminal.printable($0) }
    }

    /// Returns the end of the printed plan: its consequences, the nodes to stop first, and the command that applies it.
    private func closingLines(_ document: RecoveryDocument) -> [String] {
        var lines: [String] = []
        if let partitions = document.withoutQuorum {
            lines.append("\(counted(partitions.count, "partition")) will continue with the intact replicas alone")
        }
        if !document.nodesToStop.isEmpty {
            let isControllerRecovery: Bool = document.incomplete.isEmpty && document.withoutQuorum == nil
            lines += [
                "\(document.processesToStop) must be stopped, because a node that is only cut off "
                    + "could \(isControllerRecovery ? "run a second controller" : "serve stale reads")",
                "if a node still has its data, bring it back instead of recovering"
                    + (isControllerRecovery ? "" : "; afterwards it can return only as a new, empty member"),
            ]
        }
        if let remark = planAdvice(document).noteOnNodesListedByID { lines.append(remark) }
        return lines + [
            "after recovery, only releases that support cluster level \(document.level) can run in this cluster",
            "to apply this plan: \(target.addingURL(planAdvice(document).applyCommand))",
        ]
    }
}
