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
        guard let name = name(ifWriting: command) else { return }
        var mark = UndoMark(directory: UndoDirectory(), command: name)
        warningOfFailure { mark = try UndoDirectory().beginWrite(name) }
        runningMark.locked { [mark] in $0 = mark }
    }

    static func end() { warningOfFailure { try mark?.deleteEarlierMarks() } }

    private static func name(ifWriting command: any ParsableCommand) -> String? {
        switch command {
        case is Put: "put"
        case is Increment: "incr"
        case is Lock: "lock"
        case is RunSession: "session"
        case is BenchCluster: "bench cluster"
        case let command as Delete where !command.dryRun: "del"
        case let command as TimeToLive where command.remove || command.duration != nil: "ttl"
        case let command as Transact where command.mayWrite: "txn"
        case let command as Import where !command.dryRun: "import"
        case let command as RestoreSnapshot where !command.dryRun && (command.yes || !command.replace):
            "snapshot restore"
        case let command as Undo where command.skipsCommands: "undo"
        default: nil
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
