#if LMDB
import CLMDB
import KVProtocols

/// Applies operations in one write transaction.
struct LMDBWriter {
    private let transaction: OpaquePointer
    private let database: MDB_dbi
    /// The cursor for all operations. It keeps its position, so a put next to the previous key doesn't search from the
    /// root again.
    private let cursor: LMDBCursor

    private init(_ transaction: OpaquePointer, _ database: MDB_dbi) throws(LMDBError) {
        self.transaction = transaction
        self.database = database
        cursor = try LMDBCursor(transaction, database)
    }

    /// Applies the operations. If an unreadable page interrupts an operation, the cursor is left open, because no part
    /// of the transaction may be touched again.
    static func apply(
        _ batch: [StorageOperation], in transaction: OpaquePointer, _ database: MDB_dbi
    ) throws(LMDBError) {
        let writer = try LMDBWriter(transaction, database)
        do throws(LMDBError) {
            try batch.forEachInPlace { operation throws(LMDBError) in try writer.apply(operation) }
        } catch {
            if !error.isUnreadable { writer.cursor.close() }
            throw error
        }
        writer.cursor.close()
    }

    /// Applies one operation. Not inlined, so that the operation's fields are only borrowed, and a put changes no
    /// reference counts.
    @inline(never)
    private func apply(_ item: borrowing OperationInPlace) throws(LMDBError) {
        switch item.operation {
        case .put(let partition, let key, let record):
            try put(partition, key, record)
        case .purge(let partition, let key):
            try LMDBLayout.withKey(partition, key.bytes) { lmdbKey throws(LMDBError) in
                var search = lmdbKey
                guard let (found, _) = try cursor.seek(atOrAfter: &search) else { return }
                if found.bytes.elementsEqual(lmdbKey.bytes) { try cursor.remove() }
            }
        case .metadata(let scope, let name, let value):
            try setMetadata(LMDBLayout.metadataKey(scope, name), value)
        case .wipe(let partition):
            try wipe(partition)
        }
    }

    private func put(_ partition: PartitionID, _ key: Key, _ record: Record) throws(LMDBError) {
        // Space is reserved first, so that header and value are written directly into the page.
        let length = record.value?.count ?? 0
        var reserved = MDB_val(mv_size: RecordHeader.length + length, mv_data: nil)
        let code = LMDBLayout.withKey(partition, key.bytes) { key in
            kv_guarded_cursor_put(LMDBGuard.forWrites, cursor.handle, &key, &reserved, UInt32(MDB_RESERVE))
        }
        try LMDBError.check(code)
        RecordHeader(record).write(to: UnsafeMutableRawBufferPointer(start: reserved.mv_data, count: reserved.mv_size))
        record.value?.withUnsafeBytes { bytes in
            guard let source = bytes.baseAddress else { return }
            reserved.mv_data?.advanced(by: RecordHeader.length).copyMemory(from: source, byteCount: length)
        }
    }

    private func setMetadata(_ key: [UInt8], _ value: [UInt8]?) throws(LMDBError) {
        let code = key.withMDBValue { key in
            guard let value else { return kv_guarded_del(LMDBGuard.forWrites, transaction, database, &key) }
            return LMDBLayout.encodeMetadata(value, key: Array(key.bytes)).withMDBValue {
                kv_guarded_put(LMDBGuard.forWrites, transaction, database, &key, &$0)
            }
        }
        if value == nil, code == MDB_NOTFOUND { return }
        try LMDBError.check(code)
    }

    private func wipe(_ partition: PartitionID) throws(LMDBError) {
        var found = try LMDBLayout.withKey(partition, LMDBLayout.lowestKey) { key throws(LMDBError) in
            try cursor.seek(atOrAfter: &key)
        }
        while let (key, _) = found, LMDBLayout.isKey(key, of: partition) {
            try cursor.remove()
            found = try cursor.next()
        }
        let prefix = LMDBLayout.partitionMetadataPrefix(partition)
        found = try prefix.withMDBValue { key throws(LMDBError) in try cursor.seek(atOrAfter: &key) }
        while let (key, _) = found, key.bytes.starts(with: prefix) {
            try cursor.remove()
            found = try cursor.next()
        }
    }
}
#endif
