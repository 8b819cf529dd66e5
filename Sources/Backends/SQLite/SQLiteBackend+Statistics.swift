#if SQLite
public import KVProtocols
import Synchronization

extension SQLiteBackend {
    /// See `StorageBackend.statistics`. Exact, O(1): each write transaction updates the record count, and SQLite
    /// maintains the count of free pages.
    public func statistics() throws(StorageError) -> BackendStatistics {
        try checkpointIfNeeded()
        let log = SQLiteFiles.size(of: "\(file)-wal")
        let reusable = try number(.freePages) * number(.pageSize)
        try identities.requireUnchanged()
        var statistics = BackendStatistics(
            keys: try number(.count), bytesOnDisk: SQLiteFiles.size(of: file) + log,
            bytesFree: try SQLiteFiles.free(at: path), details: [("log_bytes", log)], bytesReusable: reusable,
            notice: isLogPinned.load(ordering: .relaxed) ? notice(log) : "")
        statistics.isKeyCountExact = true
        return statistics
    }

    /// The size of the database without its free pages.
    func usedBytes() throws(StorageError) -> UInt64 {
        let (pages, free) = try (number(.pages), number(.freePages))
        return try (pages - min(free, pages)) * number(.pageSize)
    }

    func number(_ query: SQLiteSchema.Query) throws(StorageError) -> UInt64 {
        try self.query(query) { _ throws(SQLiteError) in
        } rows: { statement throws(StorageError) in
            // These numbers have no checksum, so they are clamped: a corrupt number must not cause an overflow.
            try row(of: statement) ? UInt64(min(max(statement.integer(0), 0), 1 << 44)) : 0
        }
    }

    private func notice(_ log: UInt64) -> String {
        """
        another process, such as a sqlite3 shell, has a long-running read transaction on \
        \(SQLiteSchema.fileName), so the write-ahead log has grown to \(log >> 20) MiB; end that transaction or \
        stop the process
        """
    }
}
#endif
