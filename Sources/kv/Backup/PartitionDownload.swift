import KVClient
import KVSnapshot

/// Fetches point-in-time copies of partitions. If a scan is interrupted, it starts that partition over.
struct PartitionDownload {
    private static let maximumAttempts = 20

    let client: CommandClient
    let target: TargetOptions
    let prefix: String?
    let temporaryDirectory: String
    let retry: Retry
    /// Whether to print a message when a scan restarts. Restarts are routine during a restore, because raising the
    /// target's key versions (see `RestoreFloor`) causes elections.
    var reportsRestarts = true

    /// Downloads one partition.
    /// - Parameter progress: receives the number of records that the current attempt has fetched.
    /// - Returns: the backup pages, and the ballot counter (the first component) of the versions that the partition
    ///   currently assigns.
    func fetch(_ partition: Int, progress: (UInt64) -> Void) async throws -> (pages: PageSpool, counter: UInt64?) {
        var cause = ""
        for _ in 0..<Self.maximumAttempts {
            if reportsRestarts, !cause.isEmpty { Output.note("restarting partition \(partition): \(cause)") }
            let spool = PageSpool(directory: temporaryDirectory)
            let lastHeader = try await scan(partition, into: spool, progress: progress)
            if lastHeader.state == .complete { return (spool, lastHeader.counter) }
            cause =
                lastHeader.state == .overflowed
                ? "its keys were overwritten faster than they were downloaded"
                : "its leader changed or its scan was interrupted"
        }
        throw CommandFailure(
            .noQuorum,
            "cannot save partition \(partition) after \(Self.maximumAttempts) attempts: \(cause); check `kv status`, "
                + "or use a faster connection to the cluster")
    }

    /// Runs one scan of the partition, and returns the header of its last page.
    private func scan(_ partition: Int, into spool: PageSpool, progress: (UInt64) -> Void) async throws
        -> BackupPage.Header
    {
        let id = String(Int.random(in: 0...Int.max))
        var cursor: String?
        var records: UInt64 = 0
        while true {
            let path = target.pathWithQuery(
                "/backup/page", [("partition", String(partition)), ("id", id), ("prefix", prefix), ("cursor", cursor)])
            let body = try await retry.run {
                "cannot save a complete snapshot: \($0); run `kv status` for details. Without a quorum, `kv snapshot save "
                    + "--node NAME` can still save the replicas of one node"
            } _: {
                try await client.request(.get, path).body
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
