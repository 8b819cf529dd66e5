#if LMDB
import CLMDB
import Glibc
import KVBackendBench
import KVProtocols

/// The baseline for the LMDB backend. It calls LMDB directly, and is the checked baseline if `verifiesReads` is set,
/// and otherwise the raw baseline (see `Baselines`). The memory map is large from the start, so that it never has to
/// grow.
///
/// `@unchecked Sendable`: the environment handle never changes, and any thread may use an LMDB environment.
final class RawLMDB: BenchTarget, @unchecked Sendable {
    private static let mapBytes = 64 << 30

    private let directory: String
    private let verifiesReads: Bool
    private let environment: OpaquePointer
    private let database: MDB_dbi

    init(_ directory: String, verifiesReads: Bool) throws(StorageError) {
        self.directory = directory
        self.verifiesReads = verifiesReads
        var created: OpaquePointer?
        try RawLMDB.check(mdb_env_create(&created), "mdb_env_create", directory)
        guard let created else { throw Baselines.failure("mdb_env_create", "no environment", directory) }
        environment = created
        try RawLMDB.check(mdb_env_set_mapsize(created, RawLMDB.mapBytes), "mdb_env_set_mapsize", directory)
        try RawLMDB.check(mdb_env_set_maxdbs(created, 1), "mdb_env_set_maxdbs", directory)
        try RawLMDB.check(mdb_env_open(created, directory, UInt32(MDB_NOTLS), 0o600), "mdb_env_open", directory)
        var transaction: OpaquePointer?
        var opened: MDB_dbi = 0
        try RawLMDB.check(mdb_txn_begin(created, nil, 0, &transaction), "mdb_txn_begin", directory)
        try RawLMDB.check(mdb_dbi_open(transaction, nil, 0, &opened), "mdb_dbi_open", directory)
        try RawLMDB.check(mdb_txn_commit(transaction), "mdb_txn_commit", directory)
        database = opened
    }

    static func check(_ code: Int32, _ call: String, _ directory: String) throws(StorageError) {
        guard code == MDB_SUCCESS else {
            throw Baselines.failure(call, String(cString: mdb_strerror(code)), directory)
        }
    }

    func apply(_ batch: [StorageOperation]) throws(StorageError) {
        var transaction: OpaquePointer?
        var cursor: OpaquePointer?
        try RawLMDB.check(mdb_txn_begin(environment, nil, 0, &transaction), "mdb_txn_begin", directory)
        do throws(StorageError) {
            try RawLMDB.check(mdb_cursor_open(transaction, database, &cursor), "mdb_cursor_open", directory)
            defer { mdb_cursor_close(cursor) }
            try batch.forEachInPlace { operation throws(StorageError) in try apply(operation, transaction, cursor) }
        } catch {
            mdb_txn_abort(transaction)
            throw error
        }
        try RawLMDB.check(mdb_txn_commit(transaction), "mdb_txn_commit", directory)
    }

    /// Applies one operation. Not inlined, so that the compiler does not copy the borrowed operation.
    @inline(never)
    private func apply(
        _ item: borrowing OperationInPlace, _ transaction: OpaquePointer?, _ cursor: OpaquePointer?
    ) throws(StorageError) {
        switch item.operation {
        case .put(let partition, let key, let record): try put(partition, key, record, cursor)
        case .purge(let partition, let key):
            let code = RawLMDB.withKey(partition, key) { mdb_del(transaction, database, &$0, nil) }
            if code != MDB_NOTFOUND { try RawLMDB.check(code, "mdb_del", directory) }
        default: throw Baselines.unsupported(directory)
        }
    }

    private func put(
        _ partition: PartitionID, _ key: Key, _ record: Record, _ cursor: OpaquePointer?
    ) throws(StorageError) {
        let length = record.value?.count ?? 0
        var reserved = MDB_val(mv_size: RecordHeader.length + length, mv_data: nil)
        let code = RawLMDB.withKey(partition, key) { mdb_cursor_put(cursor, &$0, &reserved, UInt32(MDB_RESERVE)) }
        try RawLMDB.check(code, "mdb_cursor_put", directory)
        RecordHeader(record).write(to: UnsafeMutableRawBufferPointer(start: reserved.mv_data, count: reserved.mv_size))
        record.value?.withUnsafeBytes { bytes in
            guard let start = bytes.baseAddress else { return }
            _ = memcpy(reserved.mv_data + RecordHeader.length, start, length)
        }
    }

    /// Runs `body` with the key in the backend's layout: the partition ID as two big-endian bytes, then the key's
    /// bytes.
    @inline(__always)
    static func withKey<Result>(_ partition: PartitionID, _ key: Key, _ body: (inout MDB_val) -> Result) -> Result {
        withUnsafeTemporaryAllocation(byteCount: Key.maximumLength + 2, alignment: 8) { buffer in
            buffer.storeBytes(of: partition.rawValue.bigEndian, as: UInt16.self)
            key.bytes.withUnsafeBytes { bytes in
                if let start = bytes.baseAddress, let target = buffer.baseAddress {
                    _ = memcpy(target + 2, start, bytes.count)
                }
            }
            var value = MDB_val(mv_size: key.bytes.count + 2, mv_data: buffer.baseAddress)
            return body(&value)
        }
    }

    func makeReader() throws(StorageError) -> any BenchReader {
        try RawLMDBReader(environment, database, verifiesReads: verifiesReads, directory)
    }

    func prepareScans() throws(StorageError) {}
    func close() throws(StorageError) { mdb_env_close(environment) }
}

/// A reader with one transaction, which is renewed for each read.
private final class RawLMDBReader: BenchReader {
    private let transaction: OpaquePointer
    private let database: MDB_dbi
    private let verifiesReads: Bool
    private let directory: String
    private var buffer = ValueBuffer()

    init(_ environment: OpaquePointer, _ database: MDB_dbi, verifiesReads: Bool, _ directory: String)
        throws(StorageError)
    {
        var begun: OpaquePointer?
        try RawLMDB.check(mdb_txn_begin(environment, nil, UInt32(MDB_RDONLY), &begun), "mdb_txn_begin", directory)
        guard let begun else { throw Baselines.failure("mdb_txn_begin", "no transaction", directory) }
        mdb_txn_reset(begun)
        transaction = begun
        self.database = database
        self.verifiesReads = verifiesReads
        self.directory = directory
    }

    deinit { mdb_txn_abort(transaction) }

    func readValueLength(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Int? {
        if verifiesReads { return try record(partition, key)?.value?.count }
        try RawLMDB.check(mdb_txn_renew(transaction), "mdb_txn_renew", directory)
        defer { mdb_txn_reset(transaction) }
        guard let stored = try find(partition, key) else { return nil }
        return buffer.copy(UnsafeRawBufferPointer(rebasing: stored[RecordHeader.length...]))
    }

    func record(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try RawLMDB.check(mdb_txn_renew(transaction), "mdb_txn_renew", directory)
        defer { mdb_txn_reset(transaction) }
        guard let stored = try find(partition, key) else { return nil }
        return try verifiedRecord(stored, of: key)
    }

    private func find(_ partition: PartitionID, _ key: Key) throws(StorageError) -> UnsafeRawBufferPointer? {
        var value = MDB_val()
        let code = RawLMDB.withKey(partition, key) { mdb_get(transaction, database, &$0, &value) }
        if code == MDB_NOTFOUND { return nil }
        try RawLMDB.check(code, "mdb_get", directory)
        return UnsafeRawBufferPointer(start: value.mv_data, count: value.mv_size)
    }

    private func verifiedRecord(_ stored: UnsafeRawBufferPointer, of key: Key) throws(StorageError) -> Record {
        let value = UnsafeRawBufferPointer(rebasing: stored[RecordHeader.length...])
        guard let record = RecordHeader(stored)?.verifiedRecord(of: key, value: value) else {
            throw StorageError(.damaged, "a baseline read a corrupt record", path: directory)
        }
        return record
    }

    func scanEntryCount(_ request: ScanRequest) throws(StorageError) -> Int {
        try RawLMDB.check(mdb_txn_renew(transaction), "mdb_txn_renew", directory)
        defer { mdb_txn_reset(transaction) }
        var cursor: OpaquePointer?
        try RawLMDB.check(mdb_cursor_open(transaction, database, &cursor), "mdb_cursor_open", directory)
        defer { mdb_cursor_close(cursor) }
        let start = request.after ?? Key(unchecked: [])
        var value = MDB_val()
        var foundKey = MDB_val()
        var code = RawLMDB.withKey(request.partition, start) { key in
            let code = mdb_cursor_get(cursor, &key, &value, MDB_SET_RANGE)
            foundKey = key
            return code
        }
        var count = 0
        var entries: [ScanPage.Entry] = []
        while code == MDB_SUCCESS, count < request.limit {
            let bytes = UnsafeRawBufferPointer(start: foundKey.mv_data, count: foundKey.mv_size)
            guard bytes.loadUnaligned(as: UInt16.self) == request.partition.rawValue.bigEndian else { break }
            if count > 0 || !bytes.dropFirst(2).elementsEqual(start.bytes) {
                count += 1
                let stored = UnsafeRawBufferPointer(start: value.mv_data, count: value.mv_size)
                if verifiesReads {
                    let key = Key(unchecked: Array(UnsafeRawBufferPointer(rebasing: bytes[2...])))
                    entries.append(ScanPage.Entry(key: key, record: try verifiedRecord(stored, of: key)))
                } else {
                    _ = buffer.copy(UnsafeRawBufferPointer(rebasing: stored[RecordHeader.length...]))
                }
            }
            code = mdb_cursor_get(cursor, &foundKey, &value, MDB_NEXT)
        }
        if code != MDB_NOTFOUND { try RawLMDB.check(code, "mdb_cursor_get", directory) }
        return verifiesReads ? entries.count : count
    }
}
#endif
