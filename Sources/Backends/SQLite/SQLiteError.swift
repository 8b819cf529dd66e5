#if SQLite
import CSQLite
import KVProtocols

import Glibc

/// An extended result code of SQLite with the connection's own message.
struct SQLiteError: Error {
    var code: Int32
    var message: String
    /// The underlying `errno`; 0 if SQLite reports none.
    var systemErrno: Int32

    init(code: Int32, connection: OpaquePointer?) {
        self.code = code
        // SQLite keeps the last `errno` even after an error of another kind, so use it only for I/O errors. For a
        // failed write, prefer the `errno` of the write-ahead log (`kv_log_errno`), which `sqlite3_system_errno` lacks
        // after a commit.
        let isSystemError = [SQLITE_IOERR, SQLITE_CANTOPEN].contains(code & 0xFF)
        let walErrno = connection.map { code == SQLiteError.failedWriteCode ? kv_log_errno($0) : 0 } ?? 0
        systemErrno = connection.map { walErrno == 0 && isSystemError ? sqlite3_system_errno($0) : walErrno } ?? 0
        message = connection.map { String(cString: sqlite3_errmsg($0)) } ?? String(cString: sqlite3_errstr(code))
    }

    var primaryCode: Int32 { code & 0xFF }

    /// SQLite's message, with its error code and the system's.
    var cause: String { "\(message) (\(code)\(systemErrno == 0 ? "" : ", errno \(systemErrno)"))" }

    /// `SQLITE_IOERR_SHMSIZE`, a macro that Swift can't import: there is no space to grow the WAL index.
    private static let noSpaceForIndexCode = SQLITE_IOERR | 19 << 8
    /// `SQLITE_IOERR_SHMMAP`, which Swift can't import either.
    private static let failedMapCode = SQLITE_IOERR | 21 << 8
    /// `SQLITE_IOERR_FSYNC`, which Swift can't import either.
    private static let failedSyncCode = SQLITE_IOERR | 4 << 8

    /// `SQLITE_IOERR_WRITE`, which Swift can't import either.
    private static let failedWriteCode = SQLITE_IOERR | 3 << 8

    /// Whether a sync failed, so that the state of earlier writes is unknown.
    var isFailedSync: Bool { code == SQLiteError.failedSyncCode }

    /// Whether space has run out. SQLite has a code only for a full disk. It reports an exhausted quota, a lack of
    /// inodes and a file size limit as system errors.
    var isDiskFull: Bool {
        if isFailedSync { return false }
        return primaryCode == SQLITE_FULL || code == SQLiteError.noSpaceForIndexCode
            || [ENOSPC, EDQUOT, EFBIG].contains(systemErrno)
    }

    /// Whether another program's transaction blocked the call, which is temporary.
    var isBusy: Bool { primaryCode == SQLITE_BUSY || primaryCode == SQLITE_LOCKED }

    /// Whether the error indicates a corrupt file. The backend's statements are constant and respect the schema's
    /// constraints, so a schema or constraint error means that the stored schema or a row has changed.
    var isCorruption: Bool {
        let (notNull, primaryKey) = (SQLITE_CONSTRAINT | 5 << 8, SQLITE_CONSTRAINT | 6 << 8)
        if primaryCode == SQLITE_CORRUPT || code == notNull || code == primaryKey { return true }
        // A migration found the same key twice.
        if message == "UNIQUE constraint failed: records.partition, records.key" { return true }
        let schemaErrors = ["no such ", "table records has no", "table metadata has no", "unsupported file format"]
        return primaryCode == SQLITE_ERROR && schemaErrors.contains { message.hasPrefix($0) }
    }

    /// Converts this error to the `StorageError` that the backend contract specifies.
    func storageError(_ action: String, path: String) -> StorageError {
        switch isDiskFull ? SQLITE_FULL : primaryCode {
        case SQLITE_FULL:
            let remedy =
                systemErrno == EFBIG
                ? "the file size limit was reached; raise the limit (ulimit -f)" : "the disk is full; free some space"
            return StorageError(.full, "\(action): \(remedy). No data was lost", cause: cause, path: path)
        case SQLITE_READONLY, SQLITE_PERM, SQLITE_AUTH:
            return StorageError(
                .readOnly, "\(action): the database is not writable; check its owner, mode and mount options",
                cause: cause, path: path)
        case _ where isCorruption:
            return StorageError(
                .damaged,
                """
                \(action): the database is corrupt; restore the data directory, or \(StorageError.rebuildAdvice)
                """, cause: cause, path: path)
        case SQLITE_NOTADB:
            return StorageError(
                .damaged,
                """
                \(action): the file is not an SQLite database; restore the data directory, or \
                \(StorageError.rebuildAdvice)
                """, cause: cause, path: path)
        case SQLITE_BUSY, SQLITE_LOCKED:
            return StorageError(
                .inUse,
                """
                \(action): another process, such as a sqlite3 shell, has an open transaction on the database; run \
                COMMIT or ROLLBACK there, or stop that process
                """, cause: cause, path: path)
        case _ where code == SQLiteError.failedMapCode && systemErrno != ENOMEM:
            return .sharedMappingUnsupported(cause: cause, path: path)
        case SQLITE_TOOBIG:
            return StorageError(.invalid, "\(action): a value is too long for SQLite", cause: cause, path: path)
        default:
            return StorageError(.io, action, cause: cause, path: path)
        }
    }
}
#endif
