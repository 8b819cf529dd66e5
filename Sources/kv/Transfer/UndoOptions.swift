import ArgumentParser
import Glibc
import KVEssentials
import KVServer

/// The options of the commands that `kv undo` can reverse.
struct UndoOptions: ParsableArguments {
    @Flag(help: "Do not save the replaced values for `kv undo`. At a terminal, they are saved, or the command asks.")
    var noUndo = false

    @Option(
        help: ArgumentHelp(
            "Save the replaced values in this new file, and fail if that is impossible.", valueName: "file"),
        completion: .file())
    var undoFile: String?

    func validate() throws {
        guard let undoFile else { return }
        guard !noUndo else { throw ValidationError("--no-undo and --undo-file cannot be combined") }
        guard !["", "-"].contains(undoFile) else { throw ValidationError("--undo-file needs the name of a file") }
    }

    private var savesByDefault: Bool {
        let setting: String = TargetOptions.environmentVariable("KV_UNDO")?.lowercased() ?? ""
        return !noUndo && !["off", "0", "false", "no"].contains(setting)
            && (Terminal.Stream.output.isTerminal || Terminal.Stream.error.isTerminal)
    }

    /// Runs a command with its recorder, or with `nil` if nothing is to be saved.
    /// - Parameters:
    ///   - command: the arguments that identify the command, without any value.
    ///   - replacesValues: if `false`, only `--undo-file` makes the command save.
    func run(
        _ command: [String], _ context: TransferContext, _ target: TargetOptions, replacesValues: Bool = true,
        _ body: (UndoRecorder?) async throws -> Void
    ) async throws {
        guard let destination = try destination(replacesValues: replacesValues) else { return try await body(nil) }
        let recorder = UndoRecorder(
            command: (["kv"] + command).map(Wording.shellQuoted).joined(separator: " "), context, to: destination)
        do { try await body(recorder) } catch {
            report(await recorder.finish(succeeded: false), target)
            throw error
        }
        report(await recorder.finish(succeeded: true), target)
    }

    private func destination(replacesValues: Bool) throws(CommandFailure) -> UndoRecorder.Destination? {
        if let undoFile {
            try OutputLocation.check(undoFile)
            guard access(undoFile, F_OK) != 0 else {
                throw CommandFailure(
                    .error, "nothing was changed, because \(undoFile) already exists; choose another name")
            }
            return .file(undoFile)
        }
        guard replacesValues, savesByDefault, let mark = WriteCommands.mark else { return nil }
        return .directory(mark) { problem in
            if let isConfirmed = Question.ask("warning: \(problem). Continue?") { return isConfirmed }
            Output.note("warning: \(problem)")
            return true
        }
    }

    private func report(_ saved: (keyCount: Int, path: String?), _ target: TargetOptions) {
        guard saved.keyCount > 0 else { return }
        let undo: String = target.addingURL("kv undo" + (saved.path.map { " \(Wording.shellQuoted($0))" } ?? ""))
        Output.note("saved the previous state of \(counted(saved.keyCount, "key")); `\(undo)` restores it")
    }
}
