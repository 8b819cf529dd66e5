#if SQLite
import CSQLite
import KVProtocols

/// The database schema. Its two main tables, `records` and `metadata`, are easy to read with the `sqlite3` shell. For
/// example:
///
///     SELECT partition, key, CAST(value AS TEXT) FROM records
enum SQLiteSchema {
    static let fileName = "kv.sqlite3"
    /// The suffixes of the files that SQLite keeps next to the database while it is open.
    static let sideFileSuffixes = ["-wal", "-shm", "-journal"]
    /// The application ID, "kvst" in ASCII, by which `file` and other programs recognise the database.
    private static let applicationID: Int64 = 0x6B76_7374

    /// The SQL that creates all tables except `records`, which `SQLiteFormat` defines.
    private static let createTablesSQL = """
        CREATE TABLE metadata (
            partition INTEGER NOT NULL, -- -1: of the node
            name TEXT NOT NULL,
            checksum INTEGER NOT NULL,
            value BLOB NOT NULL,
            PRIMARY KEY (partition, name)
        ) WITHOUT ROWID;
        CREATE TABLE counts (name TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT ROWID;
        INSERT INTO counts VALUES ('records', 0);
        PRAGMA application_id = \(applicationID);
        """

    /// Configures the write connection, and creates the tables if the database is new.
    /// - Parameter formatIfNew: the format for a new database. The connection is set to the database's actual format.
    /// - Throws: `.foreign` if the database belongs to another application or has a newer format.
    static func setUp(_ connection: SQLiteConnection, formatIfNew: SQLiteFormat, path: String) throws(StorageError) {
        do throws(SQLiteError) {
            // `synchronous = FULL` syncs the log at every commit.
            //
            // `wal_autocheckpoint` must not be set, even to 0, because that would remove the WAL hook of
            // `SQLiteWriter`. The writer replaces SQLite's hook and runs the checkpoints itself, so that it sees their
            // errors.
            //
            // `secure_delete = FAST` overrides the default of Debian's library, which overwrites all deleted content.
            // With that default, each deletion would write as many bytes as the value has, and use up the remaining
            // space on a full disk.
            try connection.execute(
                """
                PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
                PRAGMA fullfsync = 1; PRAGMA checkpoint_fullfsync = 1; PRAGMA cache_size = -16384;
                PRAGMA journal_size_limit = 67108864; PRAGMA trusted_schema = 0; PRAGMA secure_delete = FAST;
                """)
            if try connection.queryInteger("SELECT COUNT(*) FROM sqlite_schema") == 0 {
                try connection.execute("BEGIN IMMEDIATE; \(formatIfNew.creationSQL) \(createTablesSQL) COMMIT;")
            }
            // Run an empty write transaction, which is the only way to detect that the log or its index was opened
            // read-only.
            try connection.execute("BEGIN IMMEDIATE; COMMIT;")
        } catch {
            throw error.storageError("cannot open the database", path: path)
        }
        let found: (application: Int64, version: Int64)
        do throws(SQLiteError) {
            found = try (
                connection.queryInteger("PRAGMA application_id"), connection.queryInteger("PRAGMA user_version")
            )
        } catch {
            throw error.storageError("cannot read the database", path: path)
        }
        guard found.application == applicationID else {
            throw StorageError(
                .foreign, "\(fileName) belongs to another application; use another directory", path: path)
        }
        guard let format = SQLiteFormat(rawValue: found.version) else {
            throw StorageError(
                .foreign,
                """
                \(fileName) has format \(found.version), but this version supports formats up to \
                \(SQLiteFormat.rowids.rawValue); use a newer version of kv
                """,
                path: path)
        }
        connection.format = format
    }

    // MARK: Statements

    private static let headerColumns = "ballot_counter, ballot_node, sequence, expires_at_ms, checksum"

    /// The statements that are kept prepared. They are numbered, because a lookup by text costs as much as a short
    /// read.
    enum Query: Int, CaseIterable {
        case begin, commit, rollBack
        case read, readVersion, metadata, recordCount, freePages, pages, pageSize, overflowPercent
        /// Scans. In their results, columns 0 to 4 are the header, 5 is the tombstone flag, 6 is the key, and 7 is the
        /// value if requested.
        case scanFrom, scanAfter, scanKeysFrom, scanKeysAfter
        /// Stores a record, and calls `SQLiteWriter.replacementCounterFunction` if the key already had a record.
        case put
        /// Replaces a key's record. Does nothing if the key has none.
        case update
        case purge, wipeRecords, wipeMetadata, putMetadata, removeMetadata, addToCount

        static func scan(withValues: Bool, includingStart: Bool) -> Query {
            switch (withValues, includingStart) {
            case (true, true): .scanFrom
            case (true, false): .scanAfter
            case (false, true): .scanKeysFrom
            case (false, false): .scanKeysAfter
            }
        }

        func sql(in format: SQLiteFormat) -> String {
            (format == .rowids ? keyCheckingSQL : nil) ?? commonSQL
        }

        /// The SQL for the `.rowids` format, or `nil` if the query is the same in both formats. In `.rowids`, a corrupt
        /// index entry can lead to the row of another key. A query whose result is verified against the record's
        /// checksum detects that. Puts, updates and reads that load no value verify no checksum, so they compare the
        /// row's key with the index entry's key instead.
        private var keyCheckingSQL: String? {
            // If the keys differ, a read gets -1 for `ballot_node`, which makes the header invalid, and a write stores
            // a NULL checksum, which violates a constraint.
            let headerColumns = "r.ballot_counter, ifnull(r.ballot_node, -1), r.sequence, r.expires_at_ms, r.checksum"
            let fromClause = """
                FROM records AS i INDEXED BY \(SQLiteFormat.keyIndexName) LEFT JOIN records AS r NOT INDEXED
                    ON r.rowid = i.rowid AND r.partition = i.partition AND r.key = i.key WHERE i.partition = ?1
                """
            let selectKeys = "SELECT \(headerColumns), typeof(r.value) = 'null', i.key \(fromClause)"
            let checksum = "CASE WHEN partition = ?1 AND key = ?2 THEN ?7 END"
            return switch self {
            case .readVersion: "SELECT \(headerColumns) \(fromClause) AND i.key = ?2"
            case .scanKeysFrom: "\(selectKeys) AND i.key >= ?2 ORDER BY i.key"
            case .scanKeysAfter: "\(selectKeys) AND i.key > ?2 ORDER BY i.key"
            case .put: Query.putSQL(checksum: checksum)
            case .update: Query.updateSQL(checksum: checksum)
            default: nil
            }
        }

        /// The SQL that is valid in both formats.
        private var commonSQL: String {
            switch self {
            case .begin: "BEGIN IMMEDIATE"
            case .commit: "COMMIT"
            case .rollBack: "ROLLBACK"
            case .read: "SELECT \(headerColumns), value FROM records WHERE partition = ?1 AND key = ?2"
            case .readVersion: "SELECT \(headerColumns) FROM records WHERE partition = ?1 AND key = ?2"
            case .metadata: "SELECT checksum, value FROM metadata WHERE partition = ?1 AND name = ?2"
            case .recordCount: "SELECT value FROM counts WHERE name = 'records'"
            case .freePages: "PRAGMA freelist_count"
            case .pages: "PRAGMA page_count"
            case .pageSize: "PRAGMA page_size"
            case .overflowPercent: SQLiteMigrationAdvice.overflowQuery
            case .scanFrom: Query.scanSQL(", value", ">=")
            case .scanAfter: Query.scanSQL(", value", ">")
            case .scanKeysFrom: Query.scanSQL("", ">=")
            case .scanKeysAfter: Query.scanSQL("", ">")
            case .put: Query.putSQL(checksum: "?7")
            case .update: Query.updateSQL(checksum: "?7")
            case .purge: "DELETE FROM records WHERE partition = ?1 AND key = ?2"
            case .wipeRecords: "DELETE FROM records WHERE partition = ?1"
            case .wipeMetadata: "DELETE FROM metadata WHERE partition = ?1"
            case .putMetadata:
                "INSERT OR REPLACE INTO metadata (partition, name, checksum, value) VALUES (?1, ?2, ?3, ?4)"
            case .removeMetadata: "DELETE FROM metadata WHERE partition = ?1 AND name = ?2"
            case .addToCount: "UPDATE counts SET value = value + ?1 WHERE name = 'records'"
            }
        }

        private static func putSQL(checksum: String) -> String {
            """
            INSERT INTO records (partition, key, \(headerColumns), value) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
                ON CONFLICT (partition, key) DO UPDATE SET ballot_counter = ?3, ballot_node = ?4, sequence = ?5,
                expires_at_ms = ?6, checksum = \(SQLiteWriter.replacementCounterFunction)(\(checksum)), value = ?8
            """
        }

        private static func updateSQL(checksum: String) -> String {
            """
            UPDATE records SET ballot_counter = ?3, ballot_node = ?4, sequence = ?5, expires_at_ms = ?6,
                checksum = \(checksum), value = ?8 WHERE partition = ?1 AND key = ?2
            """
        }

        /// The SQL of a scan. It uses `typeof`, which does not load the value, unlike `IS NULL`.
        private static func scanSQL(_ valueColumn: String, _ comparison: String) -> String {
            """
            SELECT \(headerColumns), typeof(value) = 'null', key\(valueColumn) FROM records
                WHERE partition = ?1 AND key \(comparison) ?2 ORDER BY key
            """
        }
    }

    /// The value that represents `scope` in the `partition` column of the metadata table.
    static func partitionColumnValue(_ scope: MetadataScope) -> Int64 {
        switch scope {
        case .node: -1
        case .partition(let partition): Int64(partition.rawValue)
        }
    }

    static func metadataChecksum(_ scope: MetadataScope, _ name: String, _ value: [UInt8]) -> UInt32 {
        var crc = CRC32C()
        crc.update(UInt64(bitPattern: partitionColumnValue(scope)))
        crc.update(Array(name.utf8))
        crc.update(value)
        return crc.value
    }
}

extension SQLiteStatement {
    /// The header in columns 0 to 4; `nil` if a field is out of range.
    func header(isTombstone: Bool) -> RecordHeader? {
        guard let node = UInt32(exactly: integer(1)), let checksum = UInt32(exactly: integer(4)) else { return nil }
        let version = Version(
            ballot: Ballot(counter: unsignedInteger(0), node: NodeID(node)), sequence: unsignedInteger(2))
        return RecordHeader(
            Record(version: version, value: isTombstone ? nil : [], expiresAt: unsignedInteger(3), checksum: checksum))
    }

    /// The record of `key` whose header is in columns 0 to 4 and whose value is in `column`; `nil` when it fails
    /// verification.
    func verifiedRecord(of key: Key, valueColumn column: Int32, isTombstone: Bool) -> Record? {
        header(isTombstone: isTombstone)?.verifiedRecord(of: key, value: borrowedBytes(column))
    }
}
#endif
