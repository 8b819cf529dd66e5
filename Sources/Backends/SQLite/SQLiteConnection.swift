#if SQLite
import CSQLite
import KVProtocols

import Glibc

/// One connection with its prepared statements.
///
/// `@unchecked Sendable`: each connection is held in a `Mutex` (the write connection as part of its `SQLiteWriter`),
/// and is used only while that lock is held. It is opened with `SQLITE_OPEN_NOMUTEX`, so it has no lock of its own.
final class SQLiteConnection: @unchecked Sendable {
    enum Mode {
        /// Creates the file when it is missing.
        case writing
        /// Never writes and never checkpoints.
        case reading
    }

    let handle: OpaquePointer
    /// The I/O methods that replace SQLite's own for this connection, so that extending the WAL index on a full disk
    /// fails with an error instead of SIGBUS. They must outlive the connection.
    private let ioMethods: UnsafeMutableRawPointer?
    /// The cached statements, indexed by the query's raw value and prepared on first use.
    private var statements = [SQLiteStatement?](repeating: nil, count: SQLiteSchema.Query.allCases.count)
    /// The database's format, which selects the SQL of the statements. The statements for `.keyTree` are valid in both
    /// formats, so a read connection may keep using them for a while after a migration.
    var format = SQLiteFormat.keyTree {
        didSet {
            for statement in statements { statement?.finalize() }
            statements = statements.map { _ in nil }
        }
    }

    init(_ file: String, _ mode: Mode) throws(SQLiteError) {
        let flags =
            switch mode {
            case .writing: SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE
            case .reading: SQLITE_OPEN_READONLY
            }
        var opened: OpaquePointer?
        let code = sqlite3_open_v2(file, &opened, flags | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_NOFOLLOW, nil)
        guard let opened, code == SQLITE_OK else {
            let error = SQLiteError(code: code, connection: opened)
            sqlite3_close_v2(opened)
            throw error
        }
        // If a file can't be opened for writing, for example for lack of descriptors, SQLite silently opens it
        // read-only.
        if case .writing = mode, sqlite3_db_readonly(opened, "main") == 1 {
            let error = SQLiteError(code: SQLITE_READONLY, connection: nil)
            sqlite3_close_v2(opened)
            throw error
        }
        handle = opened
        // Only the write connection extends the WAL index, so only that connection needs the replacement methods.
        ioMethods = if case .writing = mode { kv_require_index_room(opened) } else { nil }
        sqlite3_extended_result_codes(handle, 1)
        setBusyTimeout(milliseconds: 5000)
    }

    /// Sets how long calls wait for other programs' transactions before they fail with `SQLITE_BUSY`.
    func setBusyTimeout(milliseconds: Int32) { sqlite3_busy_timeout(handle, milliseconds) }

    deinit { close() }

    private var isClosed = false

    /// Finalizes the statements and closes the connection. Idempotent.
    func close() {
        guard !isClosed else { return }
        isClosed = true
        for statement in statements { statement?.finalize() }
        statements = []
        sqlite3_close_v2(handle)
        free(ioMethods)
    }

    /// Throws unless `code` means success, a row, or the end of rows.
    func check(_ code: Int32) throws(SQLiteError) {
        guard code == SQLITE_OK || code == SQLITE_ROW || code == SQLITE_DONE else {
            throw SQLiteError(code: code, connection: handle)
        }
    }

    /// Runs statements and discards their results.
    func execute(_ sql: String) throws(SQLiteError) {
        try check(sqlite3_exec(handle, sql, nil, nil, nil))
    }

    /// The prepared statement for a query, which is cached.
    @inline(__always)
    func statement(_ query: SQLiteSchema.Query) throws(SQLiteError) -> SQLiteStatement {
        if let cached = statements[query.rawValue] { return cached }
        let prepared = try prepare(query.sql(in: format))
        statements[query.rawValue] = prepared
        return prepared
    }

    func prepare(_ sql: String) throws(SQLiteError) -> SQLiteStatement {
        var prepared: OpaquePointer?
        try check(sqlite3_prepare_v3(handle, sql, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &prepared, nil))
        guard let prepared else { throw SQLiteError(code: SQLITE_MISUSE, connection: handle) }
        return SQLiteStatement(handle: prepared, connection: handle)
    }

    /// The first column of the first row as a string; `nil` if there is no row.
    func queryText(_ sql: String) throws(SQLiteError) -> String? {
        let query = try prepare(sql)
        defer { query.finalize() }
        return try query.step() ? String(decoding: query.borrowedBytes(0), as: UTF8.self) : nil
    }

    /// The first column of the first row as an integer; 0 if there is no row.
    func queryInteger(_ sql: String) throws(SQLiteError) -> Int64 {
        let query = try prepare(sql)
        defer { query.finalize() }
        return try query.step() ? query.integer(0) : 0
    }
}
#endif
