#if LMDB
import CLMDB
import KVProtocols

extension LMDBEnvironment {
    /// The size to which a map of `size` bytes grows.
    static func grownMapSize(_ size: Int) -> Int { size + min(size, maximumMapGrowthBytes) }

    /// Opens LMDB's unnamed database, which holds the records and the metadata, without writing.
    static func openDatabase(_ environment: OpaquePointer) throws(LMDBError) -> MDB_dbi {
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
        return database
    }
}
#endif
