import KVClient
import KVDocuments
import KVEssentials
import KVProtocols
package import KVSnapshot
import KVSystem

/// Saves a snapshot of a cluster, or of the replicas of one node if the context's client is directed at a node.
package struct SnapshotSave {
    private typealias Saved = (end: SnapshotEnd, gaps: SnapshotGaps)

    /// How long the request for a page of keys is retried while a partition is unavailable.
    private static let retryTimeout = Duration.seconds(30)

    private let context: TransferContext
    private let prefix: String?
    private let temporaryDirectory: String?
    private var node: String? { context.store.node }

    /// - Parameter temporaryDirectory: defaults to that of the output.
    package init(_ context: TransferContext, prefix: String? = nil, temporaryDirectory: String? = nil) {
        self.context = context
        self.prefix = prefix
        self.temporaryDirectory = temporaryDirectory
    }

    /// Writes the snapshot and finishes the output. After an error, the caller abandons the output.
    /// - Throws: also if the snapshot has gaps, in which case it is kept, but replaces no file.
    package func run(to output: SnapshotOutput) async throws -> SnapshotEnd {
        let (end, gaps): Saved = try await saveFromCluster(to: output)
        let failure: TransferError? = try output.finish(despite: gaps.failure)
        await SnapshotReport(context: context).send(
            "save", outcome: failure == nil ? .ok : .failed,
            [("keys", String(end.records)), ("bytes", String(end.bytes)), ("prefix", prefix), ("node", node)])
        if let failure { throw failure }
        return end
    }

    private func saveFromCluster(to output: SnapshotOutput) async throws -> Saved {
        let health = try await context.fetch("/health", as: ServerHealth.self)
        var head = SnapshotHead(
            source: node == nil ? .cluster : .node, name: node ?? health.cluster, createdAt: Clocks.wallMilliseconds(),
            prefix: prefix ?? "")
        head.clusterID = health.clusterID
        guard node == nil else { return (try await saveListing(head, to: output), SnapshotGaps(prefix: head.prefix)) }
        if head.prefix.isEmpty { head.tokens = try await SnapshotTokens(context).fetch() }
        return try await savePartitions(head, to: output)
    }

    private func savePartitions(_ head: SnapshotHead, to output: SnapshotOutput) async throws -> Saved {
        let directory: String = temporaryDirectory ?? output.temporaryDirectory
        var download = try await ClusterDownload(context, prefix: prefix, temporaryDirectory: directory, stage: .saving)
        var (head, gaps): (SnapshotHead, SnapshotGaps) = (head, SnapshotGaps(prefix: head.prefix))
        // Only the second check reports that it has failed.
        let lostBefore: [Int] = await PartitionLoss.fetch(through: TransferContext(context.store))?.partitions ?? []
        if lostBefore.contains(where: download.partitions.contains) { head.lostPartitions = lostBefore }
        let stream = SnapshotStream(head, isOneMoment: download.isOneMoment, to: output, temporaryDirectory: directory)
        try await download.run(to: stream)
        // The download waits for an unavailable partition, which a recovery may then bring back empty.
        let lostAfter: [Int] = await PartitionLoss.fetch(through: context)?.partitions ?? []
        gaps.lostPartitions = Set(lostBefore + lostAfter).filter(download.partitions.contains).sorted()
        gaps.roots = download.markedRoots
        if let database = try await flushedDatabase(around: head.prefix) {
            gaps.roots.withDependentRecords.insert(database)
        }
        return (try await stream.finish(), gaps)
    }

    /// The Redis database that the prefix selects a part of, if a flush or a swap has moved its keys to other prefixes.
    private func flushedDatabase(around prefix: String) async throws -> String? {
        guard let database = RedisRecordName(prefix)?.database, database != prefix else { return nil }
        do {
            return try await RedisDatabases(context: context).rootRecord(of: database).map { _ in database }
        } catch let failure as TransferError where failure.httpStatus == 403 {
            // The token is limited to keys of an HTTP client that only look like Redis's.
            return nil
        }
    }

    /// Saves one node's keys by listing them page by page, which does not give a point-in-time copy.
    private func saveListing(
        _ head: SnapshotHead, to output: SnapshotOutput
    ) async throws -> SnapshotEnd {
        var writer = try SnapshotWriter(head, write: output.write)
        defer { context.endProgress() }
        var cursor: String?
        repeat {
            let page = try await fetchPage(after: cursor)
            for entry in page.keys { try Self.add(entry, to: &writer) }
            context.progress(.saving, writer.counts.records)
            cursor = page.nextCursor
        } while cursor != nil
        return try writer.finish()
    }

    private func fetchPage(after cursor: String?) async throws -> KeysDocument {
        let query: TransferContext.Query = [
            ("prefix", prefix), ("limit", String(TransferContext.keysPerPage)), ("cursor", cursor), ("values", "true"),
            ("node", node), ("consistency", "local"),
        ]
        return try await Self.fetchCompletePage(Retry(for: Self.retryTimeout)) {
            try await context.fetch("/keys", query, as: KeysDocument.self)
        }
    }

    /// Fetches a complete page. The request is repeated if a partition could not be listed.
    static func fetchCompletePage(_ retry: Retry, fetchPage: () async throws -> KeysDocument) async throws
        -> KeysDocument
    {
        try await retry.run {
            "cannot save a complete snapshot: \($0); run `kv status` for details"
        } _: {
            let page = try await fetchPage()
            guard page.incomplete.isEmpty else {
                throw TransferError(
                    .noQuorum, "\(counted(page.incomplete.count, "partition")) could not be listed", isTransient: true)
            }
            return page
        }
    }

    private static func add(_ entry: EntryDocument, to writer: inout SnapshotWriter) throws {
        guard let version = KVProtocols.Version(entry.version), let value = entry.bytes else {
            throw TransferError(
                .error,
                "cannot parse the response for the key \(entry.key); check that the server version is compatible")
        }
        let key = try Key(entry.key)
        try writer.add(
            key, Record(key: key, version: version, value: value, expiresAt: entry.expiresAt ?? 0))
    }
}
