import KVClient
import KVDocuments
import KVProtocols

/// Collects the records of one Redis database from an export, and then writes them to the cluster. Here a database is
/// everything under one hash tag `{NAME}`, including all the numbered databases that SELECT chooses from.
///
/// The records refer to each other: a large collection consists of a head record, stored under the collection's key,
/// and a tree of pages, stored as internal records. The records are therefore written only if none is missing, and only
/// into a database that has no other records.
final class RedisDatabaseImport {
    /// The database's key prefix, `{NAME}`.
    private let database: String
    private let internalRecords: EntrySpool = EntrySpool()
    /// The records of the Redis keys themselves, including the head records of collections.
    private let keyRecords: EntrySpool = EntrySpool()
    /// The internal records that tell a Redis listener to free pages that are no longer used.
    private let reclaimTasks: EntrySpool = EntrySpool()
    private var recordDigests: Set<Int> = []
    /// The checksum of each tree, by tree ID: the sum of the shares that `RedisRecordValue.linkChecksum` returns for
    /// its head record and pages. The sum is 0 if the tree is complete.
    private var treeChecksums: [UInt64: UInt64] = [:]
    private var headKeysByTree: [UInt64: Key] = [:]

    init(_ database: String) { self.database = database }

    func add(_ entry: ImportEntry, named name: RedisRecordName) throws {
        let spool: EntrySpool =
            name.section == nil ? keyRecords : name.section == .tasks ? reclaimTasks : internalRecords
        try spool.append(entry)
        guard recordDigests.insert(Self.digest(entry.key.bytes, entry.value)).inserted else { return }
        guard let (tree, share) = RedisRecordValue.linkChecksum(name, entry.value) else { return }
        treeChecksums[tree, default: 0] &+= share
        if name.section == nil { headKeysByTree[tree] = entry.key }
    }

    /// The key of the first collection whose pages are missing, or were exported at a different time than its head
    /// record.
    var incompleteCollection: Key? { headKeysByTree.filter { treeChecksums[$0.key] != 0 }.values.min() }

    func write(_ context: TransferContext, _ writer: ImportWriter, _ report: ImportReport) async throws {
        func reject(_ cause: String) { report.fail("the Redis database \(database): \(cause)") }
        if let key = incompleteCollection {
            return reject(
                "the input lacks the matching pages of \(ImportReport.quoted(key.bytes)). Export the whole database "
                    + "again with this release")
        }
        if let key = try await findRecordNotInInput(context) {
            return reject(
                "the cluster has other data in it, such as \(ImportReport.quoted(Array(key.utf8))). To replace the "
                    + "database, stop its clients and run `kv del --prefix '\(database)'` first. To merge two "
                    + "databases, import from a redis:// URL")
        }
        let earlierProblemCount: Int = report.failedCount + report.conflictCount
        // Write in this order, so that clients never see a head record without its pages, and a task that frees pages
        // is never written before the record that it refers to.
        for var spool in [internalRecords, keyRecords, reclaimTasks] {
            try await Importer.run(&spool, writer, report)
            guard spool !== internalRecords || report.failedCount + report.conflictCount == earlierProblemCount else {
                return reject("its keys were not written, because the internal records above were not")
            }
        }
    }

    /// Returns the key of a record that the cluster has in this database but the input does not. An interrupted import
    /// leaves no such record, so running the import again passes this check.
    private func findRecordNotInInput(_ context: TransferContext) async throws -> String? {
        try await Retry(for: .seconds(30)).run(timeoutMessage: { $0 }) {
            var found: String?
            try await context.scan(database, [("values", "true")]) { page in
                found = page.keys.first(where: isMissingFromInput)?.key
                return found == nil
            }
            return found
        }
    }

    private func isMissingFromInput(_ stored: EntryDocument) -> Bool {
        guard let name = RedisRecordName(stored.key), name.spacePrefix != nil || name.section != nil else {
            return false
        }
        if name.section == .deduplication || name.section == .scripts { return false }
        return !recordDigests.contains(Self.digest(Array(stored.key.utf8), stored.bytes ?? []))
    }

    private static func digest(_ key: [UInt8], _ value: [UInt8]) -> Int {
        var hasher: Hasher = Hasher()
        hasher.combine(key)
        value.withUnsafeBytes { hasher.combine(bytes: $0) }
        return hasher.finalize()
    }
}
