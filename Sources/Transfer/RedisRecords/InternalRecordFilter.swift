import KVClient
package import KVDocuments
import KVProtocols

/// Removes the internal records of Redis databases from a command's output.
package struct InternalRecordFilter: Sendable {
    let context: TransferContext

    package init(context: TransferContext) { self.context = context }

    package static func isInternalRecord(_ key: String, value: [UInt8]?) -> Bool {
        guard let name = RedisRecordName(key) else { return false }
        return name.section == .root ? RedisRecordValue.hasEnvelope(value ?? []) : name.isUnmistakablyInternal
    }

    /// Advances a cursor past the section of internal records that it points into, because a section may have millions
    /// of records.
    package static func skippingInternalRecords(_ cursor: String) -> String {
        guard let name = TransferContext.key(ofCursor: cursor).flatMap({ RedisRecordName($0) }),
            name.isUnmistakablyInternal,
            let section = name.section
        else { return cursor }
        // After the section's prefix, the key of an internal record continues with a hexadecimal digit, so "g" sorts
        // after all of them.
        return TransferContext.cursor(after: name.database + section.rawValue + "g")
    }

    package func apply(to page: KeysDocument) async throws -> KeysDocument {
        var visible: KeysDocument = page
        visible.keys = []
        for entry in page.keys {
            var value: [UInt8]?
            if RedisRecordName(entry.key)?.section == .root { value = try await context.get(entry.key)?.bytes }
            if !Self.isInternalRecord(entry.key, value: value) { visible.keys.append(entry) }
        }
        visible.nextCursor = page.nextCursor.map(Self.skippingInternalRecords)
        return visible
    }

    /// Counts the keys that are not internal records. It lists them, because the server's count cannot skip the range
    /// of internal records.
    package func count(_ prefix: String?, in range: TransferContext.Query = []) async throws -> Int {
        defer { context.endProgress() }
        var (total, cursor): (Int, String?) = (0, nil)
        repeat {
            let page: KeysDocument = try await apply(
                to: context.list(prefix, cursor: cursor, range).page)
            (total, cursor) = (total + page.keys.count, page.nextCursor)
            context.progress(.counting, total)
        } while cursor != nil
        return total
    }
}
