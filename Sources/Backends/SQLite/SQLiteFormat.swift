#if SQLite
import KVProtocols

/// The layout of the table `records`, which the database records in its `user_version`. Both formats have the same
/// columns.
enum SQLiteFormat: Int64 {
    /// Rows are stored in the primary key's B-tree. A row of more than about 1,000 bytes takes an extra page, and every
    /// comparison with its key reads the whole row.
    case keyTree = 1
    /// Rows are stored by rowid and found through an index, so the search for a key reads no values.
    case rowids = 2

    /// Selects the best format that every release at this cluster level (`ClusterLevel`) can read.
    init(level: Int) { self = level >= ClusterLevel.sqliteRowids ? .rowids : .keyTree }

    /// SQLite's name for the tree that orders the keys, in both formats.
    static let keyIndexName = "sqlite_autoindex_records_1"

    /// The SQL that creates the table and marks the database with the format.
    ///
    /// `value` is NULL for a tombstone. It is the last column, so that a scan without values needn't load it. Counters
    /// beyond 2^63 appear negative, because SQLite has no unsigned integers.
    var creationSQL: String {
        """
        CREATE TABLE records (
            partition INTEGER NOT NULL,
            key TEXT NOT NULL COLLATE BINARY,
            ballot_counter INTEGER NOT NULL,
            ballot_node INTEGER NOT NULL,
            sequence INTEGER NOT NULL,
            expires_at_ms INTEGER NOT NULL,
            checksum INTEGER NOT NULL,
            value BLOB,
            \(self == .keyTree ? "PRIMARY KEY" : "UNIQUE") (partition, key)
        )\(self == .keyTree ? " WITHOUT ROWID" : "");
        PRAGMA user_version = \(rawValue);
        """
    }

    /// The SQL that moves the records, unchanged, from a table in another format to a table in this format. It must run
    /// in a transaction. With `legacy_alter_table`, views that a user added keep pointing at `records` after the
    /// rename.
    var migrationSQL: String {
        """
        PRAGMA legacy_alter_table = 1;
        ALTER TABLE records RENAME TO former_records;
        \(creationSQL)
        INSERT INTO records SELECT * FROM former_records;
        DROP TABLE former_records;
        """
    }
}
#endif
