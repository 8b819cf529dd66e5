public import KVClient
import KVSnapshot

/// What a saved snapshot holds.
public struct SnapshotSummary: Hashable, Sendable {
    public let keyCount: Int
    /// The total length of the keys and values.
    public let byteCount: Int
}

extension StoreClient {
    /// Saves a snapshot of the cluster, as `kv snapshot save` does. Writes continue while it is saved.
    ///
    /// The file gets its name only when it is complete and durable, and only its owner can read it. It includes the
    /// cluster's tokens if the client connects over HTTP with an admin token, and `prefix` is `nil`.
    ///
    /// `timeout` applies to each request, and the call waits up to 30 seconds for an unavailable partition. It blocks
    /// one thread while it writes to the file. Cancelling the task stops it.
    /// - Parameters:
    ///   - path: a file outside the nodes' data directories. Large temporary files are created next to it.
    ///   - prefix: saves only the keys with this prefix.
    ///   - replacing: whether an existing file is replaced. Otherwise it is an error.
    ///   - progress: receives progress and warnings, on any thread.
    /// - Throws: `TransferError`, with the code `noQuorum` if a partition stays unavailable. An existing file is then
    ///   unchanged. If the snapshot was saved but cannot restore everything, for example because a recovery has lost
    ///   partitions, it is kept, and the error says what it lacks. It then replaces no file: if `path` exists, it gets
    ///   an unused name such as `PATH.incomplete`, which the error gives.
    @discardableResult public func saveSnapshot(
        to path: String, prefix: String? = nil, replacing: Bool = false,
        progress: @escaping @Sendable (TransferEvent) -> Void = { _ in }
    ) async throws(TransferError) -> SnapshotSummary {
        let output = try SnapshotOutput(path, replacing: replacing)
        do {
            let end = try await SnapshotSave(TransferContext(self, report: progress), prefix: prefix).run(to: output)
            return SnapshotSummary(keyCount: Int(clamping: end.records), byteCount: Int(clamping: end.bytes))
        } catch {
            output.abandon()
            throw TransferError(converting: error)
        }
    }
}
