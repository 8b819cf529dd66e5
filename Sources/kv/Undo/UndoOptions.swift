import ArgumentParser
import Glibc
import KVEssentials
import KVServer

/// The options of the commands that `kv undo` can reverse.
struct UndoOptions: ParsableArguments {
    @Flag(help: "Do not save the replaced values for `kv undo`. By default, they are saved at a terminal.")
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
        _ command: [String], _ reader: KeyReader, replacesValues: Bool = true,
        _ body: (UndoRecorder?) async throws -> Void
    ) async throws {
        guard undoFile != nil || replacesValues && savesByDefault else { return try await body(nil) }
        if let undoFile {
            guard access(undoFile, F_OK) != 0 else {
                throw CommandFailure(
                    .error, "nothing was changed, because \(undoFile) already exists; choose another name")
            }
            try OutputLocation.check(undoFile)
        }
        let recorder = UndoRecorder(
            command: (["kv"] + command).map(Wording.shellQuoted).joined(separator: " "), reader, namedPath: undoFile)
        await recorder.start()
        do { try await body(recorder) } catch {
            await recorder.finish(after: error)
            throw error
        }
        await recorder.finish(after: nil)
    }
}
