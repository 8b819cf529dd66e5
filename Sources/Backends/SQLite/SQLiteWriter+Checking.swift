#if SQLite
import CSQLite
import KVProtocols

/// Integrity checks that run before a database is used, because SQLite itself would silently use whatever remains of a
/// corrupt database.
extension SQLiteWriter {
    /// The maximum number of pages (1 GiB) in a database that is checked. A larger database is not checked, so that
    /// startup does not have to read all of it.
    private static let maximumCheckedPages = 1 << 18

    /// Checks that the database was not truncated. SQLite detects only whole missing pages, and reads a missing part of
    /// the last page as zeros, so the keys there would silently be absent. The check passes while SQLite's write-ahead
    /// log is not empty, because the database file may then legitimately lack pages.
    func requireNotTruncated(_ file: String) throws(StorageError) {
        guard kv_missing_bytes(connection.handle) > 0, SQLiteFiles.diskUsage(of: "\(file)-wal") == 0 else { return }
        throw StorageError(
            .damaged,
            """
            the database is truncated: it is shorter than its header specifies; restore the data directory, or \
            \(StorageError.rebuildAdvice)
            """, path: file)
    }

    /// Checks that the pages are consistent, and that keys ascend. Pages have no checksums, so a flipped bit can hide
    /// records without any error, and a page in use that is mistaken for a free one is soon overwritten.
    func requireConsistentPages(_ file: String) throws(StorageError) {
        let inconsistency: String?
        do throws(SQLiteError) {
            guard try connection.queryInteger("PRAGMA page_count") <= SQLiteWriter.maximumCheckedPages else { return }
            inconsistency = try firstInconsistency()
        } catch {
            // Ignore an unreadable block here. The error is reported when a read needs that block.
            guard error.primaryCode != SQLITE_IOERR else { return }
            throw error.storageError("cannot check the database", path: file)
        }
        guard let inconsistency else { return }
        throw StorageError(
            .damaged,
            """
            the database is corrupt: its pages are inconsistent; restore the data directory, or \
            \(StorageError.rebuildAdvice)
            """, cause: inconsistency, path: file)
    }

    /// Whether a message from `quick_check` describes an unreadable block, which SQLite reports in the check's output
    /// instead of as an error. Such a block causes no silent loss: reads that need it fail, and the other records can
    /// still be served.
    static func isReadFailure(_ finding: String) -> Bool {
        // The codes are `SQLITE_IOERR_READ` and `SQLITE_IOERR_CORRUPTFS`. Messages about overflow and free list pages
        // have no code.
        ["error code=266", "error code=8458", "failed to get page"].contains { finding.firstRange(of: $0) != nil }
    }

    /// Describes the first inconsistency in the pages or in the tree of records; `nil` if there is none.
    private func firstInconsistency() throws(SQLiteError) -> String? {
        let output = try connection.queryText("PRAGMA quick_check(1)") ?? ""
        // Messages about pages start with "***". The others are about single records, which have their own checksums.
        if output.hasPrefix("***") {
            let finding = String(output.split(separator: "\n").last ?? "")
            return SQLiteWriter.isReadFailure(finding) ? nil : finding
        }
        if let finding = try keyOrderViolation() { return finding }
        return try indexMismatch()
    }

    /// Describes the first violation of the key order, if any. Lookups depend on that order, but `quick_check` does not
    /// verify it.
    private func keyOrderViolation() throws(SQLiteError) -> String? {
        // The query names the index, because SQLite may otherwise use an index that a user added.
        let rows = try connection.prepare(
            "SELECT partition, key FROM records INDEXED BY \(SQLiteFormat.keyIndexName) ORDER BY partition, key")
        defer { rows.finalize() }
        var (partition, key): (Int64, [UInt8]) = (-1, [])
        while try rows.step() {
            // A blob sorts after all text values, regardless of its bytes.
            guard rows.isText(1) else { return "a key is not of type TEXT" }
            let (nextPartition, nextKey) = (rows.integer(0), rows.borrowedBytes(1))
            guard nextPartition > partition || nextPartition == partition && key.lexicographicallyPrecedes(nextKey)
            else {
                return "keys are out of order"
            }
            partition = nextPartition
            key.replaceSubrange(key.indices, with: nextKey)
        }
        return nil
    }

    /// Compares the index with the table, and describes a mismatch, if any. `quick_check` omits this comparison, and a
    /// row that the index lacks would be silently absent. The index and the table are each read sequentially, which is
    /// much cheaper than a lookup for every row.
    private func indexMismatch() throws(SQLiteError) -> String? {
        guard connection.format == .rowids else { return nil }
        let index = try digest(of: "records INDEXED BY \(SQLiteFormat.keyIndexName) ORDER BY partition, key")
        return try index == digest(of: "records NOT INDEXED") ? nil : "the index does not match the table"
    }

    /// An order-independent checksum of all keys and their rowids.
    private func digest(of source: String) throws(SQLiteError) -> UInt64 {
        let rows = try connection.prepare("SELECT rowid, partition, key FROM \(source)")
        defer { rows.finalize() }
        var sum: UInt64 = 0
        while try rows.step() {
            var crc = CRC32C()
            crc.update(rows.unsignedInteger(0))
            crc.update(rows.unsignedInteger(1))
            crc.update(rows.borrowedBytes(2))
            // Square each CRC, because a CRC is linear: in a plain sum, two entries that swapped their rowids could
            // cancel out.
            let term = UInt64(crc.value) + 1
            sum &+= term &* term
        }
        return sum
    }
}
#endif
