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
            before that one. If the last command that writes keys saved nothing, such as `kv txn` or one in a script, \
            it fails; name a file to reverse an earlier one. If it is interrupted, run it again.

            Keys whose value or expiry has changed since are listed and kept, and the exit status is then 4. The next \
            run then tries the same command again.
            """)

    @OptionGroup var target: TargetOptions

    @Flag(help: "Reverse the change without asking.") var yes = false
    @Flag(help: "Only show the change.") var dryRun = false
    @Flag(help: "List the commands that can be reversed, newest first.") var list = false

    @Argument(help: "A file from --list or --undo-file. Defaults to the last command's.", completion: .file())
    var file: String?

    func validate() throws {
        guard !list || file == nil && !yes else { throw ValidationError("--list takes neither a file nor --yes") }
    }

    func run() async throws {
        if list { return try printList() }
        let path: String = try file ?? UndoDirectory().lastCommandsPath()
        let saved: UndoFile = try .read(path)
        // 0.6.0 wrote an empty file for such a command.
        guard !saved.changes.isEmpty || !UndoDirectory.mayContain(path) else {
            throw CommandFailure(
                .error,
                "`\(saved.command)` saved nothing: it was stopped before any change, or could not save the old values. "
                    + "To reverse an earlier command, choose its file from `kv undo --list`")
        }
        let context: TransferContext = try target.context()
        let identity: ServerHealth = try await context.store.identity()
        guard identity.clusterID == saved.head.clusterID else {
            throw CommandFailure(
                .error,
                "nothing was changed, because `\(saved.command)` ran in another cluster: \(saved.head.name) (ID "
                    + "\(saved.head.clusterID ?? "unknown")), not \(identity.cluster) (ID \(identity.clusterID ?? "unknown")). "
                    + "Set --url, or choose a file from `kv undo --list`")
        }
        Output.line(Terminal.printable("\(saved.command), at \(saved.head.createdText) in cluster \(saved.head.name)"))
        var reversal = try await UndoReversal(saved.changes, context)
        reversal.summary.print()
        if dryRun { return Output.note("dry run: nothing was changed") }
        if !yes { try confirm() }
        let count: Int = try await reversal.apply()
        Output.note("reversed the change of \(counted(count, "key"))")
        // With skipped keys the file stays pending, so that a retry does not go on to an earlier command.
        guard !reversal.skippedKeys.isEmpty else {
            if UndoDirectory.mayContain(path) { try UndoDirectory().markUndone(path) }
            return
        }
        for key in reversal.skippedKeys.sorted() { Output.note("skipped \(ImportReport.quoted(key.bytes))") }
        throw CommandFailure(
            .preconditionFailed,
            "kept \(counted(reversal.skippedKeys.count, "key")) that changed since; to see an old value, run "
                + "`kv snapshot get \(Wording.shellQuoted(path)) KEY`. To reverse an earlier command, name its file "
                + "from `kv undo --list`")
    }

    private func confirm() throws(CommandFailure) {
        guard isatty(STDIN_FILENO) == 1, let isConfirmed = Question.ask("Undo this?") else {
            throw CommandFailure(.error, "nothing was changed; to undo this, add --yes")
        }
        guard isConfirmed else { throw CommandFailure(.error, "nothing was changed") }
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
