import ArgumentParser
import KVClient
import KVController
import KVDocuments
import KVServer

/// `kv moves`
struct Moves: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show replica moves and their progress.",
        discussion: "The remaining keys, bytes and time are estimates.")

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let client = try target.controllerClient()
        let response = try await client.request(.get, "/partitions")
        if output.output == .json { return response.printJSON() }
        let document = try client.decode(PartitionsDocument.self, from: response)
        for work in document.work { Output.line(Moves.progressLine(work)) }
        if let shortage = try await client.fetchDocument("/health", as: HealthDocument.self).waitingForSpace {
            Output.line(Terminal.printable(shortage.message("must wait")))
        }
        let moving = document.partitions.filter { $0.previous != nil || $0.progress != nil }
        guard !moving.isEmpty else {
            let waiting = document.summary.waiting
            return Output.line(
                waiting == 0 ? "no moves in progress" : "no moves in progress; \(counted(waiting, "partition")) queued")
        }
        var table = Table("partition", "from", "to", "copied by", "keys", "left", "bytes", "left", "time left")
        for partition in moving {
            let oldMembers = partition.previous ?? partition.members
            let progress = partition.progress
            table.add(
                String(partition.partition),
                oldMembers.filter { !partition.members.contains($0) }.joined(separator: " "),
                partition.members.filter { !oldMembers.contains($0) }.joined(separator: " "),
                partition.leader ?? "none",
                progress.map { String($0.keys) } ?? "-", progress.map { String($0.keysLeft) } ?? "-",
                progress.map { String($0.bytes) } ?? "-", progress.map { String($0.bytesLeft) } ?? "-",
                progress?.msLeft.map(Moves.secondsText) ?? "-")
        }
        table.print()
        if document.summary.waiting > 0 {
            Output.line("\(counted(document.summary.waiting, "more partition")) queued")
        }
    }

    /// Describes the progress of one data movement, such as a drain, in a line of text.
    static func progressLine(_ work: PartitionsDocument.Work) -> String {
        let subject = work.node.map { "\(work.kind) of \(Terminal.printable($0))" } ?? work.kind
        let timeLeftText = work.msLeft.map { ", about \(secondsText($0)) left" } ?? ""
        return
            "\(subject): \(work.partitions - work.partitionsLeft) of \(work.partitions) partitions, \(work.keys) keys, "
            + "\(work.bytes) bytes in \(secondsText(work.runningMs))\(timeLeftText)"
    }

    private static func secondsText(_ milliseconds: Int) -> String {
        milliseconds < 10_000 ? "\(milliseconds / 1000).\(milliseconds / 100 % 10) s" : "\(milliseconds / 1000) s"
    }
}
