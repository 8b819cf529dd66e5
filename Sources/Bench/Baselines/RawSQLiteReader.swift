#if SQLite
import CSQLite
import KVBackendBench
import KVProtocols

/// The reader of the SQLite baseline, `RawSQLite`. It holds one thread's connection and prepared statements.
final class RawSQLiteReader: BenchReader {
    private static let recordColumns = "ballot_counter, ballot_node, sequence, expires_at_ms, checksum, value"

    private let file: String
    private let verifiesReads: Bool
    private let connection: OpaquePointer
    private let getStatement: OpaquePointer?
    private let scanStatement: OpaquePointer?
    private var buffer = ValueBuffer()

    init(_ file: String, verifiesReads: Bool) throws(StorageError) {
        self.file = file
        self.verifiesReads = verifiesReads
        connection = try RawSQLite.open(file, SQLITE_OPEN_READONLY)
        getStatement = try RawSQLite.prepare(
            connection, "SELECT \(RawSQLiteReader.recordColumns) FROM records WHERE partition = ?1 AND key = ?2", file)
        scanStatement = try RawSQLite.prepare(
            connection,
            "SELECT \(RawSQLiteReader.recordColumns), key FROM records WHERE partition = ?1 AND key > ?2 ORDER BY key",
            file)
    }

    deinit {
        sqlite3_finalize(getStatement)
        sqlite3_finalize(scanStatement)
        sqlite3_close_v2(connection)
    }

    func readValueLength(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Int? {
        try withRow(partition, key) { () throws(StorageError) in
            if verifiesReads { return try verifiedRecord(getStatement, of: key).value?.count }
            if sqlite3_column_type(getStatement, 5) == SQLITE_NULL { return nil }
            return copyValue(getStatement)
        }
    }

    func record(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try withRow(partition, key) { () throws(StorageError) in try verifiedRecord(getStatement, of: key) }
    }

    private func withRow<Result>(
        _ partition: PartitionID, _ key: Key, _ body: () throws(StorageError) -> Result?
    ) throws(StorageError) -> Result? {
        try key.bytes.withUnsafeBufferPointer { bytes throws(StorageError) in
            sqlite3_bind_int64(getStatement, 1, Int64(partition.rawValue))
            RawSQLite.bindKey(getStatement, bytes)
            defer { sqlite3_reset(getStatement) }
            return try step(getStatement) ? body() : nil
        }
    }

    private func step(_ statement: OpaquePointer?) throws(StorageError) -> Bool {
        let code = sqlite3_step(statement)
        guard code == SQLITE_ROW || code == SQLITE_DONE else {
            throw Baselines.failure("sqlite3_step", String(cString: sqlite3_errmsg(connection)), file)
        }
        return code == SQLITE_ROW
    }

    private func blob(_ statement: OpaquePointer?, _ column: Int32) -> UnsafeRawBufferPointer {
        let start = sqlite3_column_blob(statement, column)
        return UnsafeRawBufferPointer(start: start, count: Int(sqlite3_column_bytes(statement, column)))
    }

    /// Copies the value of the current row into `buffer`, and returns its length.
    private func copyValue(_ statement: OpaquePointer?) -> Int {
        // The header's columns are fetched too, because a reader of a record needs its version.
        for column in 0..<5 as Range<Int32> { _ = sqlite3_column_int64(statement, column) }
        return buffer.copy(blob(statement, 5))
    }

    private func verifiedRecord(_ statement: OpaquePointer?, of key: Key) throws(StorageError) -> Record {
        let number = { (column: Int32) in UInt64(bitPattern: sqlite3_column_int64(statement, column)) }
        let version = Version(
            ballot: Ballot(counter: number(0), node: NodeID(UInt32(truncatingIfNeeded: number(1)))), sequence: number(2)
        )
        let isTombstone = sqlite3_column_type(statement, 5) == SQLITE_NULL
        let header = RecordHeader(
            Record(
                version: version, value: isTombstone ? nil : [], expiresAt: number(3),
                checksum: UInt32(truncatingIfNeeded: number(4))))
        guard let record = header.verifiedRecord(of: key, value: blob(statement, 5)) else {
            throw StorageError(.damaged, "a baseline read a corrupt record", path: file)
        }
        return record
    }

    func scanEntryCount(_ request: ScanRequest) throws(StorageError) -> Int {
        try (request.after?.bytes ?? []).withUnsafeBufferPointer { after throws(StorageError) in
            sqlite3_bind_int64(scanStatement, 1, Int64(request.partition.rawValue))
            RawSQLite.bindKey(scanStatement, after)
            defer { sqlite3_reset(scanStatement) }
            var count = 0
            var entries: [ScanPage.Entry] = []
            while count < request.limit, try step(scanStatement) {
                count += 1
                if verifiesReads {
                    let key = Key(unchecked: Array(blob(scanStatement, 6)))
                    entries.append(ScanPage.Entry(key: key, record: try verifiedRecord(scanStatement, of: key)))
                } else {
                    _ = copyValue(scanStatement)
                }
            }
            return verifiesReads ? entries.count : count
        }
    }
}
#endif
