#if SQLite
import CSQLite
import KVProtocols

/// The only connection that writes and checkpoints. Two such connections running concurrently could trigger SQLite's
/// WAL-reset bug, which is fixed only in 3.51.3 and later.
///
/// Here, "the log" is SQLite's write-ahead log. The log *restarts* when a checkpoint has copied all of it and no reader
/// needs it, so that the next transaction overwrites it from the beginning.
///
/// `@unchecked Sendable`: the writer is held in a `Mutex` and is used only while that lock is held. SQLite calls the
/// hook that writes `logPages` within a commit, and the function that writes `replacementCount` within a statement, so
/// both run under the same lock.
final class SQLiteWriter: @unchecked Sendable {
    /// The log length, in pages, at which a checkpoint copies the log into the database.
    private let checkpointThresholdPages: Int32
    /// The log length, in pages, at which a checkpoint also waits for readers, so that the log restarts instead of
    /// growing.
    private let restartThresholdPages: Int32
    /// How long a batch waits for another program's transaction, in milliseconds. After that, the batch fails and the
    /// caller retries.
    private static let busyTimeoutMilliseconds: Int32 = 250

    let connection: SQLiteConnection
    private var preallocator: SQLitePreallocator = SQLitePreallocator()
    /// The number of pages in the log, which the WAL hook updates at each commit.
    private let logPages = UnsafeMutablePointer<Int32>.allocate(capacity: 1)
    /// The log length, in pages, at which a checkpoint next waits for readers. It is raised while a long-running reader
    /// blocks the restart, so that not every batch has to wait.
    private var nextRestartThresholdPages: Int32
    /// Whether another program has been reading for so long that the log can't restart.
    var isLogPinned: Bool { nextRestartThresholdPages > restartThresholdPages }

    /// The name of an SQL function that returns its argument and counts its calls. SQLite doesn't report whether an
    /// upsert (`SQLiteSchema.Query.put`) replaced a record. The upsert therefore calls this function only in that case,
    /// which saves a second statement. Only the write connection defines the function.
    static let replacementCounterFunction = "kv_replaced"
    /// Whether the last put replaced a record.
    var lastPutReplaced = false
    /// The number of times that SQLite has called `replacementCounterFunction`.
    let replacementCount = UnsafeMutablePointer<Int64>.allocate(capacity: 1)

    init(
        _ connection: SQLiteConnection, checkpointThresholdPages: Int32 = 4096, restartThresholdPages: Int32 = 65536
    ) throws(SQLiteError) {
        self.connection = connection
        self.checkpointThresholdPages = checkpointThresholdPages
        self.restartThresholdPages = restartThresholdPages
        nextRestartThresholdPages = restartThresholdPages
        replacementCount.initialize(to: 0)
        logPages.initialize(to: checkpointThresholdPages)
        sqlite3_wal_hook(
            connection.handle,
            { context, _, _, pages in
                context?.assumingMemoryBound(to: Int32.self).pointee = pages
                return SQLITE_OK
            }, logPages)
        try connection.check(
            sqlite3_create_function_v2(
                connection.handle, SQLiteWriter.replacementCounterFunction, 1, SQLITE_UTF8 | SQLITE_DIRECTONLY,
                replacementCount,
                { context, _, arguments in
                    sqlite3_user_data(context)?.assumingMemoryBound(to: Int64.self).pointee += 1
                    sqlite3_result_value(context, arguments?.pointee)
                }, nil, nil, nil))
    }

    deinit {
        connection.close()
        logPages.deallocate()
        replacementCount.deallocate()
    }

    /// The outcome of a failed batch.
    enum Failure: Error {
        /// The batch was rolled back; the connection remains usable.
        case rolledBack(SQLiteError)
        /// The outcome is unknown.
        case unknown(SQLiteError)
    }

    /// Applies the batch as one transaction, durable on return. On a full disk the log is restarted, if possible, to
    /// reuse its space.
    func apply(_ batch: [StorageOperation]) throws(Failure) {
        do throws(Failure) {
            try attemptBatch(batch)
        } catch {
            guard case .rolledBack(let reason) = error, reason.isDiskFull, try restartLog() else { throw error }
            try attemptBatch(batch)
        }
    }

    /// Checkpoints the log into the database, so that the next batch restarts the log in its existing space.
    /// - Returns: whether the log had any content and the checkpoint completed.
    private func restartLog() throws(Failure) -> Bool {
        guard logPages.pointee > 0 else { return false }
        do throws(SQLiteError) {
            guard try runCheckpoint(SQLITE_CHECKPOINT_RESTART) else { return false }
        } catch {
            throw .unknown(error)
        }
        resetLogCounters()
        return true
    }

    /// Records that the log has restarted, so the next batch is written at its beginning.
    private func resetLogCounters() {
        logPages.pointee = 0
        nextRestartThresholdPages = restartThresholdPages
    }

    /// Rewrites the records in another format as one transaction, durable on return.
    func migrate(to format: SQLiteFormat) throws(Failure) {
        try inTransaction { () throws(SQLiteError) in try connection.execute(format.migrationSQL) }
        connection.format = format
    }

    private func attemptBatch(_ batch: [StorageOperation]) throws(Failure) {
        try inTransaction { () throws(SQLiteError) in
            var added: Int64 = 0
            for operation in batch { added += try apply(operation) }
            if added != 0 {
                let statement = try connection.statement(.addToCount)
                try statement.bind(1, added)
                try statement.run()
            }
        }
    }

    private func inTransaction(_ body: () throws(SQLiteError) -> Void) throws(Failure) {
        do throws(SQLiteError) {
            try connection.statement(.begin).run()
            try preallocator.begin(on: connection)
            try body()
            try preallocator.allocate(on: connection)
        } catch {
            try rollBack(after: error)
            throw .rolledBack(error)
        }
        do throws(SQLiteError) {
            try connection.statement(.commit).run()
            preallocator.didCommit()
        } catch {
            try rollBack(after: error)
            // After a disk-full error, the batch counts as rolled back, because a full disk fails the commit before the
            // log's commit record is written. A failed sync never counts as a disk-full error.
            //
            // Only a lack of space for the WAL index is detected after the commit record is written. That batch also
            // counts as rolled back. Recovery after a crash may then restore the batch, which leads to the same state
            // as retrying the batch.
            guard error.isDiskFull || error.isBusy else { throw .unknown(error) }
            throw .rolledBack(error)
        }
    }

    private func rollBack(after error: SQLiteError) throws(Failure) {
        // SQLite ends the transaction itself after some errors.
        if sqlite3_get_autocommit(connection.handle) == 0 {
            do throws(SQLiteError) {
                try connection.statement(.rollBack).run()
            } catch {
                throw .unknown(error)
            }
        }
        if error.isFailedSync { throw .unknown(error) }
    }

    /// Checkpoints the log into the database if it has grown long.
    ///
    /// A checkpoint that is blocked by a full disk or by readers is not a failure: the log keeps everything, and the
    /// next batch tries again.
    /// - Throws: any other error, such as a failed fsync of the database.
    func checkpointIfLong() throws(SQLiteError) {
        let pages = logPages.pointee
        guard pages >= checkpointThresholdPages else {
            nextRestartThresholdPages = restartThresholdPages
            return
        }
        let shouldRestart = pages >= nextRestartThresholdPages
        let isCheckpointed = try runCheckpoint(shouldRestart ? SQLITE_CHECKPOINT_RESTART : SQLITE_CHECKPOINT_PASSIVE)
        guard shouldRestart else { return }
        if isCheckpointed { resetLogCounters() } else { nextRestartThresholdPages = pages + checkpointThresholdPages }
    }

    /// Checkpoints the log into the database and truncates it, which frees its disk space. Does nothing if a reader or
    /// a full disk blocks the checkpoint.
    func truncateLog() throws(SQLiteError) {
        if try runCheckpoint(SQLITE_CHECKPOINT_TRUNCATE) { resetLogCounters() }
    }

    /// - Returns: whether the checkpoint completed, as defined by `mode`; `false` if a reader or a full disk blocked
    ///   it.
    private func runCheckpoint(_ mode: Int32) throws(SQLiteError) -> Bool {
        let code = sqlite3_wal_checkpoint_v2(connection.handle, nil, mode, nil, nil)
        guard code != SQLITE_OK else { return true }
        let error = SQLiteError(code: code, connection: connection.handle)
        guard error.isBusy || error.isDiskFull else { throw error }
        return false
    }

    /// Makes the transactions in an earlier process's log durable. Checkpoints the entire log into the database and
    /// truncates the log. Must run before anything is read.
    ///
    /// The earlier process may have exited before it synced its log, or after the sync failed. It then leaves
    /// transactions that are visible but may not be on disk. New transactions would be appended after them, and a power
    /// failure would lose both the old and the new ones. Syncing the log again is not enough, because after a failed
    /// sync the kernel marks the unwritten pages as clean. The visible transactions are therefore written again.
    ///
    /// If another program is reading from the log, or the disk has no space for the checkpoint, the log is rewritten in
    /// place.
    /// - Throws: `.inUse` while another program is writing.
    func makeLogDurable(of file: String) throws(StorageError) {
        connection.setBusyTimeout(milliseconds: 1000)
        defer { connection.setBusyTimeout(milliseconds: SQLiteWriter.busyTimeoutMilliseconds) }
        do throws(SQLiteError) {
            if try runCheckpoint(SQLITE_CHECKPOINT_TRUNCATE) { return }
        } catch {
            throw error.storageError("cannot checkpoint the write-ahead log", path: file)
        }
        do throws(SQLiteError) {
            try connection.execute("BEGIN IMMEDIATE")
        } catch {
            throw error.storageError("cannot rewrite the write-ahead log", path: file)
        }
        // Ends the transaction, even after an error. Nothing was written in it.
        defer { sqlite3_exec(connection.handle, "ROLLBACK", nil, nil, nil) }
        try SQLiteFiles.rewrite("\(file)-wal")
    }
}
#endif
