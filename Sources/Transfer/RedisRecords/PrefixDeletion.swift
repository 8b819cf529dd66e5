import KVDocuments
import KVProtocols

/// Deletes the keys that start with a prefix. Redis collections are deleted whole, and the reported count excludes
/// their internal records.
package struct PrefixDeletion {
    private let context: TransferContext
    private let databases: RedisDatabases
    private let prefix: String
    private var deletedCount: Int = 0

    package init(_ context: TransferContext, prefix: String) {
        self.context = context
        databases = RedisDatabases(context: context)
        self.prefix = prefix
    }

    /// Deletes the keys, and returns the number that were deleted, or would be in a dry run.
    package mutating func run(isDryRun: Bool) async throws -> Int {
        let name: RedisRecordName? = RedisRecordName(prefix)
        let coveredDatabases: [String] =
            try await ignoringNoQuorum { try await databases.databases(coveredBy: prefix) } ?? []
        if isDryRun { return try await count(hasDatabases: !coveredDatabases.isEmpty) }
        do {
            if let name, name.selectsRedisKeys { try await deleteLargeCollections(of: name.database) }
            for database in coveredDatabases { try await delete(database: database) }
            deletedCount += try await request(prefix).delete(all: prefix.isEmpty, dryRun: false)
            for database in coveredDatabases { try await requireNoCollections(in: database) }
        } catch let failure as TransferError where deletedCount > 0 && failure.code != .outcomeUnknown {
            throw PrefixRequest.partialDeleteFailure(after: deletedCount, by: failure)
        }
        return deletedCount
    }

    private func request(_ prefix: String) -> PrefixRequest { PrefixRequest(context: context, prefix: prefix) }

    /// Runs `body`, and returns `nil` if it fails with `noQuorum`. Listings can fail that way on full disks, where the
    /// delete must still run to free space. Ignoring the error is safe: if the partition is really unavailable, the
    /// delete that follows fails too.
    private func ignoringNoQuorum<Value>(_ body: () async throws -> Value) async throws -> Value? {
        do { return try await body() } catch let failure as TransferError where failure.code == .noQuorum {
            return nil
        }
    }

    private func count(hasDatabases: Bool) async throws -> Int {
        guard hasDatabases else { return try await request(prefix).delete(all: prefix.isEmpty, dryRun: true) }
        // This request only checks the token's permissions: no ordinary key has the prefix followed by U+10FFFF.
        _ = try await request(prefix + "\u{10FFFF}").delete(all: false, dryRun: true)
        return try await InternalRecordFilter(context: context).count(prefix)
    }

    private mutating func deleteLargeCollections(of database: String) async throws {
        do {
            guard try await ignoringNoQuorum({ try await databases.hasCollectionPages(database) }) == true else {
                return
            }
        } catch let failure as TransferError where failure.httpStatus == 403 {
            // The token has no permission to list the collections' pages, so large collections can be found only by
            // scanning the keys' values, as the code below does.
        }
        var count: Int = 0
        defer { deletedCount += count }
        try await databases.forEachLargeCollection(prefix) { [context] key in
            if try await RedisWriteGuard(context: context).deleteLargeCollection(key) { count += 1 }
            return true
        }
    }

    /// Deletes a whole database. The Redis keys are deleted before the internal records, so that an interruption leaves
    /// no collection without its pages.
    private mutating func delete(database: String) async throws {
        deletedCount += try await request(database).delete(
            all: false, dryRun: false, after: RedisDatabases.endOfInternalRecords(database))
        let internalContext: TransferContext = context.allowingInternalRecords()
        for section in RedisRecordName.Section.allCases {
            _ = try await PrefixRequest(context: internalContext, prefix: database + section.rawValue)
                .delete(all: false, dryRun: false)
        }
    }

    /// Throws if a large collection, or a page record that holds part of one, remains. A collection that was written
    /// during the delete may have lost its pages or its head record (the record under the collection's own key).
    private func requireNoCollections(in database: String) async throws {
        var hasLeftovers: Bool = try await databases.hasCollectionPages(database)
        try await databases.forEachLargeCollection(database, after: RedisDatabases.endOfInternalRecords(database)) {
            _ in
            hasLeftovers = true
            return false
        }
        guard hasLeftovers else { return }
        throw TransferError(
            .outcomeUnknown,
            "clients wrote to the Redis database \(database) while it was deleted, so its remaining collections may be "
                + "corrupt. Stop them and run the command again. To empty a database that is in use, run FLUSHALL")
    }
}
