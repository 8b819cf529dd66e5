import KVClient
import KVEssentials
import KVProtocols
import KVSnapshot
import KVSystem

/// Keeps one command's undo file ahead of its writes.
///
/// A write must be conditional on the version that was read, and run through `perform`. The file then has exactly the
/// record that the write replaces, even if the process is killed. A command with many writes calls `save` first,
/// because each difference from the file costs a sync.
package actor UndoRecorder {
    package enum Destination: Sendable {
        /// A new file. A failure to save stops the command.
        case file(String)
        /// The user's undo directory. After a failure to save, `mayContinue` gets a description of it, and decides.
        case directory(UndoMark, mayContinue: @Sendable (String) -> Bool)
    }

    /// How often a command tries to change a key before it gives up on saving it.
    static let maximumAttempts = 5
    static let contention = TransferError(.error, "other clients keep changing the same keys")
    static let tooLarge = TransferError(
        .error, "the keys and values exceed \(UndoFile.maximumBytes >> 20) MiB; `kv snapshot save` has no limit")
    package static let redis = TransferError(
        .error, "the change includes a Redis database or a large collection, which only `kv snapshot save` can save")

    let context: TransferContext
    private let command: String
    private let destination: Destination
    private var head: SnapshotHead?
    private var file: UndoFileWriter?
    /// The changes that have taken effect, or may have.
    private var sent: [Key: UndoChange] = [:]
    private var stopReason: TransferError?
    private(set) var isSaving = true

    package init(command: String, _ context: TransferContext, to destination: Destination) {
        self.command = command
        self.context = context
        self.destination = destination
    }

    /// Stops saving, after which the command continues without conditions.
    /// - Throws: instead, if the command must not continue.
    package func giveUp(_ error: any Error) throws(TransferError) {
        guard isSaving else { return }
        if stopReason == nil { stopReason = reasonToStop(after: TransferError(converting: error)) }
        if let stopReason { throw stopReason }
        isSaving = false
        dropUnsentChanges(keepsEmptyFile: false)
    }

    private func reasonToStop(after failure: TransferError) -> TransferError? {
        let effect: String = sent.isEmpty ? "nothing was changed" : "no further key was changed"
        guard case .directory(let mark, let mayContinue) = destination else {
            return TransferError(
                failure.code == .noQuorum ? .noQuorum : .error,
                "\(effect), because --undo-file cannot be saved: \(failure.message)")
        }
        // If the cluster has rejected a read, it would reject the write too, unless that repairs a key or frees space.
        let isFromCluster: Bool = failure.hadNoEffect || failure.isTransient || failure.problemCode != nil
        if isFromCluster, !failure.isDiskFull, failure.problemCode != "storage_failed" { return failure }
        context.endProgress()
        guard mayContinue("\(sent.isEmpty ? "this" : "the rest of this") change cannot be undone: \(failure.message)")
        else { return TransferError(.error, "\(effect); to continue without the question, add --no-undo") }
        // The file is about to lack a part of the change.
        do { if !sent.isEmpty { _ = try mark.directory.beginWrite(mark.command) } } catch {
            return TransferError(converting: error)
        }
        return nil
    }

    /// Makes the changes durable in the file, or gives up.
    func save(_ changes: [UndoChange]) async throws(TransferError) {
        do {
            if head == nil, try canSave() { head = try await fetchHead() }
            guard try canSave(), let head else { return }
            let now: UInt64 = context.now
            let differences: [UndoChange] = changes.filter { file?.covers($0, now: now) != true }
            guard !differences.contains(where: \.isPartOfRedisStructure) else { throw Self.redis }
            if file == nil, let path = try makePath(keyCount: differences.count) {
                file = UndoFileWriter(path: path, command: command, head)
            }
            try file?.add(differences)
            // Concurrent writes add their differences now, and share one sync.
            if !differences.isEmpty { await Task.yield() }
            if try canSave() { try file?.flush() }
        } catch {
            try giveUp(error)
        }
    }

    private func canSave() throws(TransferError) -> Bool {
        if let stopReason { throw stopReason }
        return isSaving
    }

    private func fetchHead() async throws -> SnapshotHead {
        try await context.readClusterTime()
        let identity: ServerHealth = try await context.store.identity()
        guard let id = identity.clusterID else { throw TransferError(.error, "the server reports no cluster ID") }
        // Every release rejects `restore --replace` for this source. That would delete all the other keys.
        var head = SnapshotHead(source: .node, name: identity.cluster, createdAt: Clocks.wallMilliseconds())
        head.clusterID = id
        return head
    }

    /// Returns `nil` if no file is needed yet. A script can pass its file to `kv undo` after any success.
    private func makePath(keyCount: Int) throws -> String? {
        switch destination {
        case .file(let path): path
        case .directory(let mark, _): keyCount == 0 ? nil : try mark.directory.makePath(keyCount: keyCount)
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
                (error as? StoreError)?.mayHaveHappened ?? (TransferError(converting: error).code == .outcomeUnknown)
            if !mayHaveHappened { await cancel(changes, restoring: earlier) }
            throw error
        }
        if earlier.contains(where: { $0 != nil }) { await confirm(changes) }
        return true
    }

    /// Like the other `perform`, for independent writes.
    /// - Parameter writes: one for each change.
    nonisolated func perform(_ changes: [UndoChange], as writes: [ConditionalWrite], in store: StoreClient) async throws
        -> [ConditionalWrite.Result]
    {
        let earlier: [UndoChange?]? = try await begin(changes)
        let results: [ConditionalWrite.Result] = await store.write(writes)
        if let earlier { await settle(changes, results, earlier) }
        return results
    }

    private func settle(_ changes: [UndoChange], _ results: [ConditionalWrite.Result], _ earlier: [UndoChange?]) {
        for (index, result) in results.enumerated() {
            switch result {
            case .applied: confirm([changes[index]])
            case .failed(let error) where error.mayHaveHappened: break
            case .failed, .notSent: cancel([changes[index]], restoring: [earlier[index]])
            }
        }
    }

    /// - Returns: the keys' earlier entries in `sent`; `nil` if the changes are not saved.
    private func begin(_ changes: [UndoChange]) async throws(TransferError) -> [UndoChange?]? {
        let earlier: [UndoChange?] = changes.map { sent[$0.key] }
        let merged: [UndoChange] = zip(changes, earlier).map { change, earlier in
            // If the command replaces its own write, keep the value from before that write.
            guard let earlier, earlier.isResult(change.before, now: context.now) else { return change }
            var merged = UndoChange(key: change.key, before: earlier.before, after: change.after)
            merged.after?.earlierSHA256 = change.before.map { SHA256.hexDigest($0.bytes) }
            return merged
        }
        try await save(merged)
        guard isSaving else { return nil }
        for change in merged { sent[change.key] = change }
        return earlier
    }

    private func confirm(_ changes: [UndoChange]) {
        for change in changes { sent[change.key]?.after?.earlierSHA256 = nil }
    }

    private func cancel(_ changes: [UndoChange], restoring earlier: [UndoChange?]) {
        for (change, earlier) in zip(changes, earlier) { sent[change.key] = earlier }
    }

    /// Replaces an estimated expiry with the server's. If this read fails, `kv undo` still works with the estimate.
    /// - Parameter version: that of the command's write, if known. It tells the write from another client's renewal.
    func readExpiry(of key: Key, version: String?) async {
        guard let change = sent[key], change.after?.isEstimate == true,
            let entry = try? await context.get(key.description)?.entry(),
            version.map({ $0 == "\(entry.version)" }) ?? change.isResult(.init(entry), now: context.now)
        else { return }
        sent[key]?.after = UndoHead.Written(entry.value, expiresAt: entry.expiresAt ?? 0, isExact: true)
    }

    /// Completes the file. The command's result does not depend on this.
    /// - Returns: the number of keys in the file, and its path unless it is the default of `kv undo`.
    package func finish(succeeded: Bool) -> (keyCount: Int, path: String?) {
        guard case .directory(let mark, _) = destination else {
            dropUnsentChanges(keepsEmptyFile: succeeded)
            return (sent.count, file?.path)
        }
        dropUnsentChanges(keepsEmptyFile: false)
        guard isSaving, !sent.isEmpty else { return (sent.count, file?.path) }
        do { try mark.entry?.delete() } catch { context.warn(error.message) }
        return (sent.count, nil)
    }

    /// Keeps `kv undo` from reversing another client's change that merely equals one that this command had planned.
    private func dropUnsentChanges(keepsEmptyFile: Bool) {
        guard let path = file?.path, file?.exists == true else { return }
        do {
            if sent.isEmpty, !keepsEmptyFile { try file?.delete() } else { try file?.replace(with: sent) }
        } catch {
            context.warn(
                "\(path) may also list keys that were not changed: \(TransferError(converting: error).message)")
        }
    }
}
