import KVProtocols

/// Decides which records of Redis databases an export needs.
///
/// A large Redis collection consists of a head record, stored under the collection's key, and pages, stored as internal
/// records. An import must see the internal records first, and key order ensures that.
struct RedisRecordExport {
    let prefix: String

    /// - Throws: if an import could not use the export.
    func includes(_ entry: ImportEntry) throws -> Bool {
        guard let name = RedisRecordName(entry.key.bytes) else { return true }
        guard name.database.utf8.starts(with: prefix.utf8) else {
            if name.spacePrefix == nil || RedisRecordValue.treeID(ofHead: entry.value) == nil { return true }
            throw TransferError(
                .error,
                "cannot export \(ImportReport.quoted(entry.key.bytes)): it is a large Redis collection, whose elements "
                    + "are outside the prefix. Export the whole database with --prefix '\(name.database)'")
        }
        if name.section == .root, RedisRecordValue.hasEnvelope(entry.value),
            RedisRecordValue.isUnusableRoot(entry.value, of: name)
        {
            throw TransferError(
                .error,
                "cannot export the Redis database \(name.database): it is being restored, or its root record is "
                    + "corrupt. Finish the restore first")
        }
        return !(name.isUnmistakablyInternal && (name.section == .deduplication || name.section == .writeSets))
    }
}
