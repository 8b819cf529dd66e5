#if LMDB
import CLMDB
public import KVProtocols

import Glibc

/// Stores records in one LMDB environment. This is the fastest backend for reads, which come from the page cache
/// without a system call.
///
/// The directory holds `data.mdb` and `lock.mdb`, which `mdb_dump` and `mdb_stat` can read. LMDB runs in its default
/// sync mode: a batch is one transaction, and `apply` returns after its fsync. The map is sparse and grows
/// automatically. A read holds a read transaction only for its own duration, blocks only while the map grows, and
/// copies a value once.
public final class LMDBBackend: StorageBackend {
    /// The entry for the registry: type `lmdb`, option `map_bytes`.
    public static let factory = BackendFactory(
        type: "lmdb", summary: "memory-mapped B+tree: the fastest reads", declaring: [mapOption]
    ) { context throws(StorageError) in
        try LMDBBackend(context)
    }.withFiles(.named(fileNames))

    private static let fileNames: Set = ["data.mdb", "lock.mdb"]

    private static let mapOption = OptionDeclaration(
        "map_bytes", .integer(Int64(minimumMapBytes)...1 << 46), default: .integer(1 << 30),
        summary: "the initial size of the memory map, which grows as needed")

    /// Batches are atomic, reads take microseconds, and scans cost O(limit).
    public let capabilities = BackendCapabilities(
        atomicBatches: true, durable: true, orderedScan: true)

    private static let minimumMapBytes = 64 << 10
    /// A page of a scan ends after this many bytes of values, so that read transactions stay short.
    private static let maximumScanPageBytes = 16 << 20

    private let partitions: Int
    private let environment: LMDBEnvironment

    /// Opens the environment in the directory, or creates it.
    /// - Throws: `.inUse`, `.damaged`, `.foreign`, `.readOnly`, `.full`, `.invalid` for an invalid option, `.io`.
    public init(_ context: BackendContext) throws(StorageError) {
        partitions = context.partitions
        guard 1...Slot.count ~= partitions else {
            throw StorageError(.invalid, "the number of partitions must be 1 to \(Slot.count), not \(partitions)")
        }
        let mapSize = Int(try LMDBBackend.mapOption.integer(in: context.options))
        environment = try LMDBEnvironment(path: context.path, mapSize: mapSize)
    }

    /// See `StorageBackend.read`. O(log n), without disk I/O if the record is in the page cache.
    public func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try find(partition, key) { LMDBLayout.decodeRecord($1, of: $0) }
    }

    /// See `StorageBackend.version`. O(log n), reads 38 bytes of the record.
    public func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try find(partition, key, needing: RecordHeader.length) { LMDBLayout.decodeHeader($1)?.version }
    }

    /// Looks up a record, and returns the result of `body` for its LMDB key and value; `nil` if there is no such
    /// record.
    /// - Parameter byteCount: the number of bytes at the start of the value that `body` reads.
    /// - Throws: `.damaged` if `body` returns `nil`. Even for an invalid partition or key, an empty read throws if the
    ///   backend is closed or unusable.
    @inline(__always)
    private func find<Result: Sendable>(
        _ partition: PartitionID, _ key: Key, needing byteCount: Int = .max, _ body: (MDB_val, MDB_val) -> Result?
    ) throws(StorageError) -> Result? {
        guard Int(partition.rawValue) < partitions, key.bytes.count <= Key.maximumLength else {
            try environment.read { _ throws(LMDBError) in }
            return nil
        }
        let found = try LMDBLayout.withKey(partition, key.bytes) { lmdbKey throws(StorageError) in
            try environment.value(of: lmdbKey, needing: byteCount, body)
        }
        guard let found else { return nil }
        guard let result = found else { throw corruptionError(partition) }
        return result
    }

    private func corruptionError(_ partition: PartitionID) -> StorageError {
        StorageError(
            .damaged, "a record of partition \(partition) fails verification; it must be repaired from another replica",
            path: environment.path)
    }

    /// See `StorageBackend.scan`. O(log n + limit).
    public func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        guard Int(request.partition.rawValue) < partitions else { return ScanPage(entries: [], isLast: true) }
        return try environment.read { transaction throws(LMDBError) in try scanPage(request, transaction) }
    }

    private func scanPage(_ request: ScanRequest, _ transaction: OpaquePointer) throws(LMDBError) -> ScanPage {
        let cursor = try LMDBCursor(transaction, environment.database)
        defer { cursor.close() }
        // No requested record sorts below this key. Starting at `lowestKey` or later skips the metadata, which precedes
        // the records of partition 0.
        var start: [UInt8] = LMDBLayout.lowestKey
        if start.lexicographicallyPrecedes(request.prefix) { start = request.prefix }
        if let after = request.after?.bytes, start.lexicographicallyPrecedes(after) { start = after }
        var found = try LMDBLayout.withKey(request.partition, start) { key throws(LMDBError) in
            try cursor.seek(atOrAfter: &key)
        }
        var entries: [ScanPage.Entry] = []
        var bytes = 0
        while let (lmdbKey, value) = found, LMDBLayout.isKey(lmdbKey, of: request.partition),
            LMDBLayout.isKey(lmdbKey, withPrefix: request.prefix)
        {
            let key = LMDBLayout.decodeKey(lmdbKey)
            // The seek truncates `start` to the maximum key length, so the cursor may begin at a key that precedes the
            // requested keys.
            if let after = request.after, key <= after {
                found = try cursor.next()
                continue
            }
            guard entries.count < max(request.limit, 1), bytes < LMDBBackend.maximumScanPageBytes else {
                return ScanPage(entries: entries, isLast: false)
            }
            let record: Record? =
                if !LMDBGuard.canRead(value, atMost: request.values ? .max : RecordHeader.length) {
                    nil
                } else if request.values {
                    LMDBLayout.decodeRecord(value, of: lmdbKey)
                } else {
                    LMDBLayout.decodeHeader(value)?.record(value: [])
                }
            bytes += request.values ? value.mv_size : 0
            entries.append(ScanPage.Entry(key: key, record: record))
            found = try cursor.next()
        }
        return ScanPage(entries: entries, isLast: true)
    }

    /// See `StorageBackend.apply`. One atomic transaction, which costs one fsync and one write of the meta page.
    public func apply(_ batch: [StorageOperation]) throws(StorageError) {
        try StorageOperation.validate(
            batch, partitions: partitions, maximumValueLength: capabilities.maximumValueLength)
        guard !batch.isEmpty else { return }
        try environment.write { transaction throws(LMDBError) in
            try LMDBWriter.apply(batch, in: transaction, environment.database)
        }
    }

    /// See `StorageBackend.metadata`. O(log n).
    public func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        let key = LMDBLayout.metadataKey(scope, name)
        let found = try key.withMDBValue { lmdbKey throws(StorageError) in
            try environment.value(of: lmdbKey) { LMDBLayout.decodeMetadata($1, key: key) }
        }
        guard let found else { return nil }
        guard let bytes = found else {
            throw StorageError(
                .damaged,
                """
                metadata \(name) fails verification; restore the data directory, or \(StorageError.rebuildAdvice)
                """, path: environment.path)
        }
        return bytes
    }

    /// See `StorageBackend.statistics`. Exact, O(number of metadata entries).
    public func statistics() throws(StorageError) -> BackendStatistics {
        try environment.statistics()
    }

    /// Waits for running reads, then closes the environment.
    public func close() throws(StorageError) {
        environment.closeEnvironment()
    }

    /// Closes the environment, and removes `data.mdb` and `lock.mdb`. An empty read comes first, which throws if the
    /// backend is already closed or unusable.
    public func destroy() throws(StorageError) {
        try environment.read { _ throws(LMDBError) in }
        environment.closeEnvironment()
        for name in Self.fileNames.sorted() where unlink("\(environment.path)/\(name)") != 0 && errno != ENOENT {
            throw LMDBError(code: errno).storageError("cannot remove \(name)", path: environment.path)
        }
    }
}
#endif
