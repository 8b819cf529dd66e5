import ArgumentParser
import KVClient
import KVDocuments
import KVSecurity
import KVServer

/// `kv scale`
struct Scale: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        abstract: "Prepare the cluster for a new number of nodes named NAME-0, NAME-1 and so on.",
        discussion: """
            Run it before you change the size of a StatefulSet, as the Helm chart does. It needs the embedded \
            controller, and ignores nodes with other names.

            Missing nodes are invited for 30 days. They start from a configuration file that lists them, and may \
            reuse the data directory of a removed node. Surplus nodes are drained. They serve their clients until \
            you stop them, and are then removed. Unless nodes are missing, the command also waits until the last \
            node may be stopped for a rolling restart.

            If it fails or is interrupted, the drains continue. Run it again to wait for them, or with the previous \
            count to cancel them.
            """)

    @OptionGroup var target: TargetOptions
    @Argument(help: "The nodes' name without the number.") var name: String
    @Argument(help: "The number of nodes, from 1 to 256.") var count: Int

    @Option(help: .duration("How long to wait, at most 24h."))
    var wait: DurationArgument<Seconds> = DurationArgument(seconds: 600)

    func validate() throws {
        guard 1...NodeSet.maximumCount ~= count else { throw ValidationError("the count must be between 1 and 256") }
        guard AccessToken.isValidName("\(name)-\(count)") else {
            throw ValidationError("node names must have \(AccessToken.nameRequirements)")
        }
        if wait.seconds > 86_400 { throw ValidationError("--wait must be between 0 and 24h") }
    }

    func run() async throws {
        let set: NodeSet = try NodeSet(name: name, count: count, client: target.controllerClient())
        try await Retry(for: .milliseconds(wait.milliseconds)).runReportingWaits { try await set.reconcile() }
        Output.note("the cluster is ready for \(counted(count, "node"))")
    }
}
