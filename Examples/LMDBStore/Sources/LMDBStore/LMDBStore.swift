import Glibc
import KVByteStore
import KVProtocols
import LibLMDB

/// `@unchecked Sendable`: only `init` changes the properties, and an LMDB environment is thread-safe.
struct LMDBStore: ByteStore, @unchecked Sendable {
    static let name = "example"
    private(set) var environment: OpaquePointer?
    private var database: MDB_dbi = 0

    init(directory: String, options: [String: OptionValue]) throws {
        try check(mdb_env_create(&environment))
        do {
            try check(mdb_env_set_mapsize(environment, 1 << 40))
            try check(mdb_env_open(environment, directory, 0, 0o600))
            // LMDB would crash on a truncated file, but reports a page of zeros as corruption.
            var (info, shape) = (MDB_envinfo(), MDB_stat())
            try check(max(mdb_env_info(environment, &info), mdb_env_stat(environment, &shape)))
            try check(truncate("\(directory)/data.mdb", (info.me_last_pgno + 1) * Int(shape.ms_psize)) == 0 ? 0 : errno)
            var database: MDB_dbi = 0
            try transaction(MDB_RDONLY) { try check(mdb_dbi_open($0, nil, 0, &database)) }
            self.database = database
        } catch {
            close()
            throw error
        }
    }

    func read(_ key: Bytes, found: (Bytes) -> Void) throws {
        var (key, value) = (MDB_val(key), MDB_val())
        try transaction(MDB_RDONLY) { if try check(mdb_get($0, database, &key, &value)) { found(value.bytes) } }
    }

    func scan(from start: Bytes, visit: (Bytes, Bytes) -> Bool) throws {
        try transaction(MDB_RDONLY) { transaction in
            var (cursor, key, value, step) = (OpaquePointer?.none, MDB_val(start), MDB_val(), MDB_SET_RANGE)
            try check(mdb_cursor_open(transaction, database, &cursor))
            defer { mdb_cursor_close(cursor) }
            while try check(mdb_cursor_get(cursor, &key, &value, step)), visit(key.bytes, value.bytes) {
                step = MDB_NEXT
            }
        }
    }

    func write(_ batch: [(key: Bytes, value: Bytes?)]) throws {
        try transaction(0) { transaction in
            for change in batch {
                var key = MDB_val(change.key)
                if var value = change.value.map(MDB_val.init) {
                    try check(mdb_put(transaction, database, &key, &value, 0))
                } else {
                    try check(mdb_del(transaction, database, &key, nil))
                }
            }
        }
    }

    func close() { mdb_env_close(environment) }

    private func transaction(_ flags: Int32, _ body: (OpaquePointer?) throws -> Void) throws {
        var transaction: OpaquePointer?
        try check(mdb_txn_begin(environment, nil, UInt32(flags), &transaction))
        defer { mdb_txn_abort(transaction) }
        try body(transaction)
        try check(mdb_txn_commit(transaction.take()))
    }
}

/// Returns whether the key was found.
@discardableResult func check(_ code: Int32) throws -> Bool {
    if code == 0 || code == MDB_NOTFOUND { return code == 0 }
    let known: [Int32: StorageError.Code] = [ENOSPC: .full, MDB_CORRUPTED: .damaged, MDB_PANIC: .poisoned]
    throw StorageError(known[code] ?? .io, String(cString: mdb_strerror(code)))
}

extension MDB_val {
    init(_ bytes: ByteStore.Bytes) { self.init(mv_size: bytes.count, mv_data: .init(mutating: bytes.baseAddress)) }
    var bytes: ByteStore.Bytes { .init(start: mv_data, count: mv_size) }
}
