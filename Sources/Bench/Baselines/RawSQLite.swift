#if SQLite
import CSQLite
import KVBackendBench
import KVProtocols

/// The baseline for the SQLite backend. It calls SQLite directly with prepared statements, and uses the backend's
/// tables, settings and checkpoint interval. It is the checked baseline if `verifiesReads` is set, and otherwise the
/// raw baseline (see `Baselines`).
///
/// `@unchecked Sendable`: the write connection is used only by `apply` and `close`, which one thread calls at a time.
final class RawSQLite: BenchTarget, @unchecked Sendable {
    private static let schema = """
        CREATE TABLE records (
            partition INTEGER NOT NULL, key TEXT NOT NULL COLLATE BINARY, ballot_counter INTEGER NOT NULL,
            ballot_node INTEGER NOT NULL, sequence INTEGER NOT NULL, expires_at_ms INTEGER NOT NULL,
            checksum INTEGER NOT NULL, value BLOB, UNIQUE (partition, key)
        );
        """
    /// The statement for a put. It avoids `INSERT OR REPLACE`, which would give an overwritten row a new rowid, and so
    /// rewrite the index too.
    private static let upsert = """
        INSERT INTO records VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8) ON CONFLICT (partition, key) DO UPDATE SET
            ballot_counter = ?3, ballot_node = ?4, sequence = ?5, expires_at_ms = ?6, checksum = ?7, value = ?8
        """
    private static let settings = """
        PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 4096;
        PRAGMA fullfsync = 1; PRAGMA checkpoint_fullfsync = 1; PRAGMA cache_size = -16384;
        PRAGMA journal_size_limit = 67108864; PRAGMA trusted_schema = 0; PRAGMA secure_delete = FAST;
        """

    private let file: String
    private let verifiesReads: Bool
    private let connection: OpaquePointer
    private var putStatement: OpaquePointer?
    private var purgeStatement: OpaquePointer?
    private var beginStatement: OpaquePointer?
    private var commitStatement: OpaquePointer?

    init(_ directory: String, verifiesReads: Bool) throws(StorageError) {
        file = "\(directory)/kv.sqlite3"
        self.verifiesReads = verifiesReads
        connection = try RawSQLite.open(file, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE)
        try execute(RawSQLite.settings)
        if try isEmpty() { try execute(RawSQLite.schema) }
        putStatement = try RawSQLite.prepare(connection, RawSQLite.upsert, file)
        purgeStatement = try RawSQLite.prepare(
            connection, "DELETE FROM records WHERE partition = ?1 AND key = ?2", file)
        beginStatement = try RawSQLite.prepare(connection, "BEGIN IMMEDIATE", file)
        commitStatement = try RawSQLite.prepare(connection, "COMMIT", file)
    }

    static func open(_ file: String, _ flags: Int32) throws(StorageError) -> OpaquePointer {
        var opened: OpaquePointer?
        let code = sqlite3_open_v2(file, &opened, flags | SQLITE_OPEN_NOMUTEX, nil)
        guard let opened, code == SQLITE_OK else {
            sqlite3_close_v2(opened)
            throw Baselines.failure("sqlite3_open_v2", String(cString: sqlite3_errstr(code)), file)
        }
        sqlite3_busy_timeout(opened, 5000)
        return opened
    }

    static func prepare(_ connection: OpaquePointer, _ sql: String, _ file: String) throws(StorageError)
        -> OpaquePointer?
    {
        var statement: OpaquePointer?
        let code = sqlite3_prepare_v3(connection, sql, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &statement, nil)
        guard code == SQLITE_OK else {
            throw Baselines.failure("sqlite3_prepare_v3", String(cString: sqlite3_errmsg(connection)), file)
        }
        return statement
    }

    private func execute(_ sql: String) throws(StorageError) {
        try check(sqlite3_exec(connection, sql, nil, nil, nil), SQLITE_OK, "sqlite3_exec")
    }

    private func isEmpty() throws(StorageError) -> Bool {
        let statement = try RawSQLite.prepare(connection, "SELECT COUNT(*) FROM sqlite_schema", file)
        defer { sqlite3_finalize(statement) }
        try check(sqlite3_step(statement), SQLITE_ROW, "sqlite3_step")
        return sqlite3_column_int64(statement, 0) == 0
    }

    private func check(_ code: Int32, _ expected: Int32, _ call: String) throws(StorageError) {
        guard code == expected else {
            throw Baselines.failure(call, String(cString: sqlite3_errmsg(connection)), file)
        }
    }

    private func run(_ statement: OpaquePointer?) throws(StorageError) {
        let code = sqlite3_step(statement)
        sqlite3_reset(statement)
        try check(code, SQLITE_DONE, "sqlite3_step")
    }

    func apply(_ batch: [StorageOperation]) throws(StorageError) {
        try run(beginStatement)
        do throws(StorageError) {
            for operation in batch { try apply(operation) }
            try run(commitStatement)
        } catch {
            sqlite3_exec(connection, "ROLLBACK", nil, nil, nil)
            throw error
        }
    }

    /// Applies one operation. Keys and values are bound without a copy, because they outlive `sqlite3_step`.
    private func apply(_ operation: StorageOperation) throws(StorageError) {
        switch operation {
        case .put(let partition, let key, let record):
            try key.bytes.withUnsafeBufferPointer { key throws(StorageError) in
                try (record.value ?? []).withUnsafeBufferPointer { value throws(StorageError) in
                    sqlite3_bind_int64(putStatement, 1, Int64(partition.rawValue))
                    RawSQLite.bindKey(putStatement, key)
                    sqlite3_bind_int64(putStatement, 3, Int64(bitPattern: record.version.ballot.counter))
                    sqlite3_bind_int64(putStatement, 4, Int64(record.version.ballot.node.rawValue))
                    sqlite3_bind_int64(putStatement, 5, Int64(bitPattern: record.version.sequence))
                    sqlite3_bind_int64(putStatement, 6, Int64(bitPattern: record.expiresAt))
                    sqlite3_bind_int64(putStatement, 7, Int64(record.checksum))
                    if record.isTombstone {
                        sqlite3_bind_null(putStatement, 8)
                    } else if value.isEmpty {
                        sqlite3_bind_zeroblob(putStatement, 8, 0)
                    } else {
                        sqlite3_bind_blob64(putStatement, 8, value.baseAddress, UInt64(value.count), nil)
                    }
                    try run(putStatement)
                }
            }
        case .purge(let partition, let key):
            try key.bytes.withUnsafeBufferPointer { key throws(StorageError) in
                sqlite3_bind_int64(purgeStatement, 1, Int64(partition.rawValue))
                RawSQLite.bindKey(purgeStatement, key)
                try run(purgeStatement)
            }
        default: throw Baselines.unsupported(file)
        }
    }

    static func bindKey(_ statement: OpaquePointer?, _ key: UnsafeBufferPointer<UInt8>) {
        guard let start = key.baseAddress else {
            sqlite3_bind_text(statement, 2, "", 0, nil)
            return
        }
        sqlite3_bind_text(
            statement, 2, UnsafeRawPointer(start).assumingMemoryBound(to: CChar.self), Int32(key.count), nil)
    }

    func makeReader() throws(StorageError) -> any BenchReader {
        try RawSQLiteReader(file, verifiesReads: verifiesReads)
    }
    func prepareScans() throws(StorageError) {}

    func close() throws(StorageError) {
        for statement in [putStatement, purgeStatement, beginStatement, commitStatement] { sqlite3_finalize(statement) }
        sqlite3_close_v2(connection)
    }
}
#endif
