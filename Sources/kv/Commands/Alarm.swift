import ArgumentParser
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
            """, subcommands: [AcknowledgeAlarm.self])
}

/// `kv alarm acknowledge`
struct AcknowledgeAlarm: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "acknowledge",
        abstract: "Confirm that the failed nodes will stay down, and replace their replicas.",
        aliases: ["ack"])

    @OptionGroup var target: TargetOptions

    func run() async throws {
        let answer = try await target.client.request(.post, "/alarm/acknowledge")
        let names = try target.client.decode(AcknowledgedDocument.self, from: answer).acknowledged
        Terminal.say(
            "replacing the replicas of \(names.joined(separator: ", ")); run `kv moves` to see the progress")
    }
}
