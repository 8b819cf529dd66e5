import KVClient
import KVSnapshot

/// Fetches point-in-time copies of partitions. If a scan is interrupted, it starts that partition over.
struct PartitionDownload {
    private static let maximumAttempts = 20

    let context: TransferContext
    let prefix: String?
    let temporaryDirectory: String
    let retry: Retry
    /// Whether to report when a scan restarts. Restarts are routine during a restore, because raising the
    /// target's key versions (see `RestoreFloor`) causes elections.
    var reportsRestarts = true

    /// Downloads one partition.
    /// - Parameter progress: receives the number of records that the current attempt has fetched.
    /// - Returns: the backup pages, and the ballot counter (the first component) of the versions that the partition
    ///   currently assigns.
    func fetch(_ partition: Int, progress: (UInt64) -> Void) async throws -> (pages: PageSpool, counter: UInt64?) {
        var cause = ""
        for _ in 0..<Self.maximumAttempts {
            let spool = PageSpool(directory: temporaryDirectory)
            let lastHeader = try await scan(partition, into: spool, progress: progress)
            if lastHeader.state == .complete { return (spool, lastHeader.counter) }
            if reportsRestarts { context.noteRestart(of: partition, lastHeader.state, discardedBytes: spool.byteCount) }
            cause = Self.cause(of: lastHeader.state)
        }
        throw TransferError(
            .noQuorum,
            "cannot save partition \(partition) after \(Self.maximumAttempts) attempts: \(cause); check `kv status`, "
                + "or use a faster connection to the cluster")
    }

    /// Why a scan that ended in this state has to restart.
    static func cause(of state: BackupPage.State) -> String {
        state == .overflowed
            ? "its keys were overwritten faster than they were downloaded"
            : "its leader changed or its scan was interrupted"
    }

    static func unavailableMessage(_ cause: String) -> String {
        "cannot get a complete copy: \(cause); run `kv status` for details. Without a quorum, `kv snapshot save "
            + "--node NAME` can still save the replicas of one node"
    }

    /// Runs one scan of the partition, and returns the header of its last page.
    private func scan(_ partition: Int, into spool: PageSpool, progress: (UInt64) -> Void) async throws
        -> BackupPage.Header
    {
        let id = String(Int.random(in: 0...Int.max))
        var cursor: String?
        var records: UInt64 = 0
        while true {
            let query = [("partition", String(partition)), ("id", id), ("prefix", prefix), ("cursor", cursor)]
            let body = try await retry.run(timeoutMessage: Self.unavailableMessage) {
                try await context.request(.get, "/backup/page", query).body
            }
            let header = try BackupPage(body).header
            if header.records > 0 { try spool.append(body) }
            guard header.state == .more else { return header }
            records &+= UInt64(header.records)
            progress(records)
            cursor = header.cursor
        }
    }
}

extension TransferContext {
    /// Explains why a download takes longer. Elections are routine, so a copy that is quick to repeat gets no note.
    func noteRestart(of partition: Int, _ state: BackupPage.State, discardedBytes: Int) {
        guard discardedBytes >= 1 << 20 else { return }
        note("restarting partition \(partition): \(PartitionDownload.cause(of: state))")
    }
}
