import KVClient
import KVDocuments
import KVProtocols

/// Filters an import's entries, so that the import does not corrupt a Redis database or write keys that Redis clients
/// cannot see.
///
/// Redis values that are stored as a single record can be added to an existing database. Once the input has records
/// that refer to each other, such as the pages of a large collection, all remaining records of that database are
/// deferred to `RedisDatabaseImport`.
struct RedisImportGuard: ImportSource {
    /// What the target cluster already stores for a database: its root record, and whether any collection has pages.
    /// `hasPages` is always `false` unless the import overwrites existing keys.
    private struct TargetDatabase {
        var root: [UInt8]?
        var hasPages: Bool = false
    }

    /// The maximum number of hash tags to look up as possible Redis databases. An input with more tags is assumed to
    /// use them for an application's own keys, and a request for each tag would slow the import down.
    private static let maximumDatabaseLookups: Int = 1_000

    private(set) var source: ExportReader
    private let databases: RedisDatabases
    private let report: ImportReport
    private let overwrites: Bool
    private var targetDatabases: [String: TargetDatabase] = [:]
    private var deferredByName: [String: RedisDatabaseImport] = [:]

    init(_ source: ExportReader, _ context: TransferContext, _ report: ImportReport, overwrites: Bool) {
        self.report = report
        self.source = source
        databases = RedisDatabases(context: context)
        self.overwrites = overwrites
    }

    /// The deferred databases, sorted by name. They have all their records once `next` has returned `nil`.
    var deferredDatabases: [RedisDatabaseImport] { deferredByName.sorted { $0.key < $1.key }.map(\.value) }

    mutating func next() async throws -> ImportItem? {
        while let item = try source.next() {
            guard case .entry(let entry, let warning) = item, let name = RedisRecordName(entry.key.bytes),
                name.spacePrefix != nil
                    || InternalRecordFilter.isInternalRecord(entry.key.description, value: entry.value)
            else { return item }
            // Drop deduplication records, because each is useful only to the Redis listener that created it.
            if name.section == .deduplication { continue }
            if name.section == .scripts { return item }
            guard deferredByName[name.database] == nil, try await isIndependent(entry, name) else {
                let database: RedisDatabaseImport = deferredByName[name.database] ?? RedisDatabaseImport(name.database)
                deferredByName[name.database] = database
                if let warning { report.warn(ImportReport.quoted(entry.key.bytes), warning) }
                try database.add(entry, named: name)
                continue
            }
            guard name.spacePrefix != nil, let rejectionReason = try await rejectionReason(for: entry, name) else {
                return item
            }
            return .failure("\(ImportReport.quoted(entry.key.bytes)): \(rejectionReason)")
        }
        return nil
    }

    /// Whether the entry can be written without other records: a value without pages, or a root record that the cluster
    /// already has.
    private mutating func isIndependent(_ entry: ImportEntry, _ name: RedisRecordName) async throws -> Bool {
        switch name.section {
        case .root: try await targetDatabase(name.database).root == entry.value
        case nil: RedisRecordValue.treeID(ofHead: entry.value) == nil
        default: false
        }
    }

    private mutating func rejectionReason(for entry: ImportEntry, _ name: RedisRecordName) async throws -> String? {
        let database: TargetDatabase = try await targetDatabase(name.database)
        if database.root != nil, !RedisRecordValue.isVisible(name, root: database.root) {
            return "Redis clients would not see it, because FLUSHDB or FLUSHALL has changed the prefixes of the "
                + "database. Import from a redis:// URL, or run `kv del --prefix '\(name.database)'` first"
        }
        guard overwrites, database.hasPages else { return nil }
        let value: [UInt8]? = try await retrying { [databases] in
            try await databases.context.get(entry.key.description)?.bytes
        }
        guard value.flatMap(RedisRecordValue.treeID) != nil else { return nil }
        return "it would replace a large Redis collection without freeing its pages. Delete that with `kv del` first"
    }

    private mutating func targetDatabase(_ database: String) async throws -> TargetDatabase {
        if let cached = targetDatabases[database] { return cached }
        guard targetDatabases.count < Self.maximumDatabaseLookups else { return TargetDatabase() }
        let found: TargetDatabase = try await retrying { [databases, overwrites] in
            do {
                return TargetDatabase(
                    root: try await databases.rootRecord(of: database),
                    hasPages: overwrites ? try await databases.hasCollectionPages(database) : false)
            } catch let failure as TransferError where failure.httpStatus == 403 {
                // A token for a key prefix longer than `{NAME}` cannot read the database's records. In that case,
                // assume that there is no database.
                return TargetDatabase()
            }
        }
        targetDatabases[database] = found
        return found
    }

    private func retrying<Value>(_ body: () async throws -> Value) async throws -> Value {
        try await Retry(for: .seconds(30)).run(timeoutMessage: { $0 }, body)
    }
}
