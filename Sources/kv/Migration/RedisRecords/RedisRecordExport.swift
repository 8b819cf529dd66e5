import KVProtocols
import KVSnapshot

/// Passes the entries of a key listing on to `kv export`, but takes the entries of a Redis database from a
/// point-in-time scan instead.
///
/// A large Redis collection consists of a head record, stored under the collection's key, and pages, stored as internal
/// records. A listing reads the pages long before the head record, so the pages would not match the head record if a
/// client wrote in between.
struct RedisRecordExport {
    private let reader: KeyReader
    private let prefix: String
    private let temporaryDirectory: String
    private var lastExportedListingKey: Key?
    /// The database that was last exported from a scan. Its remaining entries in the listing are dropped.
    private var scannedDatabase: String?

    init(_ reader: KeyReader, prefix: String, temporaryDirectory: String) {
        self.reader = reader
        self.prefix = prefix
        self.temporaryDirectory = temporaryDirectory
    }

    /// Handles one entry of the listing, and calls `add` for each entry to export.
    /// - Parameter entry: the next entry of the listing, in which a database's internal records precede the records of
    ///   its Redis keys.
    mutating func export(_ entry: ImportEntry, to add: (ImportEntry) throws -> Void) async throws {
        guard let name = RedisRecordName(entry.key.bytes) else { return try add(entry) }
        guard name.database != scannedDatabase else { return }
        let prefixCoversDatabase: Bool = name.database.utf8.starts(with: prefix.utf8)
        if prefixCoversDatabase, InternalRecordFilter.isInternalRecord(entry.key.description, value: entry.value) {
            scannedDatabase = name.database
            return try await exportFromScan(name, to: add)
        }
        if name.spacePrefix != nil, RedisRecordValue.treeID(ofHead: entry.value) != nil {
            let cause: String =
                prefixCoversDatabase
                ? "became a large Redis collection during the export. Run the command again"
                : "is a large Redis collection, whose elements are outside the prefix. Export the whole database "
                    + "with --prefix '\(name.database)'"
            throw CommandFailure(.error, "cannot export \(ImportReport.quoted(entry.key.bytes)): it \(cause)")
        }
        lastExportedListingKey = entry.key
        try add(entry)
    }

    private func exportFromScan(_ name: RedisRecordName, to add: (ImportEntry) throws -> Void) async throws {
        let support: BackupSupport = try await BackupSupport.fetch(from: reader.client)
        let download: PartitionDownload = PartitionDownload(
            client: reader.client, target: reader.target, prefix: name.database,
            temporaryDirectory: temporaryDirectory, retry: Retry(for: .seconds(30)))
        let partition: PartitionID = Key(unchecked: Array(name.database.utf8)).partition(of: support.partitions)
        let backupPages: PageSpool = try await Retry(for: .seconds(120)).run(timeoutMessage: { $0 }) {
            let backupPages: PageSpool = try await download.fetch(Int(partition.rawValue)) { _ in }.pages
            try Self.requireNoWriteSet(in: backupPages, of: name.database)
            return backupPages
        }
        // Export the internal records in a first pass and the records of the Redis keys in a second. An import must see
        // the internal records first, and the scan's own order is unreliable, because concurrent writes change it.
        let internalPrefix: [UInt8] = Array((name.database + "!").utf8)
        for isInternal in [true, false] {
            try backupPages.replay { backupPage in
                for stored in try BackupPage(backupPage).records()
                where stored.key.hasPrefix(internalPrefix) == isInternal {
                    if let entry = try entry(of: stored) { try add(entry) }
                }
            }
        }
    }

    /// Throws a transient failure if the scan caught a large Redis command partway through applying its writes (its
    /// write set). The export could then contain incomplete collections, which an import would reject.
    private static func requireNoWriteSet(in backupPages: PageSpool, of database: String) throws {
        let root: Key = RedisRecord.rootKey(of: database)
        try backupPages.replay { backupPage in
            for stored in try BackupPage(backupPage).records()
            where stored.key == root && RedisRecord.hasWriteSet(root: stored.record.value ?? []) {
                throw CommandFailure(
                    .error,
                    "cannot export the Redis database \(database): large commands keep running in it, or one is "
                        + "waiting for disk space. Try again later, or use `kv snapshot save`", isTransient: true)
            }
        }
    }

    /// Converts a scanned record to an entry. Returns `nil` if the record was already exported from the listing, or if
    /// an import does not need it.
    private func entry(of stored: SnapshotRecord) throws -> ImportEntry? {
        guard let value = stored.record.value, let name = RedisRecordName(stored.key.bytes) else { return nil }
        if name.section == .deduplication || name.section == .writeSets, name.isUnmistakablyInternal { return nil }
        if let lastExportedListingKey, stored.key <= lastExportedListingKey, !name.isUnmistakablyInternal { return nil }
        if name.section == .root, RedisRecordValue.isUnusableRoot(value, of: name) {
            throw CommandFailure(
                .error,
                "cannot export the Redis database \(name.database): it is being restored, or its root record is "
                    + "corrupt. Finish the restore first")
        }
        return ImportEntry(key: stored.key, value: value, expiresAt: stored.record.expiresAt)
    }
}
