#if SQLite
public import KVProtocols

extension SQLiteBackend {
    /// See `StorageBackend.read`. O(log n).
    public func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try find(.read, partition, key) { row throws(StorageError) in
            guard let record = row.verifiedRecord(of: key, valueColumn: 5, isTombstone: row.isNull(5)) else {
                throw corruptionError("a record of partition \(partition)")
            }
            return record
        }
    }

    /// See `StorageBackend.version`. O(log n). The value is not loaded, so every header is decoded like a tombstone's,
    /// which has the same version field.
    public func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try find(.readVersion, partition, key) { row throws(StorageError) in
            guard let header = row.header(isTombstone: true) else {
                throw corruptionError("a record of partition \(partition)")
            }
            return header.version
        }
    }

    private func corruptionError(_ subject: String) -> StorageError {
        StorageError(.damaged, "\(subject) fails verification; it must be repaired from another replica", path: file)
    }

    private func find<Result: Sendable>(
        _ queryKind: SQLiteSchema.Query, _ partition: PartitionID, _ key: Key,
        _ body: (SQLiteStatement) throws(StorageError) -> Result
    ) throws(StorageError) -> Result? {
        try key.bytes.withUnsafeBufferPointer { bytes throws(StorageError) in
            try query(queryKind) { statement throws(SQLiteError) in
                try statement.bind(1, Int64(partition.rawValue))
                try statement.bind(2, borrowing: bytes)
            } rows: { statement throws(StorageError) in
                try stepToNextRow(of: statement) ? body(statement) : nil
            }
        }
    }

    /// See `StorageBackend.scan`. O(log n + limit).
    public func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        let after = request.after.flatMap { $0.bytes.lexicographicallyPrecedes(request.prefix) ? nil : $0.bytes }
        let queryKind = SQLiteSchema.Query.scan(withValues: request.values, includingStart: after == nil)
        return try query(queryKind) { statement throws(SQLiteError) in
            try statement.bind(1, Int64(request.partition.rawValue))
            try statement.bind(2, text: after ?? request.prefix)
        } rows: { statement throws(StorageError) in
            var entries: [ScanPage.Entry] = []
            var bytes = 0
            while try stepToNextRow(of: statement) {
                let key = Key(unchecked: statement.bytes(6))
                guard key.hasPrefix(request.prefix) else { break }
                guard entries.count < max(request.limit, 1), bytes < SQLiteBackend.maximumScanPageBytes else {
                    return ScanPage(entries: entries, isLast: false)
                }
                let isTombstone = statement.integer(5) != 0
                let record =
                    request.values
                    ? statement.verifiedRecord(of: key, valueColumn: 7, isTombstone: isTombstone)
                    : statement.header(isTombstone: isTombstone)?.record(value: [])
                bytes += record?.value?.count ?? 0
                entries.append(ScanPage.Entry(key: key, record: record))
            }
            return ScanPage(entries: entries, isLast: true)
        }
    }

    /// See `StorageBackend.metadata`. O(log n).
    public func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try query(.metadata) { statement throws(SQLiteError) in
            try statement.bind(1, SQLiteSchema.partitionColumnValue(scope))
            try statement.bind(2, text: Array(name.utf8))
        } rows: { statement throws(StorageError) in
            guard try stepToNextRow(of: statement) else { return nil }
            let value = statement.bytes(1)
            guard statement.integer(0) == Int64(SQLiteSchema.metadataChecksum(scope, name, value)) else {
                throw corruptionError("metadata \(name)")
            }
            return value
        }
    }

    /// Steps the statement, and returns whether it produced a row.
    func stepToNextRow(of statement: SQLiteStatement) throws(StorageError) -> Bool {
        do throws(SQLiteError) {
            return try statement.step()
        } catch {
            throw error.storageError("cannot read the database", path: file)
        }
    }
}
#endif
