import KVClient
package import KVDocuments
import KVProtocols

/// Finds Redis databases by their records, because the HTTP API has no notion of them.
package struct RedisDatabases: Sendable {
    /// How many bytes of each value a listing returns. This is enough for the header of a collection's head record (the
    /// record under the collection's own key). The exception is a Redis key that was too long for a record's key: its
    /// value starts with the full Redis key.
    package static let previewBytes: Int = 64

    let context: TransferContext

    package init(context: TransferContext) { self.context = context }

    /// A key that sorts after the internal records of a database, and before its Redis keys.
    static func endOfInternalRecords(_ database: String) -> String { database + "!\u{10FFFF}" }

    /// Whether there are internal records under the database's hash tag.
    func exists(_ database: String) async throws -> Bool {
        var isFound: Bool = false
        try await context.scan(database + "!", limit: 100) { page in
            for name in page.keys.compactMap({ RedisRecordName($0.key) }) where !isFound {
                isFound =
                    name.section == .root ? try await rootRecord(of: database) != nil : name.isUnmistakablyInternal
            }
            return !isFound
        }
        return isFound
    }

    func rootRecord(of database: String) async throws -> [UInt8]? {
        let value: [UInt8]? = try await context.get(database + RedisRecordName.Section.root.rawValue)?.bytes
        return value.flatMap { RedisRecordValue.hasEnvelope($0) ? $0 : nil }
    }

    func hasCollectionPages(_ database: String) async throws -> Bool {
        var isFound: Bool = false
        try await context.scan(database + RedisRecordName.Section.pages.rawValue, limit: 100) { page in
            isFound = page.keys.contains { RedisRecordName($0.key)?.isUnmistakablyInternal == true }
            return !isFound
        }
        return isFound
    }

    /// Returns the databases whose hash tags (`{NAME}`) start with the prefix.
    func databases(coveredBy prefix: String) async throws -> [String] {
        guard RedisRecordName.mayCoverDatabases(prefix) else { return [] }
        if RedisRecordName(prefix) != nil { return try await exists(prefix) ? [prefix] : [] }
        var found: [String] = []
        // With this delimiter, the server returns one common prefix for each database's internal records, and does not
        // read the records themselves.
        try await context.scan(prefix.isEmpty ? "{" : prefix, [("delimiter", "}!")]) { page in
            for group in page.prefixes {
                guard let database = RedisRecordName(group)?.database, group == database + "!" else { continue }
                if try await exists(database) { found.append(database) }
            }
            return true
        }
        return found
    }

    /// Visits the keys of the collections that are large enough to be stored in separate page records, until `body`
    /// returns `false`.
    func forEachLargeCollection(_ prefix: String, after start: String? = nil, _ body: (String) async throws -> Bool)
        async throws
    {
        try await context.scan(prefix, after: start, [("preview", String(Self.previewBytes))]) { page in
            for entry in page.keys {
                if try await treeID(of: entry) != nil, try await !body(entry.key) { return false }
            }
            return true
        }
    }

    /// The ID of the tree that holds a large collection's elements; `nil` for any other key.
    /// - Parameter entry: from a listing with previews of `previewBytes`.
    package func treeID(of entry: EntryDocument) async throws -> UInt64? {
        guard RedisRecordName(entry.key)?.spacePrefix != nil, var value = entry.bytes,
            RedisRecordValue.hasEnvelope(value)
        else { return nil }
        // A "#" can mark a truncated key. The value of such a key starts with the full key, so the preview may be too
        // short.
        if entry.key.utf8.contains(UInt8(ascii: "#")) { value = try await context.get(entry.key)?.bytes ?? [] }
        return RedisRecordValue.treeID(ofHead: value)
    }
}
