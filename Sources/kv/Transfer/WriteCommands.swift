import ArgumentParser
import KVSystem
import Synchronization

/// Applies the rule of `kv undo` to every command: one that may write keys first leaves a mark in the undo directory,
/// which only a complete undo file supersedes.
enum WriteCommands {
    private static let runningMark = Mutex<UndoMark?>(nil)

    /// The mark of the running command.
    static var mark: UndoMark? { runningMark.locked { $0 } }

    static func deleteExpiredUndoFiles() {
        do { try UndoDirectory().deleteExpiredFiles() } catch {
            Output.note("warning: expired undo files remain: \(TransferError(converting: error).message)")
        }
    }

    static func begin(_ command: any ParsableCommand) {
        if mayWrite(command) { leaveMark(of: type(of: command)) }
    }

    static func end() { warningOfFailure { try mark?.deleteEarlierMarks() } }

    /// Records a command whose arguments were rejected as one that failed, because its user may run `kv undo` next.
    static func recordRejected(_ arguments: [String]) {
        guard let command = Invocation.command(namedBy: arguments), isWriter(command) else { return }
        leaveMark(of: command)
        end()
    }

    private static func leaveMark(of command: any ParsableCommand.Type) {
        let name: String = Invocation.name(of: command)
        var mark = UndoMark(directory: UndoDirectory(), command: name)
        warningOfFailure { mark = try UndoDirectory().beginWrite(name) }
        runningMark.locked { [mark] in $0 = mark }
    }

    private static func isWriter(_ command: any ParsableCommand.Type) -> Bool {
        let writers: [any ParsableCommand.Type] = [
            Put.self, Increment.self, Lock.self, RunSession.self, BenchCluster.self, Delete.self, TimeToLive.self,
            Transact.self, Import.self, RestoreSnapshot.self,
        ]
        return writers.contains { $0 == command }
    }

    private static func mayWrite(_ command: any ParsableCommand) -> Bool {
        switch command {
        case let command as Delete: !command.dryRun
        case let command as TimeToLive: command.remove || command.duration != nil
        case let command as Transact: command.mayWrite
        case let command as Import: !command.dryRun
        case let command as RestoreSnapshot: !command.dryRun && (command.yes || !command.replace)
        case let command as Undo: command.skipsCommands
        default: isWriter(type(of: command))
        }
    }

    /// A state directory on a read-only disk must not stop a write. `kv undo` rejects such a directory.
    private static func warningOfFailure(_ body: () throws -> Void) {
        do { try body() } catch {
            Output.note(
                "warning: cannot record this command for `kv undo`: \(TransferError(converting: error).message)")
        }
    }
}

extension Transact {
    fileprivate var mayWrite: Bool { file != nil || ![put, putFile, incr, del].allSatisfy(\.isEmpty) }
}

extension Undo {
    /// Whether this reverses a file other than the last command's. Otherwise, the next run steps back one more command.
    fileprivate var skipsCommands: Bool {
        guard let file, !dryRun else { return false }
        return !UndoDirectory().isLastCommands(file)
    }
}
