#if SQLite
import CSQLite
import KVProtocols

/// The one connection that writes and checkpoints. Two such connections at once could run into SQLite's WAL-reset
/// defect, which is repaired only from 3.51.3 on.
///
/// `@unchecked Sendable`: it sits in a `Mutex` and is used only while that lock is held. SQLite calls the hook that
/// writes `logPages` within a commit, and the function that writes `replaced` within a statement, so both run under the
/// same lock.
final class SQLiteWriter: @unchecked Sendable {
    /// A checkpoint copies the log into the database after this many pages.
    private let checkpointPages: Int32
    /// From this many pages on, a checkpoint also waits for readers, so that the log restarts instead of growing.
    private let restartPages: Int32
    /// How long a batch waits for another program's transaction, in milliseconds. The caller then retries.
    private static let busyTimeout: Int32 = 250

    let connection: SQLiteConnection
    private var growth: SQLiteGrowth = SQLiteGrowth()
    /// Pages in the log, written by SQLite's hook at each commit.
    private let logPages = UnsafeMutablePointer<Int32>.allocate(capacity: 1)
    /// The length of the log from which on a checkpoint waits for readers again: while a reader stays, not every batch
    /// should wait.
    private var nextRestart: Int32
    /// Whether another program has been reading for so long that the log can't restart.
    var isLogHeld: Bool { nextRestart > restartPages }

    /// An SQL function that returns its argument and counts its calls. It reveals, within the same statement, that a
    /// put replaced a record, which SQLite itself doesn't report. Only the writing connection has it.
    static let replacedFunction = "kv_replaced"
    /// Calls of `replacedFunction`, counted by SQLite within a statement.
    var replacedLast = false
    let replaced = UnsafeMutablePointer<Int64>.allocate(capacity: 1)

    init(
        _ connection: SQLiteConnection, checkpointPages: Int32 = 4096, restartPages: Int32 = 65536
    ) throws(SQLiteError) {
        self.connection = connection
        self.checkpointPages = checkpointPages
        self.restartPages = restartPages
        nextRestart = restartPages
        replaced.initialize(to: 0)
        logPages.initialize(to: checkpointPages)
        sqlite3_wal_hook(
            connection.handle,
            { context, _, _, pages in
                context?.assumingMemoryBound(to: Int32.self).pointee = pages
                return SQLITE_OK
            }, logPages)
        try connection.check(
            sqlite3_create_function_v2(
                connection.handle, SQLiteWriter.replacedFunction, 1, SQLITE_UTF8 | SQLITE_DIRECTONLY, replaced,
                { context, _, arguments in
                    sqlite3_user_data(context)?.assumingMemoryBound(to: Int64.self).pointee += 1
                    sqlite3_result_value(context, arguments?.pointee)
                }, nil, nil, nil))
    }

    deinit {
        connection.close()
        logPages.deallocate()
        replaced.deallocate()
    }

    /// What a failed batch means for the backend.
    enum Failure: Error {
        /// The batch was rolled back; the connection remains usable.
        case rolledBack(SQLiteError)
        /// The outcome is unknown.
        case unknown(SQLiteError)
    }

    /// Applies the batch as one transaction, durable on return. On a full disk the log is restarted, if possible, to
    /// reuse its room.
    func apply(_ batch: [StorageOperation]) throws(Failure) {
        do throws(Failure) {
            try attempt(batch)
        } catch {
            guard case .rolledBack(let reason) = error, reason.isDiskFull, try restartLog() else { throw error }
            try attempt(batch)
        }
    }

    /// Moves the log into the database, so that the next batch restarts it in its existing space.
    /// - Returns: whether there was anything to move, and it was moved.
    private func restartLog() throws(Failure) -> Bool {
        guard logPages.pointee > 0 else { return false }
        do throws(SQLiteError) {
            guard try moveLog(SQLITE_CHECKPOINT_RESTART) else { return false }
        } catch {
            throw .unknown(error)
        }
        beginAnew()
        return true
    }

    /// Makes the next batch the first one in the log.
    private func beginAnew() {
        logPages.pointee = 0
        nextRestart = restartPages
    }

    /// Rewrites the records in another format as one transaction, durable on return.
    func migrate(to format: SQLiteFormat) throws(Failure) {
        try transaction { () throws(SQLiteError) in try connection.execute(format.migration) }
        connection.format = format
    }

    private func attempt(_ batch: [StorageOperation]) throws(Failure) {
        try transaction { () throws(SQLiteError) in
            var added: Int64 = 0
            for operation in batch { added += try apply(operation) }
            if added != 0 {
                let statement = try connection.statement(.addToCount)
                try statement.bind(1, added)
                try statement.run()
            }
        }
    }

    private func transaction(_ body: () throws(SQLiteError) -> Void) throws(Failure) {
        do throws(SQLiteError) {
            try connection.statement(.begin).run()
            try growth.begin(on: connection)
            try body()
            try growth.allocate(on: connection)
        } catch {
            try rollBack(after: error)
            throw .rolledBack(error)
        }
        do throws(SQLiteError) {
            try connection.statement(.commit).run()
            growth.commit()
        } catch {
            try rollBack(after: error)
            // The disk fills up before the commit mark is written; a failed sync reports another code. Only when the
            // log's index has no room is the mark there: a crash may then bring the batch back, which leads to the same
            // state as repeating it.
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

    /// Moves the log into the database when it has become long.
    ///
    /// A full disk or readers in the way are no failure: the log keeps everything, and the next batch tries again.
    /// - Throws: another error, such as a failed fsync of the database.
    func checkpointIfLong() throws(SQLiteError) {
        let pages = logPages.pointee
        guard pages >= checkpointPages else {
            nextRestart = restartPages
            return
        }
        let restarts = pages >= nextRestart
        let isMoved = try moveLog(restarts ? SQLITE_CHECKPOINT_RESTART : SQLITE_CHECKPOINT_PASSIVE)
        guard restarts else { return }
        if isMoved { beginAnew() } else { nextRestart = pages + checkpointPages }
    }

    /// Moves the log into the database and gives its room back to the disk. Does nothing while a reader or a full disk
    /// is in the way.
    func emptyLog() throws(SQLiteError) {
        if try moveLog(SQLITE_CHECKPOINT_TRUNCATE) { beginAnew() }
    }

    /// - Returns: whether all was moved that the mode promises; not while a reader or a full disk is in the way.
    private func moveLog(_ mode: Int32) throws(SQLiteError) -> Bool {
        let code = sqlite3_wal_checkpoint_v2(connection.handle, nil, mode, nil, nil)
        guard code != SQLITE_OK else { return true }
        let error = SQLiteError(code: code, connection: connection.handle)
        guard error.isBusy || error.isDiskFull else { throw error }
        return false
    }

    /// Moves the whole log into the database and empties it, before anything is read.
    ///
    /// A process that ended before its log was synced, or because the sync failed, leaves transactions that are visible
    /// but may not be on the disk. Later ones would be appended behind them, and a power cut would lose them all.
    /// Syncing the log again is not enough: after a failed sync the system marks unwritten pages as clean. So the
    /// visible transactions are written again.
    ///
    /// While another program reads from the log, or the disk has no room to move it to, the log is rewritten in place.
    /// - Throws: `.inUse` while another program writes.
    func rewriteLog(of file: String) throws(StorageError) {
        connection.wait(milliseconds: 1000)
        defer { connection.wait(milliseconds: SQLiteWriter.busyTimeout) }
        do throws(SQLiteError) {
            if try moveLog(SQLITE_CHECKPOINT_TRUNCATE) { return }
        } catch {
            throw error.storageError("cannot checkpoint the write-ahead log", path: file)
        }
        do throws(SQLiteError) {
            try connection.execute("BEGIN IMMEDIATE")
        } catch {
            throw error.storageError("cannot rewrite the write-ahead log", path: file)
        }
        // Ends the transaction, in which nothing was written, also after an error.
        defer { sqlite3_exec(connection.handle, "ROLLBACK", nil, nil, nil) }
        try SQLiteFiles.rewrite("\(file)-wal")
    }
}
#endif
