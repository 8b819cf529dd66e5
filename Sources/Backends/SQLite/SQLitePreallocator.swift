#if SQLite
import CSQLite

/// Allocates a transaction's new pages in the database file before the transaction commits to the write-ahead log.
///
/// SQLite would allocate the pages only at the next checkpoint. If the disk is full by then, the checkpoint can never
/// complete. The log's space then can't be reused, so there is no space to log the deletes that would free pages.
struct SQLitePreallocator {
    /// The size of the database in pages at the last commit.
    private var committedPages: Int64?
    /// The size of the database in pages in the open transaction.
    private var pendingPages: Int64?

    /// Reads the size of the database, unless it is already cached. Call at the start of a transaction.
    mutating func begin(on connection: SQLiteConnection) throws(SQLiteError) {
        if committedPages == nil { committedPages = try connection.queryInteger("PRAGMA page_count") }
    }

    /// Allocates the new pages. Call before the commit. After an error, the transaction must be rolled back.
    mutating func allocate(on connection: SQLiteConnection) throws(SQLiteError) {
        let pages: Int64 = try connection.queryInteger("PRAGMA page_count")
        pendingPages = pages
        guard pages > committedPages ?? 0 else { return }
        // Write the transaction's pages to the log first, which grows the log file as needed. If the allocation then
        // fails, later deletes can be logged in that space.
        let flushCode: Int32 = sqlite3_db_cacheflush(connection.handle)
        guard flushCode == SQLITE_OK else {
            var error: SQLiteError = SQLiteError(code: flushCode, connection: connection.handle)
            error.message = String(cString: sqlite3_errstr(flushCode))
            throw error
        }
        // SQLite ignores `SQLITE_FCNTL_SIZE_HINT` unless a chunk size is set.
        var pageBytes: Int32 = Int32(clamping: try connection.queryInteger("PRAGMA page_size"))
        var bytes: Int64 = pages * Int64(pageBytes)
        sqlite3_file_control(connection.handle, nil, SQLITE_FCNTL_CHUNK_SIZE, &pageBytes)
        // SQLite does not report the cause of a failure. The log has just accepted writes, so the cause is probably a
        // lack of space.
        guard sqlite3_file_control(connection.handle, nil, SQLITE_FCNTL_SIZE_HINT, &bytes) == SQLITE_OK else {
            throw SQLiteError(code: SQLITE_FULL, connection: nil)
        }
    }

    mutating func didCommit() { committedPages = pendingPages }
}
#endif
