package import KVBackendBench
import KVProtocols

/// Direct calls to the libraries that underlie the backends, which give a lower bound on a backend's cost.
///
/// Each baseline does the same durable work as its backend, on the same keys and record bytes, in the backend's layout.
/// It takes only the locks that its library requires, and reports no statistics. A *raw* baseline copies the value that
/// the library returns into a per-thread buffer. A *checked* baseline also does the work that `StorageBackend` requires
/// of every read: it verifies the checksum and returns a newly allocated record.
package enum Baselines {
    /// Returns the baselines of a backend type, such as `lmdb`: first the raw baseline, then the checked baseline.
    /// Empty if the backend has none.
    package static func of(backend type: String) -> [BenchContender] {
        switch type {
        case "file":
            rawAndChecked(
                type,
                """
                openat, write, fsetxattr, fsync (one syncfs for 32 or more files), renameat, fsync of the \
                directory
                """,
                "openat, fgetxattr, read, close; scans are given the sorted names"
            ) {
                directory, verifiesReads throws(StorageError) in try RawFiles(directory, verifiesReads: verifiesReads)
            }
        #if SQLite
        case "sqlite":
            rawAndChecked(
                type, "BEGIN IMMEDIATE, a prepared upsert per record, COMMIT; WAL, synchronous=FULL",
                "a prepared SELECT, with one connection per thread"
            ) {
                directory, verifiesReads throws(StorageError) in try RawSQLite(directory, verifiesReads: verifiesReads)
            }
        #endif
        #if LMDB
        case "lmdb":
            rawAndChecked(
                type, "mdb_txn_begin, mdb_cursor_put with MDB_RESERVE per record, mdb_txn_commit; default sync mode",
                "mdb_txn_renew, mdb_get, mdb_txn_reset, with one transaction per thread"
            ) {
                directory, verifiesReads throws(StorageError) in try RawLMDB(directory, verifiesReads: verifiesReads)
            }
        #endif
        default: []
        }
    }

    /// Returns the raw and the checked baseline of a backend type. `open` takes the directory and whether reads are
    /// verified.
    private static func rawAndChecked(
        _ type: String, _ writeSummary: String, _ readSummary: String,
        _ open: @escaping @Sendable (String, Bool) throws(StorageError) -> any BenchTarget
    ) -> [BenchContender] {
        [
            BenchContender(
                name: "raw-\(type)", baseline: nil,
                summary: "write: \(writeSummary). Read: \(readSummary); copies the value without verifying it"
            ) { directory throws(StorageError) in try open(directory, false) },
            BenchContender(
                name: "checked-\(type)", baseline: "raw-\(type)",
                summary: "the same calls as raw-\(type); a read also allocates a record and verifies its checksum"
            ) { directory throws(StorageError) in try open(directory, true) },
        ]
    }

    /// Returns the error for a failed library or system call. The error aborts the benchmark.
    static func failure(_ call: String, _ cause: String, _ path: String) -> StorageError {
        StorageError(.io, "a baseline's \(call) failed", cause: cause, path: path)
    }

    static func unsupported(_ path: String) -> StorageError {
        StorageError(.unsupported, "baselines support only puts and purges", path: path)
    }
}

/// The buffer into which a thread of a raw baseline copies the values that it reads.
struct ValueBuffer {
    private var bytes: [UInt8] = []

    /// Copies the value into the buffer, which grows as needed.
    /// - Returns: the value's length.
    mutating func copy(_ value: UnsafeRawBufferPointer) -> Int {
        if bytes.count < value.count { bytes = [UInt8](repeating: 0, count: value.count) }
        bytes.withUnsafeMutableBytes { $0.copyMemory(from: value) }
        return value.count
    }
}
