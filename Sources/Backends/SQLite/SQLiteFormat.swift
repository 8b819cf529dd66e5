#if SQLite
import KVProtocols

/// The layout of the table `records`, which the database names in its `user_version`. Both have the same columns.
enum SQLiteFormat: Int64 {
    /// Rows are stored in the tree of their keys. A row of more than about 1,000 bytes takes an extra page, and every
    /// comparison with its key reads the whole row.
    case keyTree = 1
    /// Rows are stored by rowid and found through an index, so the search for a key reads no values.
    case rowids = 2

    /// The best format that releases of this `ClusterLevel` can read.
    init(level: Int) { self = level >= ClusterLevel.sqliteRowids ? .rowids : .keyTree }

    /// SQLite's name for the tree that orders the keys, in both formats.
    static let keyIndex = "sqlite_autoindex_records_1"

    /// Creates the table, and marks the database with the format.
    ///
    /// `value` is NULL for a tombstone, and the last column, so that a scan without values needn't load it. Counters
    /// beyond 2^63 appear negative: SQLite has no unsigned numbers.
    var creation: String {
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

    /// Moves the records of another format into this one, unchanged; to be run in a transaction. The legacy way of
    /// renaming leaves views that a user added pointing at `records`.
    var migration: String {
        """
        PRAGMA legacy_alter_table = 1;
        ALTER TABLE records RENAME TO former_records;
        \(creation)
        INSERT INTO records SELECT * FROM former_records;
        DROP TABLE former_records;
        """
    }
}
#endif
