#if SQLite
import CFaults
public import KVProtocols
import Synchronization

import Glibc

/// Stores records in one SQLite database, `kv.sqlite3`, which the `sqlite3` shell can read while the node runs.
///
/// The database has a write-ahead log with `synchronous=FULL`: a batch is one transaction, and `apply` returns after
/// its fsync. One connection writes and checkpoints. A few read-only connections serve reads, which see the state
/// before or after a batch and don't wait for the batch.
///
/// Opening first makes the log of an earlier process durable (`SQLiteWriter.makeLogDurable`), because that log may not
/// have reached the disk. While another program, such as a shell, has a write transaction open, opening and `apply`
/// wait briefly and then throw `.inUse`. Nothing was written in that case, and the call may be retried.
public final class SQLiteBackend: StorageBackend {
    /// The entry for the registry: type `sqlite`, option `readers`.
    public static let factory = BackendFactory(
        type: "sqlite", summary: "SQLite in WAL mode: one file, readable with the sqlite3 shell",
        declaring: [readersOption]
    ) { context throws(StorageError) in
        try SQLiteBackend(context)
    }.withFiles(.named(Set(([""] + SQLiteSchema.sideFileSuffixes).map { SQLiteSchema.fileName + $0 })))

    private static let readersOption = OptionDeclaration(
        "readers", .integer(1...64), default: .integer(16), summary: "the number of read connections")

    /// Batches are atomic, and scans cost O(limit).
    public let capabilities = BackendCapabilities(
        atomicBatches: true, durable: true, orderedScan: true)

    /// A page of a scan ends after this many bytes of values, so that read transactions stay short.
    static let maximumScanPageBytes = 16 << 20

    /// The maximum size, in bytes, of a store that is migrated to a newer format in place. The migration blocks writes
    /// for a fraction of a second.
    private static let maximumMigrationBytes: UInt64 = 8 << 20

    private let partitions: Int
    /// The path of the data directory.
    let directoryPath: String
    /// The path of the database file.
    let file: String
    let fileIdentities: SQLiteFileIdentities
    /// The write connection; `nil` once the backend is closed.
    private let writer: Mutex<SQLiteWriter?>
    private let readers: [SQLiteReader]
    private let isPoisoned = Atomic<Bool>(false)
    /// Whether a reader's open transaction keeps the write-ahead log from being restarted. A copy of
    /// `SQLiteWriter.isLogPinned`, updated after each batch.
    let isLogPinned = Atomic<Bool>(false)
    /// Whether the cluster level permits a newer format than the store has.
    private let isFormatOutdated: Atomic<Bool>
    private let migrationAdvice = SQLiteMigrationAdvice()

    /// Opens the database in the directory, or creates it.
    /// - Throws: `.damaged`, `.foreign`, `.readOnly`, `.full`, `.inUse`, `.invalid` for an invalid option, `.io`.
    public init(_ context: BackendContext) throws(StorageError) {
        partitions = context.partitions
        directoryPath = context.path
        file = "\(directoryPath)/\(SQLiteSchema.fileName)"
        let readerCount = Int(try SQLiteBackend.readersOption.integer(in: context.options))
        try SQLiteFiles.create(file)
        // Keeps a write to the memory-mapped WAL index (the `-shm` file) from crashing the process on a full disk. The
        // call needs a byte that every process using the file locks, which is byte 128 (UNIX_SHM_DMS in SQLite's
        // os_unix.c).
        kv_faults_protect_mapping("\(SQLiteSchema.fileName)-shm", 128)
        let openedWriter: SQLiteWriter
        do throws(SQLiteError) {
            openedWriter = try SQLiteWriter(SQLiteConnection(file, .writing))
        } catch {
            throw error.storageError("cannot open the database", path: file)
        }
        let permittedFormat = SQLiteFormat(level: context.level)
        try SQLiteSchema.setUp(openedWriter.connection, formatIfNew: permittedFormat, path: file)
        let format = openedWriter.connection.format
        isFormatOutdated = Atomic(format.rawValue < permittedFormat.rawValue)
        try openedWriter.makeLogDurable(of: file)
        try openedWriter.requireNotTruncated(file)
        try openedWriter.requireConsistentPages(file)
        try SQLiteFiles.syncLogAndDirectory(directoryPath)
        fileIdentities = try SQLiteFileIdentities(database: file)
        writer = Mutex(openedWriter)
        readers = (0..<readerCount).map { _ in SQLiteReader() }
        for reader in readers {
            do throws(SQLiteError) {
                try reader.open(file, format: format)
            } catch {
                throw error.storageError("cannot open the database for reading", path: file)
            }
        }
    }

    // MARK: Queries

    /// A hash of the current thread's ID, which differs between most threads. It ignores the low 12 bits, because
    /// thread descriptors are at least a page apart.
    private static var threadHash: Int {
        Int(truncatingIfNeeded: (pthread_self() >> 12) &* 0x9E37_79B9 >> 16) & Int.max
    }

    /// Runs a query on the thread's preferred reader, or on another free reader. If none is free, waits for the
    /// preferred reader. A thread always prefers the same reader, because that reader's cache holds the pages that the
    /// thread read before.
    func query<Result: Sendable>(
        _ queryKind: SQLiteSchema.Query, bind: (SQLiteStatement) throws(SQLiteError) -> Void,
        rows: (SQLiteStatement) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        try requireNotPoisoned()
        let first = SQLiteBackend.threadHash % readers.count
        for offset in 0..<readers.count {
            let reader = readers[(first &+ offset) % readers.count]
            let result = try reader.connection.withLockIfAvailable { connection throws(StorageError) in
                try run(queryKind, on: connection, bind, rows)
            }
            if let result { return result }
        }
        return try readers[first % readers.count].connection.withLock { connection throws(StorageError) in
            try run(queryKind, on: connection, bind, rows)
        }
    }

    private func run<Result: Sendable>(
        _ queryKind: SQLiteSchema.Query, on connection: SQLiteConnection?,
        _ bind: (SQLiteStatement) throws(SQLiteError) -> Void,
        _ rows: (SQLiteStatement) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        guard let connection else { throw closedError }
        let statement: SQLiteStatement
        do throws(SQLiteError) {
            statement = try connection.statement(queryKind)
            try bind(statement)
        } catch {
            throw error.storageError("cannot read the database", path: file)
        }
        defer { statement.reset() }
        return try rows(statement)
    }

    private var closedError: StorageError { StorageError(.closed, "the sqlite backend is closed", path: file) }

    private func requireNotPoisoned() throws(StorageError) {
        guard !isPoisoned.load(ordering: .relaxed) else {
            throw StorageError(
                .poisoned, "an earlier commit failed; restart the node to reopen the backend", path: file)
        }
    }

    // MARK: Writing

    /// See `StorageBackend.apply`. One atomic transaction, occasionally followed by a checkpoint of the log.
    public func apply(_ batch: [StorageOperation]) throws(StorageError) {
        try StorageOperation.validate(
            batch, partitions: partitions, maximumValueLength: capabilities.maximumValueLength)
        try requireNotPoisoned()
        try withWriter { writer throws(StorageError) in
            guard !batch.isEmpty else { return }
            do throws(SQLiteWriter.Failure) {
                try writer.apply(batch)
            } catch {
                switch error {
                case .rolledBack(let error): throw error.storageError("cannot write the batch", path: file)
                case .unknown(let error): throw poisonUnlessCorruption("the commit failed", error)
                }
            }
            try checkpoint(writer)
            try fileIdentities.requireUnchanged()
        }
    }

    /// Checkpoints the log if it is long.
    /// - Parameter truncates: whether to checkpoint the log regardless of its length and then truncate it, which frees
    ///   its disk space.
    private func checkpoint(_ writer: SQLiteWriter, truncates: Bool = false) throws(StorageError) {
        do throws(SQLiteError) {
            if truncates { try writer.truncateLog() } else { try writer.checkpointIfLong() }
        } catch {
            throw poisonUnlessCorruption("the checkpoint failed", error)
        }
        isLogPinned.store(writer.isLogPinned, ordering: .relaxed)
    }

    /// Checkpoints the log between batches. Normally a batch triggers the checkpoint, but there might not be another
    /// batch. This is needed in two cases:
    ///
    /// - A reader kept the log from restarting (being overwritten from its beginning), and may have finished since.
    /// - The disk has less free space than the log occupies. The log keeps the space that it once needed, up to
    ///   `journal_size_limit`, so it is truncated to release that space for values.
    func checkpointIfNeeded() throws(StorageError) {
        let isLowOnSpace = try SQLiteFiles.diskUsage(of: "\(file)-wal") > SQLiteFiles.freeBytes(at: directoryPath)
        guard isLowOnSpace || isLogPinned.load(ordering: .relaxed) else { return }
        try writer.withLockIfAvailable { writer throws(StorageError) in
            // After a failed sync, it is unknown which parts of the log are on disk, so the log must not be
            // checkpointed into the database.
            try requireNotPoisoned()
            if let writer { try checkpoint(writer, truncates: isLowOnSpace) }
        }
    }

    private func poisonUnlessCorruption(_ failure: String, _ error: SQLiteError) -> StorageError {
        // Corruption does not poison the backend: no sync has failed, so intact records stay readable.
        if error.isCorruption { return error.storageError(failure, path: file) }
        isPoisoned.store(true, ordering: .relaxed)
        return StorageError(
            .poisoned, "\(failure), so the batch may or may not be on disk; check the disk, then restart the node",
            cause: error.cause, path: file)
    }

    private func withWriter<Result: Sendable>(
        _ body: (SQLiteWriter) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        try writer.withLock { writer throws(StorageError) in
            guard let writer else { throw closedError }
            return try body(writer)
        }
    }

    // MARK: Closing

    /// Waits for running calls, then checkpoints the log into the database and closes.
    public func close() throws(StorageError) {
        // Readers are closed first, because the last connection to close runs the final checkpoint, and only the write
        // connection can do that.
        for reader in readers { reader.close() }
        writer.withLock { writer in
            writer?.connection.close()
            writer = nil
        }
    }

    /// Closes and removes the database and its `-wal`, `-shm` and `-journal` files.
    public func destroy() throws(StorageError) {
        try requireNotPoisoned()
        try withWriter { _ throws(StorageError) in }
        try close()
        try SQLiteFiles.remove(file)
    }
}

extension SQLiteBackend: UpgradableBackend {
    /// See `UpgradableBackend.permitFormats`. Migrates a small store in place by copying its table, while reads
    /// continue. The migration is skipped if the store is large. It is also skipped if the disk has no space for the
    /// copy, because an error would block the deletions that free space.
    package func permitFormats(of level: Int) throws(StorageError) {
        try requireNotPoisoned()
        try withWriter { writer throws(StorageError) in
            let format = SQLiteFormat(level: level)
            guard writer.connection.format.rawValue < format.rawValue else { return }
            isFormatOutdated.store(true, ordering: .relaxed)
            // The migration needs extra space, because the copy of the table is written to the log and then to the
            // database.
            let bytes = try usedBytes()
            guard bytes <= SQLiteBackend.maximumMigrationBytes,
                try SQLiteFiles.freeBytes(at: directoryPath) >= 3 * bytes
            else {
                return
            }
            do throws(SQLiteWriter.Failure) {
                try writer.migrate(to: format)
            } catch {
                switch error {
                case .rolledBack(let error) where error.isDiskFull: return
                case .rolledBack(let error): throw error.storageError("cannot migrate the database", path: file)
                case .unknown(let error): throw poisonUnlessCorruption("the migration failed", error)
                }
            }
            isFormatOutdated.store(false, ordering: .relaxed)
            for reader in readers { reader.connection.withLock { $0?.format = format } }
            try checkpoint(writer)
            try fileIdentities.requireUnchanged()
        }
    }

    /// See `UpgradableBackend.gainsFromMigration`. The result is only advice, so errors are left for reads and
    /// `statistics` to report.
    package var gainsFromMigration: Bool {
        guard isFormatOutdated.load(ordering: .relaxed), let bytes = try? usedBytes() else { return false }
        return migrationAdvice.gainsFromMigration(bytes: bytes) { try? queryNumber(.overflowPercent) }
    }
}
#endif
