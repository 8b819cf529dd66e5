public import KVClient

extension StoreClient {
    /// Restores a snapshot into the cluster, as `kv snapshot restore` does.
    ///
    /// The whole file is verified before the first write. Restored keys keep their expiry times, and are durable on
    /// return. They get versions above those of the snapshot's cluster, which needs write permission for all keys, and
    /// every partition. A restore is not atomic: stop other writers, and repeat the call to finish an interrupted one.
    /// It keeps a hash of each key in memory, and needs space in `TMPDIR` for a pipe and for the largest partition.
    /// - Parameters:
    ///   - path: a file or a named pipe.
    ///   - mode: what to do with keys that differ from the snapshot's, or that it lacks.
    ///   - prefix: restores only these keys. Defaults to the prefix that the snapshot was saved with.
    ///   - restoresTokens: whether to add the snapshot's tokens and revocations, which needs an admin token. With `nil`
    ///     and no `prefix`, the revocations are added, and so are the tokens if the cluster has one of them.
    ///   - progress: may be called from several tasks concurrently.
    /// - Throws: `.preconditionFailed` if `.strict` has changed nothing, if `.keep` has kept other values, or if
    ///   another client changed a key during the restore. `.error` for a corrupt file or a missing permission.
    @discardableResult public func restoreSnapshot(
        from path: String, mode: RestoreMode = .strict, prefix: String? = nil, restoresTokens: Bool? = nil,
        progress: @escaping @Sendable (TransferEvent) -> Void = { _ in }
    ) async throws(TransferError) -> RestoreCounts {
        guard prefix != "" else { throw TransferError(.error, "the prefix is empty; to restore every key, pass nil") }
        do {
            var restore = SnapshotRestore(try SnapshotInput(path), into: TransferContext(self, report: progress))
            (restore.mode, restore.prefix, restore.restoresTokens) = (mode, prefix, restoresTokens)
            return try await restore.prepare().run()
        } catch {
            throw TransferError(converting: error)
        }
    }
}
