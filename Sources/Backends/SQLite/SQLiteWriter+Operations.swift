#if SQLite
import CSQLite
import KVProtocols

extension SQLiteWriter {
    /// Applies one operation within the open transaction.
    /// - Returns: the change in the number of records.
    @inline(never)
    func apply(_ operation: StorageOperation) throws(SQLiteError) -> Int64 {
        switch operation {
        case .put(let partition, let key, let record):
            return try put(partition, key, record)
        case .purge(let partition, let key):
            let statement = try connection.statement(.purge)
            try statement.bind(1, Int64(partition.rawValue))
            try statement.bind(2, text: key.bytes)
            return try -runCountingChanges(statement)
        case .metadata(let scope, let name, let value):
            try setMetadata(scope, name, value)
            return 0
        case .wipe(let partition):
            let metadata = try connection.statement(.wipeMetadata)
            try metadata.bind(1, Int64(partition.rawValue))
            try metadata.run()
            let records = try connection.statement(.wipeRecords)
            try records.bind(1, Int64(partition.rawValue))
            return try -runCountingChanges(records)
        }
    }

    /// Stores a record, and returns the change in the number of records.
    ///
    /// The statement `.update` is cheaper, but works only for an existing key. The upsert `.put` works for any key, and
    /// reports whether it replaced a record. Consecutive puts tend to be all inserts or all overwrites, so `.update` is
    /// tried first only if the previous put replaced a record.
    private func put(_ partition: PartitionID, _ key: Key, _ record: Record) throws(SQLiteError) -> Int64 {
        if lastPutReplaced {
            try bindAndRun(connection.statement(.update), partition, key, record)
            if sqlite3_changes(connection.handle) > 0 { return 0 }
        }
        let before = replacementCount.pointee
        try bindAndRun(connection.statement(.put), partition, key, record)
        lastPutReplaced = replacementCount.pointee != before
        return lastPutReplaced ? 0 : 1
    }

    private func bindAndRun(
        _ statement: SQLiteStatement, _ partition: PartitionID, _ key: Key, _ record: Record
    ) throws(SQLiteError) {
        defer { statement.reset() }
        try statement.bind(1, Int64(partition.rawValue))
        try statement.bind(3, record.version.ballot.counter)
        try statement.bind(4, Int64(record.version.ballot.node.rawValue))
        try statement.bind(5, record.version.sequence)
        try statement.bind(6, record.expiresAt)
        try statement.bind(7, Int64(record.checksum))
        try key.bytes.withUnsafeBufferPointer { key throws(SQLiteError) in
            try statement.bind(2, borrowing: key)
            guard let value = record.value else {
                try statement.bindNull(8)
                return try statement.stepToCompletion()
            }
            try value.withUnsafeBufferPointer { value throws(SQLiteError) in
                try statement.bind(8, borrowing: UnsafeRawBufferPointer(value))
                try statement.stepToCompletion()
            }
        }
    }

    private func setMetadata(_ scope: MetadataScope, _ name: String, _ value: [UInt8]?) throws(SQLiteError) {
        let statement = try connection.statement(value == nil ? .removeMetadata : .putMetadata)
        try statement.bind(1, SQLiteSchema.partitionColumnValue(scope))
        try statement.bind(2, text: Array(name.utf8))
        if let value {
            try statement.bind(3, Int64(SQLiteSchema.metadataChecksum(scope, name, value)))
            try statement.bind(4, blob: value)
        }
        try statement.run()
    }

    private func runCountingChanges(_ statement: SQLiteStatement) throws(SQLiteError) -> Int64 {
        try statement.run()
        return Int64(sqlite3_changes(connection.handle))
    }
}
#endif
