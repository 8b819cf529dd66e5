import ArgumentParser
import KVClient
import KVDocuments
import KVServer

/// `kv recover`
struct Recover: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Rebuild the cluster map from the nodes after a data directory was lost.",
        discussion: """
            Prints a recovery plan; --yes applies it. Use this command if the controller's data directory is empty \
            or outdated, if an embedded controller has permanently lost its majority, if nodes were restored from \
            backups, or if partitions have permanently lost their quorum. Nodes keep serving requests during \
            recovery. If it is interrupted, run it again.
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

    @OptionGroup var output: OutputOptions

    func run() async throws {
        var target = target
        // The server waits for silent nodes, so this takes longer.
        if target.timeout < 30_000 { target.requestedTimeout = DurationArgument(seconds: 30) }
        let client = target.controller()
        let parameters: [(String, String?)] =
            [("accept_loss", acceptLoss ? "true" : nil)]
            + (lists + [("stopped", stopped)]).map { ($0, $1.isEmpty ? nil : $1.joined(separator: ",")) }
        let answer = try await client.request(yes ? .post : .get, target.query("/recover", parameters))
        if output.output == .json { return answer.printJSON() }
        let document = try client.decode(RecoveryDocument.self, from: answer)
        var table = Table("node", "state", "map", "keys")
        for node in document.nodes {
            table.add(
                node.name, Recover.words[node.state.rawValue] ?? node.state.rawValue, Recover.text(node.mapEpoch),
                Recover.text(node.keys)
            )
        }
        table.print()
        let unverified: [String] = document.nodes.filter { $0.state == .unverified }.map { Terminal.printable($0.name) }
        guard unverified.isEmpty else {
            return Output.line(
                """
                data may be missing: these nodes claim to have data, but cannot be verified as members: \
                \(unverified.joined(separator: ", "))
                run the command again, and name each with --include if you know that it is a member, or else with --exclude; \
                a node with an older map than the others has probably been removed
                """)
        }
        if !document.incomplete.isEmpty {
            Output.line("transactions may be incomplete in these partitions: \(numberRanges(document.incomplete))")
        }
        for line in sentences(document) { Output.line(line) }
    }

    private var lists: [(String, [String])] { [("restored", restored), ("include", include), ("exclude", exclude)] }

    private static let words = [
        "answered": "responded", "put_back": "restored from backup", "silent": "not responding",
    ]

    private static func text(_ number: UInt64?) -> String { number.map { String($0) } ?? "-" }

    private func sentences(_ document: RecoveryDocument) -> [String] {
        let cluster = Terminal.printable(document.cluster)
        if document.done {
            let silent: [String] = document.nodes.filter { $0.state == .silent }.map { Terminal.printable($0.name) }
            let rest: String =
                "\(silent.sorted().joined(separator: ", ")) did not respond: start each one again, or remove it if "
                + "`kv status` still lists it"
            return [
                """
                cluster \(cluster) was recovered: resyncing \(counted(document.partitions, "partition")); run \
                `kv status --wait 60` to wait until it is healthy
                """
            ] + (silent.isEmpty ? [] : [rest])
        }
        guard document.needed || !document.incomplete.isEmpty else { return ["no recovery is needed"] }
        var lines: [String] = []
        if document.incomplete.isEmpty {
            lines.append("no acknowledged writes are missing from any of the \(document.partitions) partitions")
        } else {
            lines.append(
                """
                recent writes may be lost and deleted keys may reappear in \(document.incomplete.count) of \
                \(document.partitions) partitions; recovery keeps the newest remaining data
                """)
        }
        if let partitions = document.withoutQuorum {
            lines.append("\(counted(partitions.count, "partition")) will continue with the intact replicas alone")
        }
        if !document.mustBeOff.isEmpty {
            let isController: Bool = document.incomplete.isEmpty && document.withoutQuorum == nil
            lines += [
                "\(Terminal.printable(document.processesToStop)) must be stopped, because a node that is only cut off "
                    + "could \(isController ? "run a second controller" : "serve stale reads")",
                "if a node still has its data, start it instead of recovering"
                    + (isController ? "" : "; afterwards it can return only as a new, empty member"),
            ]
        }
        lines.append(
            "after recovery, only releases that support cluster level \(document.level) can run in this cluster")
        let confirmed: [String] = document.incomplete.isEmpty ? document.mustBeOff.map { Terminal.printable($0) } : []
        let options =
            (document.incomplete.isEmpty ? "" : " --accept-loss")
            + (lists + [("stopped", confirmed)]).flatMap { option, names in names.map { " --\(option) \($0)" } }
            .joined()
        return lines + ["to apply this plan: kv recover --yes\(options)"]
    }
}
