import ArgumentParser
import FoundationEssentials
import KVClient
import KVDocuments
import KVProtocols
import KVServer

/// `kv alarm`
struct Alarm: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Handle the alarms for simultaneous node failures and for a split cluster.",
        discussion: """
            If half or more of the nodes fail at the same time, the controller pauses re-replication because they \
            may return soon. If they will not, run `kv alarm acknowledge`. The controller then replaces their \
            replicas in every partition that still has a quorum.
            """, subcommands: [ListAlarms.self, AcknowledgeAlarm.self, DismissSplit.self])
}

/// `kv alarm list`
struct ListAlarms: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the failed nodes that raised the alarm.", aliases: ["ls"])

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let client = try target.controllerClient()
        let health: HealthDocument = try await client.fetchDocument("/health", as: HealthDocument.self)
        let (nodes, isSplit): ([String], Bool) = (
            health.alarm ?? [], health.reasonCodes.contains(.clusterSplit)
        )
        if isSplit { Output.note("the cluster has split; `kv status` shows the choice") }
        if output.output == .json {
            return Terminal.write(Output.json(Array(try JSONEncoder().encode(["alarm": nodes]))))
        }
        for node in nodes { Output.line(node) }
        guard !nodes.isEmpty || !isSplit else { return }
        Output.note(
            nodes.isEmpty
                ? "no alarm is active" : "re-replication is paused; `kv status` shows the steps")
    }
}

/// `kv alarm acknowledge`
struct AcknowledgeAlarm: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "acknowledge",
        abstract: "Confirm that the failed nodes will stay down, and replace their replicas.",
        aliases: ["ack"])

    @OptionGroup var target: TargetOptions

    func run() async throws {
        let client = try target.controllerClient()
        let response = try await client.request(.post, "/alarm/acknowledge")
        let names = try client.decode(AcknowledgedDocument.self, from: response).acknowledged
        Output.note(
            "replacing the replicas of \(names.joined(separator: ", ")); run `kv moves` to see the progress")
    }
}

/// `kv alarm dismiss`
struct DismissSplit: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dismiss", abstract: "Keep this side of a split cluster, and end its alarm.",
        discussion: "Changes no data and stops no node. `kv status` then shows how the other side's nodes can return.")

    @OptionGroup var target: TargetOptions

    func run() async throws {
        let client: StoreClient = try target.controllerClient()
        let response: ServerResponse = try await client.request(.post, "/alarm/acknowledge?split=true")
        let names: [String] = try client.decode(AcknowledgedDocument.self, from: response).acknowledged
        Output.note(
            "this side continues without \(names.joined(separator: ", ")), where clients may still write. Stop each one, "
                + "and follow the steps of `\(target.addingURL("kv status"))`")
    }
}
