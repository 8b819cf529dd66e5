#if SQLite
public import KVProtocols
import Synchronization

extension SQLiteBackend {
    /// See `StorageBackend.statistics`. Exact, O(1): each write transaction updates the record count, and SQLite
    /// maintains the count of free pages.
    public func statistics() throws(StorageError) -> BackendStatistics {
        try checkpointIfNeeded()
        let logBytes = SQLiteFiles.diskUsage(of: "\(file)-wal")
        let reusableBytes = try queryNumber(.freePages) * queryNumber(.pageSize)
        try fileIdentities.requireUnchanged()
        let isPinned: Bool = isLogPinned.load(ordering: .relaxed)
        var statistics = BackendStatistics(
            keys: try queryNumber(.recordCount), bytesOnDisk: SQLiteFiles.diskUsage(of: file) + logBytes,
            bytesFree: try SQLiteFiles.freeBytes(at: directoryPath),
            details: [("log_bytes", logBytes), ("reusable_log_bytes", isPinned ? 0 : logBytes)],
            bytesReusable: reusableBytes, notice: isPinned ? pinnedLogNotice(logBytes) : "")
        statistics.isKeyCountExact = true
        return statistics
    }

    /// The size of the database without its free pages.
    func usedBytes() throws(StorageError) -> UInt64 {
        let (pages, free) = try (queryNumber(.pages), queryNumber(.freePages))
        return try (pages - min(free, pages)) * queryNumber(.pageSize)
    }

    func queryNumber(_ query: SQLiteSchema.Query) throws(StorageError) -> UInt64 {
        try self.query(query) { _ throws(SQLiteError) in
        } rows: { statement throws(StorageError) in
            // These numbers have no checksum, so they are clamped: a corrupt number must not cause an overflow.
            try stepToNextRow(of: statement) ? UInt64(min(max(statement.integer(0), 0), 1 << 44)) : 0
        }
    }

    private func pinnedLogNotice(_ logBytes: UInt64) -> String {
        """
        another process, such as a sqlite3 shell, has a long-running read transaction on \
        \(SQLiteSchema.fileName), so the write-ahead log has grown to \(logBytes >> 20) MiB; end that transaction or \
        stop the process
        """
    }
}
#endif
