import ArgumentParser
import FoundationEssentials
import KVClient
import KVDocuments
import KVServer

/// `kv alarm`
struct Alarm: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show or acknowledge the alarm for simultaneous node failures.",
        discussion: """
            If half or more of the nodes fail at the same time, the controller pauses re-replication because they \
            may return soon. If they will not, run `kv alarm acknowledge`. The controller then replaces their \
            replicas in every partition that still has a quorum.
            """, subcommands: [ListAlarms.self, AcknowledgeAlarm.self])
}

/// `kv alarm list`
struct ListAlarms: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the failed nodes that raised the alarm.", aliases: ["ls"])

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let client = target.controllerClient()
        let nodes = try await client.fetchDocument("/health", as: HealthDocument.self).alarm ?? []
        if output.output == .json {
            return Terminal.write(Output.json(Array(try JSONEncoder().encode(["alarm": nodes]))))
        }
        for node in nodes { Output.line(node) }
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
        let client = target.controllerClient()
        let response = try await client.request(.post, "/alarm/acknowledge")
        let names = try client.decode(AcknowledgedDocument.self, from: response).acknowledged
        Output.note(
            "replacing the replicas of \(names.joined(separator: ", ")); run `kv moves` to see the progress")
    }
}
