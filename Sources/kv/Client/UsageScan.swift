import KVClient
import KVDocuments
import KVProtocols

/// Lists the sizes of values for `kv du`. The pages of a large Redis collection are part of its key's size.
struct UsageScan: Sendable {
    /// How long a page of a listing is retried while partitions are unavailable, as during a failover.
    private static let retryTime: Duration = .seconds(10)

    let context: TransferContext

    /// Visits the keys with the prefix in byte order. `isInternal` marks the internal records of a Redis database that
    /// belong to no key, unless the prefix selects internal records.
    func run(_ prefix: String, visit: (_ key: String, _ size: Int, _ isInternal: Bool) -> Void) async throws {
        let coversDatabases: Bool = RedisRecordName.mayCoverDatabases(prefix)
        let preview: Int = prefix.isEmpty || prefix.hasPrefix("{") ? RedisDatabases.previewBytes : 1
        var cursor: String?
        repeat {
            let page: KeysDocument = try await list(prefix, cursor: cursor, preview: preview)
            let pageBytes: [String: Int] = try await collectionBytes(of: page.keys)
            for entry in page.keys where !coversDatabases || !Self.isCollectionPage(entry.key) {
                let isInternal = coversDatabases && InternalRecordFilter.isInternalRecord(entry.key, value: entry.bytes)
                visit(entry.key, (entry.size ?? 0) &+ (pageBytes[entry.key] ?? 0), isInternal)
            }
            cursor = page.nextCursor
            if coversDatabases, let last = page.keys.last, Self.isCollectionPage(last.key) {
                cursor = cursor.map(InternalRecordFilter.skippingInternalRecords)
            }
        } while cursor != nil
    }

    private static func isCollectionPage(_ key: String) -> Bool { RedisRecordName(key)?.page != nil }

    /// The bytes in the pages of each large collection among the entries.
    private func collectionBytes(of entries: [EntryDocument]) async throws -> [String: Int] {
        var collections: [(key: String, pagePrefix: String)] = []
        for entry in entries {
            guard let name = RedisRecordName(entry.key),
                let tree = try await RedisDatabases(context: context).treeID(of: entry)
            else { continue }
            collections.append((entry.key, name.pagePrefix(ofTree: tree)))
        }
        do {
            let sizes: [Int] = try await RestoreTarget.mapConcurrently(collections.map(\.pagePrefix)) {
                try await bytes(under: $0)
            }
            return Dictionary(zip(collections.map(\.key), sizes)) { $1 }
        } catch var failure as CommandFailure where failure.httpStatus == 403 {
            failure.message += ". The size of a large Redis collection needs a token for its whole database"
            throw failure
        }
    }

    private func bytes(under prefix: String) async throws -> Int {
        var (total, cursor): (Int, String?) = (0, nil)
        repeat {
            let page: KeysDocument = try await list(prefix, cursor: cursor, preview: 1)
            for entry in page.keys { total &+= entry.key.utf8.count &+ (entry.size ?? 0) }
            cursor = page.nextCursor
        } while cursor != nil
        return total
    }

    private func list(_ prefix: String, cursor: String?, preview: Int) async throws -> KeysDocument {
        try await Retry(for: Self.retryTime).run(timeoutMessage: { $0 }) {
            try await context.list(prefix, cursor: cursor, [("preview", String(preview))]).page
        }
    }
}
