import ArgumentParser
import FoundationEssentials
import KVClient
import KVDocuments
import KVEssentials
import KVProtocols
import KVServer
import KVSnapshot
import KVStorage

/// `kv snapshot save`
struct SaveSnapshot: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "save", abstract: "Save a snapshot of a cluster, a node or a stopped node's data directory.",
        discussion: """
            A cluster snapshot contains a point-in-time copy of each partition, so it never contains part of a \
            transaction. Writes continue while it is saved. With an admin token and without --prefix, it also \
            contains the hashes of the cluster's tokens, and their revocations.

            With --node, the snapshot contains that node's replicas. With --data-dir, it contains a stopped node's \
            records, including tombstones and versions. Both can be stale and contain parts of transactions.
            """)

    /// How long the request for a page of keys is retried while a partition is unavailable.
    private static let retryTimeout = Duration.seconds(30)

    @OptionGroup var target: TargetOptions

    @Option(help: "Save only this node's replicas.")
    var node: String?

    @Option(
        name: .customLong("data-dir"),
        help: ArgumentHelp("Save this data directory of a stopped node.", valueName: "dir"), completion: .directory)
    var folder: String?

    @Option(help: ArgumentHelp("A backend option for --data-dir. Can be repeated.", valueName: "name=value"))
    var option: [String] = []

    @Option(help: .plugin("The backend's shared library, if --data-dir belongs to a plugin."), completion: .file())
    var plugin: String?

    @Option(help: "Save only keys with this prefix.")
    var prefix: String?

    @Option(
        help: ArgumentHelp(
            "Where to buffer partitions over 32 MiB. Defaults to the file's directory, or TMPDIR for a pipe.",
            valueName: "dir"), completion: .directory)
    var tempDir: String?

    @Flag(help: "Overwrite the file if it exists.")
    var force = false

    @Argument(help: "The file to write, or - for standard output.", completion: .file()) var file: String

    func validate() throws {
        try PrefixOptions.rejectEmpty(prefix)
        if folder == nil, plugin != nil { throw ValidationError("--plugin requires --data-dir") }
        if folder != nil, node != nil || prefix != nil {
            throw ValidationError(
                "--data-dir saves the whole directory and cannot be combined with --node or --prefix")
        }
    }

    func run() async throws {
        guard file != "-" || !Terminal.Stream.output.isTerminal else {
            throw ValidationError("cannot write a binary snapshot to a terminal; specify a file or redirect the output")
        }
        let output = try SnapshotOutput(file, replacing: force)
        let end: SnapshotEnd
        do {
            end = if let folder { try saveDirectory(folder, to: output) } else { try await saveFromCluster(to: output) }
            try output.finish()
        } catch {
            output.abandon()
            throw error
        }
        if folder == nil {
            await SnapshotReport(client: target.client(node: node), target: target).send(
                "save", outcome: .ok,
                [("keys", String(end.records)), ("bytes", String(end.bytes)), ("prefix", prefix), ("node", node)])
        }
        Output.note(
            """
            \(counted(end.records, "record")), \(end.bytes) bytes of keys and values, content \
            \(String(end.content, radix: 16))
            """)
    }

    private func saveDirectory(_ path: String, to output: SnapshotOutput) throws -> SnapshotEnd {
        let (location, partitions) = try BackendLocation.readExisting(path)
        let head = SnapshotHead(source: .folder, name: location.path, createdAt: WallClock.milliseconds())
        var writer = try SnapshotWriter(head, write: output.write)
        let bar = ProgressBar()
        defer { bar.erase() }
        try DirectoryOwner.creatingFiles(asOwnerOf: location.path) {
            try location.conversionLocation(options: BackendOption.parse(option, plugin: plugin)).records(partitions) {
                page in
                for (key, record) in page { try writer.add(key, record) }
                bar.show("saving", writer.counts.records, of: 0)
            }
        }
        return try writer.finish()
    }

    private func saveFromCluster(to output: SnapshotOutput) async throws -> SnapshotEnd {
        let client = target.client(node: node)
        let health = try await client.fetchDocument("/health", as: ServerHealth.self)
        var head = SnapshotHead(
            source: node == nil ? .cluster : .node, name: node ?? health.cluster, createdAt: WallClock.milliseconds(),
            prefix: prefix ?? "")
        head.clusterID = health.clusterID
        guard node == nil else { return try await saveListing(head, from: client, to: output) }
        head.lostPartitions = await PartitionLoss.fetch(through: client)?.partitions
        if let lost = head.lostPartitions {
            Output.note(
                "warning: this snapshot lacks the keys that a recovery has lost in the partitions "
                    + "\(Wording.ranges(lost)); keep an earlier snapshot, and restore it as `kv status` shows")
        }
        if head.prefix.isEmpty { head.tokens = await SnapshotTokens(target).fetch() }
        return try await savePartitions(head, BackupSupport.fetch(from: client), from: client, to: output)
    }

    /// Saves a point-in-time copy of each partition.
    private func savePartitions(
        _ head: SnapshotHead, _ support: BackupSupport, from client: CommandClient, to output: SnapshotOutput
    ) async throws -> SnapshotEnd {
        let download = PartitionDownload(
            client: client, target: target, prefix: prefix, temporaryDirectory: tempDir ?? output.temporaryDirectory,
            retry: Retry(for: SaveSnapshot.retryTimeout))
        let bar = ProgressBar()
        defer { bar.erase() }
        let partitions: Range<Int> = Slot.partitions(matching: Array((prefix ?? "").utf8), of: support.partitions)
        var firstPartition = Optional(try await download.fetch(partitions.lowerBound) { bar.show("saving", $0, of: 0) })
        var head = head
        (head.isPointInTime, head.counter) = (true, firstPartition?.counter)
        var writer = try SnapshotWriter(head, write: output.write)
        // `take()` drops the reference to the first partition's pages, so that their temporary file is freed before the
        // next partition needs the space.
        try firstPartition.take()?.pages.write(to: &writer)
        for partition in partitions.dropFirst() {
            let savedCount = writer.counts.records
            try await download.fetch(partition) { bar.show("saving", savedCount &+ $0, of: 0) }.pages.write(to: &writer)
        }
        return try writer.finish()
    }

    /// Saves one node's keys by listing them page by page, which does not give a point-in-time copy.
    private func saveListing(
        _ head: SnapshotHead, from client: CommandClient, to output: SnapshotOutput
    ) async throws -> SnapshotEnd {
        var writer = try SnapshotWriter(head, write: output.write)
        let bar = ProgressBar()
        defer { bar.erase() }
        var cursor: String?
        repeat {
            let page = try await fetchPage(after: cursor, from: client)
            for entry in page.keys { try SaveSnapshot.add(entry, to: &writer) }
            bar.show("saving", writer.counts.records, of: 0)
            cursor = page.nextCursor
        } while cursor != nil
        return try writer.finish()
    }

    private func fetchPage(after cursor: String?, from client: CommandClient) async throws -> KeysDocument {
        let path = target.pathWithQuery(
            "/keys",
            [
                ("prefix", prefix), ("limit", String(List.keysPerPage)), ("cursor", cursor), ("values", "true"),
                ("node", node), ("consistency", "local"),
            ])
        return try await SaveSnapshot.fetchCompletePage(Retry(for: SaveSnapshot.retryTimeout)) {
            try await client.fetchDocument(path, as: KeysDocument.self)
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
                throw CommandFailure(
                    .noQuorum, "\(counted(page.incomplete.count, "partition")) could not be listed", isTransient: true)
            }
            return page
        }
    }

    private static func add(_ entry: EntryDocument, to writer: inout SnapshotWriter) throws {
        guard let version = KVProtocols.Version(entry.version), let value = entry.bytes else {
            throw CommandFailure(
                .error,
                "cannot parse the response for the key \(entry.key); check that the server version is compatible")
        }
        let key = try Key(entry.key)
        try writer.add(
            key, Record(key: key, version: version, value: value, expiresAt: entry.expiresAt ?? 0))
    }
}
