import ArgumentParser
import FoundationEssentials
import Glibc
import KVClient
import KVController
import KVEssentials
import KVProtocols
import KVServer
import KVSnapshot
import SystemPackage

/// `kv undo`
struct Undo: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Reverse your last put, del or import --overwrite.",
        discussion: """
            At a terminal, those commands save the values that they replace in ~/.local/state/kv/undo, for up to a \
            week. This command shows the change, and asks before it reverses it. The next run reverses the command \
            before that one. If it is interrupted, run it again.

            Keys whose value or expiry has changed since are listed and kept, and the exit status is then 4.
            """)

    @OptionGroup var target: TargetOptions

    @Flag(help: "Reverse the change without asking.") var yes = false
    @Flag(help: "Only show the change.") var dryRun = false
    @Flag(help: "List the commands that can be reversed, newest first.") var list = false

    @Argument(help: "A file from --list or --undo-file. Defaults to the newest.", completion: .file())
    var file: String?

    func validate() throws {
        guard !list || file == nil && !yes else { throw ValidationError("--list takes neither a file nor --yes") }
    }

    func run() async throws {
        if list { return try printList() }
        guard let path = try file ?? UndoDirectory().pendingPaths().first else {
            throw CommandFailure(
                .error,
                "there is nothing to undo; commands save what they replace only at a terminal, or with --undo-file")
        }
        let saved: UndoFile = try .read(path)
        guard !saved.changes.isEmpty || !UndoDirectory.mayContain(path) else {
            throw CommandFailure(
                .error,
                "`\(saved.command)` saved nothing: it was stopped before any change, or could not save the old values. "
                    + "To reverse an earlier command, choose its file from `kv undo --list`")
        }
        let client: CommandClient = target.client(writesInternalRecords: true)
        let identity: ServerHealth = try await client.fetchIdentity()
        guard identity.clusterID == saved.head.clusterID else {
            throw CommandFailure(
                .error,
                "nothing was changed, because `\(saved.command)` ran in another cluster: \(saved.head.name) (ID "
                    + "\(saved.head.clusterID ?? "unknown")), not \(identity.cluster) (ID \(identity.clusterID ?? "unknown")). "
                    + "Set --url, or choose a file from `kv undo --list`")
        }
        Output.line(Terminal.printable("\(saved.command), at \(saved.head.createdText) in cluster \(saved.head.name)"))
        var reversal = try await UndoReversal(saved.changes, store: client.makeStoreClient())
        reversal.table.print()
        if dryRun { return Output.note("dry run: nothing was changed") }
        if !yes { try confirm() }
        let count: Int = try await reversal.apply()
        Output.note("reversed the change of \(counted(count, "key"))")
        let remaining: String = try UndoDirectory.mayContain(path) ? UndoDirectory().markUndone(path) : path
        guard !reversal.skippedKeys.isEmpty else { return }
        for key in reversal.skippedKeys.sorted() { Output.note("skipped \(ImportReport.quoted(key.bytes))") }
        throw CommandFailure(
            .preconditionFailed,
            "kept \(counted(reversal.skippedKeys.count, "key")) that changed since; to see an old value, run "
                + "`kv snapshot get \(Wording.shellQuoted(remaining)) KEY`")
    }

    private func confirm() throws(CommandFailure) {
        guard isatty(STDIN_FILENO) == 1, Terminal.Stream.error.isTerminal else {
            throw CommandFailure(.error, "nothing was changed; to undo this, add --yes")
        }
        Terminal.write(Array("Undo this? [y/N] ".utf8), to: .error)
        guard ["y", "yes"].contains(readLine()?.trimming(where: \.isWhitespace).lowercased()) else {
            throw CommandFailure(.error, "nothing was changed")
        }
    }

    private func printList() throws {
        var table = Table("time", "cluster", "keys", "command", "file")
        for path in try UndoDirectory().pendingPaths() {
            do {
                let file = try FileDescriptor.open(reading: path)
                let head: SnapshotHead = try file.closeAfter { try SnapshotReader(read: file.read(upTo:)).head }
                table.add(
                    head.createdText, head.name, String(head.undo?.written.count ?? 0), head.undo?.command ?? "", path)
            } catch {
                Output.note("warning: cannot read \(path): \(error)")
            }
        }
        table.print()
    }
}
