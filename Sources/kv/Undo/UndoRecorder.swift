import FoundationEssentials
import KVClient
import KVEssentials
import KVProtocols
import KVServer
import KVSnapshot

/// Keeps one command's undo file ahead of its writes.
///
/// A write must be conditional on the version that was read, and run through `perform`. The file then has exactly the
/// record that the write replaces, even if the process is killed. A command with many writes calls `save` first,
/// because each difference from the file rewrites the whole file.
actor UndoRecorder {
    /// How often a command tries to change a key before it gives up on saving it.
    static let maximumAttempts = 5
    static let contention = CommandFailure(.error, "other clients keep changing the same keys")
    static let tooLarge = CommandFailure(
        .error, "the keys and values exceed \(UndoFile.maximumBytes >> 20) MiB; `kv snapshot save` has no limit")
    static let redis = CommandFailure(
        .error, "the change includes a Redis database or a large collection, which only `kv snapshot save` can save")
    /// The time spent on writing the file beyond which further differences count as contention.
    private static let maximumWritingTime = Duration.seconds(60)

    let reader: KeyReader
    private let command: String
    private let namedPath: String?
    private var path: String?
    private var head: SnapshotHead?
    /// The content of the file; `nil` until it exists.
    private var saved: [Key: UndoChange]?
    /// The changes that have taken effect, or may have.
    private var sent: [Key: UndoChange] = [:]
    private var writingTime = Duration.zero
    private var stopReason: CommandFailure?
    private var delayedWarning: String?
    private(set) var isSaving = true

    /// - Parameter namedPath: the argument of `--undo-file`. With it, a failure to save stops the command.
    init(command: String, _ reader: KeyReader, namedPath: String?) {
        self.command = command
        self.reader = reader
        self.namedPath = namedPath
    }

    /// Writes an empty file. If the command is interrupted or cannot save, that keeps `kv undo --yes` from reversing
    /// an earlier command instead.
    func start() {
        // The first `save` meets the same error, and reports it.
        if namedPath == nil { try? write([:]) }
    }

    /// Stops saving, after which the command continues without conditions.
    /// - Throws: instead, if the user has named the file.
    func giveUp(_ error: any Error) throws(CommandFailure) {
        let failure: CommandFailure = CommandFailure(error) ?? CommandFailure(.error, "\(error)")
        guard namedPath == nil else {
            let effect: String = sent.isEmpty ? "nothing was changed" : "no further key was changed"
            let reason: CommandFailure =
                stopReason
                ?? CommandFailure(
                    failure.code == .noQuorum ? .noQuorum : .error,
                    "\(effect), because --undo-file cannot be saved: \(failure.message)")
            stopReason = reason
            throw reason
        }
        guard exchange(&isSaving, with: false) else { return }
        let warning =
            "warning: \(sent.isEmpty ? "this" : "the rest of this") change cannot be undone: \(failure.message)"
        // If a read has failed, the write will probably fail too, with the same message.
        if failure.hadNoEffect || failure.isTransient || failure.problemCode != nil {
            delayedWarning = warning
        } else {
            Output.note(warning)
        }
        dropUnsentChanges(keepsEmptyFile: true)
    }

    /// Makes the changes durable in the file, or gives up.
    func save(_ changes: [UndoChange]) async throws(CommandFailure) {
        guard isSaving else { return }
        do {
            if head == nil {
                let identity: ServerHealth = try await reader.client.fetchIdentity()
                guard let id = identity.clusterID else {
                    throw CommandFailure(.error, "the server reports no cluster ID")
                }
                head = UndoFile.makeHead(cluster: identity.cluster, clusterID: id)
            }
            let differences: [UndoChange] = changes.filter { saved?[$0.key] != $0 }
            guard !differences.isEmpty || saved == nil && namedPath != nil else { return }
            guard !differences.contains(where: \.isPartOfRedisStructure) else { throw Self.redis }
            guard writingTime < Self.maximumWritingTime else { throw Self.contention }
            try write((saved ?? [:]).merging(differences.map { ($0.key, $0) }) { $1 })
        } catch {
            try giveUp(error)
        }
    }

    /// Saves the changes, and then runs the conditional write that makes them.
    /// - Parameter write: returns `false` if its condition has failed.
    nonisolated func perform(_ changes: [UndoChange], _ write: () async throws -> Bool) async throws -> Bool {
        guard let earlier = try await begin(changes) else { return try await write() }
        do {
            guard try await write() else {
                await cancel(changes, restoring: earlier)
                return false
            }
        } catch {
            let mayHaveHappened: Bool =
                (error as? StoreError)?.mayHaveHappened ?? (CommandFailure(error)?.code == .outcomeUnknown)
            if !mayHaveHappened { await cancel(changes, restoring: earlier) }
            throw error
        }
        return true
    }

    /// - Returns: the keys' earlier entries in `sent`; `nil` if the changes are not saved.
    private func begin(_ changes: [UndoChange]) async throws(CommandFailure) -> [UndoChange?]? {
        let earlier: [UndoChange?] = changes.map { sent[$0.key] }
        let merged: [UndoChange] = zip(changes, earlier).map { change, earlier in
            // If the command replaces its own write, keep the value from before that write.
            guard let earlier, earlier.isResult(change.before, now: WallClock.milliseconds()) else { return change }
            return UndoChange(key: change.key, before: earlier.before, after: change.after)
        }
        try await save(merged)
        guard isSaving else { return nil }
        for change in merged { sent[change.key] = change }
        return earlier
    }

    private func cancel(_ changes: [UndoChange], restoring earlier: [UndoChange?]) {
        for (change, earlier) in zip(changes, earlier) { sent[change.key] = earlier }
    }

    /// Replaces an estimated expiry with the server's. If this read fails, `kv undo` still works with the estimate.
    /// - Parameter version: that of the command's write, if known. It tells the write from another client's renewal.
    func readExpiry(of key: Key, version: String? = nil) async {
        guard let change = sent[key], change.after?.isEstimate == true,
            let entry = try? await reader.get(key.description)?.entry(),
            version.map({ $0 == "\(entry.version)" }) ?? change.isResult(.init(entry), now: WallClock.milliseconds())
        else { return }
        sent[key]?.after = UndoHead.Written(entry.value, expiresAt: entry.expiresAt ?? 0, isExact: true)
    }

    /// Completes the file, and prints what it holds. The command's result does not depend on this.
    func finish(after error: (any Error)?) {
        let hasChanged: Bool = !sent.isEmpty || error.map { CommandFailure($0)?.code == .outcomeUnknown } ?? true
        if let delayedWarning, hasChanged { Output.note(delayedWarning) }
        // A script can pass its file to `kv undo` after any success.
        dropUnsentChanges(keepsEmptyFile: namedPath == nil ? !isSaving && hasChanged : error == nil)
        guard !sent.isEmpty else { return }
        let undo: String = reader.target.addingURL("kv undo" + (namedPath.map { " \(Wording.shellQuoted($0))" } ?? ""))
        Output.note("saved the previous state of \(counted(sent.count, "key")); `\(undo)` restores it")
    }

    /// Keeps `kv undo` from reversing another client's change that merely equals one that this command had planned.
    private func dropUnsentChanges(keepsEmptyFile: Bool) {
        guard let path, saved != nil else { return }
        do {
            if sent.isEmpty, !keepsEmptyFile {
                try FileManager.default.removeItem(atPath: path)
                saved = nil
            } else if saved != sent {
                try write(sent)
            }
        } catch {
            Output.note(
                "warning: \(path) may also list keys that were not changed: \(CommandFailure(error)?.message ?? "")")
        }
    }

    private func write(_ changes: [Key: UndoChange]) throws {
        let head: SnapshotHead = head ?? UndoFile.makeHead(cluster: "", clusterID: "")
        guard changes.values.reduce(0, { $0 + $1.size }) <= UndoFile.maximumBytes else { throw Self.tooLarge }
        let path: String = try self.path ?? namedPath ?? UndoDirectory().makePath()
        self.path = path
        writingTime += try ContinuousClock().measure {
            try UndoFile.write(Array(changes.values), of: command, head, to: path)
        }
        saved = changes
    }
}
