#if LMDB
import CLMDB
import KVProtocols

extension LMDBEnvironment {
    /// The name of the separate database in which the legacy storage format kept metadata. The root of that database is
    /// an entry in LMDB's unnamed database.
    private static let legacyMetadataName = "metadata"

    /// Opens LMDB's unnamed database, which holds the records and the metadata. A database in the legacy format is
    /// migrated atomically to the current format.
    static func openDatabase(_ environment: OpaquePointer) throws(LMDBError) -> MDB_dbi {
        while true {
            do throws(LMDBError) {
                return try attemptToOpen(environment)
            } catch {
                // If the file is larger than the configured map size, the map is only as long as the file, which leaves
                // no space for the migration. Grow the map, and try again.
                guard error.isMapFull else { throw error }
                var information = MDB_envinfo()
                try LMDBError.check(mdb_env_info(environment, &information))
                try LMDBError.check(mdb_env_set_mapsize(environment, grownMapSize(information.me_mapsize)))
            }
        }
    }

    /// The size to which a map of `size` bytes grows.
    static func grownMapSize(_ size: Int) -> Int { size + min(size, maximumMapGrowthBytes) }

    private static func attemptToOpen(_ environment: OpaquePointer) throws(LMDBError) -> MDB_dbi {
        if let database = try openIfCurrentFormat(environment) { return database }
        var transaction: OpaquePointer?
        try LMDBError.check(mdb_txn_begin(environment, nil, 0, &transaction))
        guard let transaction else { throw LMDBError(code: MDB_BAD_TXN) }
        var database: MDB_dbi = 0
        do throws(LMDBError) {
            try LMDBError.check(mdb_dbi_open(transaction, nil, 0, &database))
            try migrateLegacyMetadata(transaction, to: database)
        } catch {
            mdb_txn_abort(transaction)
            throw error
        }
        try LMDBError.check(mdb_txn_commit(transaction))
        return database
    }

    /// Opens the database without writing, or returns `nil` if it is in the legacy format. If an unreadable page hides
    /// the format, this assumes the current one: the legacy format is unlikely, and the readable records are still
    /// useful.
    private static func openIfCurrentFormat(_ environment: OpaquePointer) throws(LMDBError) -> MDB_dbi? {
        var transaction: OpaquePointer?
        try LMDBError.check(mdb_txn_begin(environment, nil, UInt32(MDB_RDONLY), &transaction))
        guard let transaction else { throw LMDBError(code: MDB_BAD_TXN) }
        defer { mdb_txn_abort(transaction) }
        // The reader table in `lock.mdb` may be stale: a previous process that was over its disk quota may have updated
        // only a private copy of the table (see `LMDBGuard.open`). LMDB rebuilds the table only if no other program has
        // it open, and a commit with a stale transaction number would corrupt the database.
        var information = MDB_envinfo()
        try LMDBError.check(mdb_env_info(environment, &information))
        guard mdb_txn_id(transaction) == information.me_last_txnid else { throw .staleReaderTable }
        var database: MDB_dbi = 0
        try LMDBError.check(mdb_dbi_open(transaction, nil, 0, &database))
        let code = Array(legacyMetadataName.utf8).withMDBValue { key in
            var value = MDB_val()
            return kv_guarded_get(LMDBGuard.forReads, transaction, database, &key, &value, 0)
        }
        if code == MDB_SUCCESS { return nil }
        guard code == MDB_NOTFOUND || code == kv_unreadable else { throw LMDBError(code: code) }
        return database
    }

    private static func migrateLegacyMetadata(_ transaction: OpaquePointer, to database: MDB_dbi) throws(LMDBError) {
        var legacyDatabase: MDB_dbi = 0
        let code = mdb_dbi_open(transaction, legacyMetadataName, 0, &legacyDatabase)
        if code == MDB_NOTFOUND { return }
        try LMDBError.check(code)
        // The entries are copied before anything is written, because a write may reuse the page that LMDB's pointers
        // refer to.
        var entries: [(key: [UInt8], value: [UInt8])] = []
        let cursor = try LMDBCursor(transaction, legacyDatabase)
        var found = try [0 as UInt8].withMDBValue { key throws(LMDBError) in try cursor.seek(atOrAfter: &key) }
        while let (key, value) = found {
            entries.append((LMDBLayout.metadataKeyPrefix + Array(key.bytes), Array(value.bytes)))
            found = try cursor.next()
        }
        cursor.close()
        for (key, value) in entries {
            let code = key.withMDBValue { key in value.withMDBValue { mdb_put(transaction, database, &key, &$0, 0) } }
            try LMDBError.check(code)
        }
        try LMDBError.check(mdb_drop(transaction, legacyDatabase, 1))
    }
}
#endif
