public import KVProtocols
import Synchronization

/// A backend that stores one file per key: `ls` in the data directory lists the keys, and `cat mykey` prints the value.
///
/// The record's header is in the extended attribute `user.kv.record`, which is set before the file gets its final name.
/// Tombstones and metadata are stored in hidden directories. A batch is written as temporary files that are synced,
/// renamed one at a time, and completed with one sync per directory. After a crash, each key therefore has either its
/// old or its new record. Keys (not values) are kept sorted in memory, for scans.
///
/// When a record is replaced, its old file is kept as a spare, which a later batch reuses for another record
/// (`SpareFiles`). A file that another program has open, or that has a second hard link, is never overwritten.
///
/// A file without a header is never deleted or overwritten. If a key needs its name, it moves to `.kv-foreign`.
///
/// A key can be stored only in the partition that its slot belongs to, because a file name has no space for a partition
/// ID.
public final class FileBackend: StorageBackend {
    /// The factory that registers this backend as type `file`, with no options.
    public static let factory = BackendFactory(
        type: "file", summary: "one plain file per key, readable with ls and cat"
    ) { context throws(StorageError) in
        try FileBackend(context)
    }.withFiles(.onePerKey(AttributeRecognizer()))

    /// Batches are applied in order but not atomically, and scans cost O(limit). After a power failure, a prefix of the
    /// last batch remains if the file system preserves the order of new entries across directories (ext4, XFS).
    /// Otherwise any part of the batch may remain.
    public let capabilities = BackendCapabilities(
        atomicBatches: false, durable: true, orderedScan: true,
        maximumValueLength: FileDirectories.maximumValueLength)

    /// A page of a scan ends after this many bytes of values.
    private static let maximumScanPageBytes = 16 << 20

    let partitions: Int
    let path: String
    /// The key index and its lock for each partition, by partition ID.
    let shards: [FileShard]
    /// Whether a failure, such as a failed fsync, has made the backend unusable until it is reopened.
    let isPoisoned = Atomic<Bool>(false)
    /// A sequence counter that is odd while a batch is renaming files. During that time, the index may not match the
    /// files' locations.
    let renameSequence = Atomic<UInt64>(0)
    /// The writer's state. Its lock is held while a batch is applied, so batches never overlap.
    let writerState = Mutex(FileWriterState())
    /// How many times a batch has started to reuse spare files. A reader compares the count before and after a read, to
    /// detect that its file may have been overwritten.
    let reuseCount = Atomic<UInt64>(0)
    /// The number of spare files, which `statistics` reads without taking the writer's lock.
    let spareCount = Atomic<Int>(0)
    /// The number of directory entries that opening the backend skipped because they are not records.
    private let ignoredEntryCount: Int
    /// See `FileLoader.keylessFiles`.
    let keylessFiles: Set<String>

    /// Opens the directory, removes the leftovers of an interrupted batch, and indexes the keys. O(number of keys).
    /// - Throws: `.unsupported` on a file system that lacks user extended attributes or does not compare names exactly;
    ///   also `.readOnly`, `.full` and `.io`.
    public init(_ context: BackendContext) throws(StorageError) {
        guard 1...Slot.count ~= context.partitions else {
            throw StorageError(
                .invalid, "the number of partitions must be 1 to \(Slot.count), not \(context.partitions)")
        }
        partitions = context.partitions
        path = context.path
        let loader = try FileLoader(path, partitions: partitions)
        ignoredEntryCount = loader.ignoredEntryCount
        keylessFiles = loader.keylessFiles
        shards = loader.indexes.map { FileShard(directories: FileDirectories(sharing: loader.directories), index: $0) }
    }

    // MARK: Scanning

    /// See `StorageBackend.scan`. Opens a file for each entry, even if no values are requested.
    public func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        guard Int(request.partition.rawValue) < partitions else { return ScanPage(entries: [], isLast: true) }
        let (keys, isLast) = try withShard(request.partition) { shard, _ in
            shard.index.page(after: request.after, prefix: request.prefix, limit: max(request.limit, 1))
        }
        var entries: [ScanPage.Entry] = []
        var bytes = 0
        for key in keys {
            guard bytes < FileBackend.maximumScanPageBytes else { return ScanPage(entries: entries, isLast: false) }
            do throws(StorageError) {
                // Skips a key that has been purged since the index was read.
                guard let record = try readRecord(request.partition, key, withValue: request.values) else { continue }
                bytes += record.value?.count ?? 0
                entries.append(ScanPage.Entry(key: key, record: record))
            } catch  where error.code == .damaged {
                entries.append(ScanPage.Entry(key: key, record: nil))
            }
        }
        // After an empty page that is not the last, the caller would have no key to continue from.
        if entries.isEmpty, !isLast, let last = keys.last {
            var next = request
            next.after = last
            return try scan(next)
        }
        return ScanPage(entries: entries, isLast: isLast)
    }

    private func readRecord(_ partition: PartitionID, _ key: Key, withValue: Bool) throws(StorageError) -> Record? {
        if withValue { return try read(partition, key) }
        return try readThroughIndex(partition, key) { directories, location throws(StorageError) in
            try directories.readHeader(location, key)?.record(value: [])
        }
    }

    /// See `StorageBackend.metadata`. Opens one file.
    public func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try MetadataScope.validate(name: name)
        let directories = try usableDirectories()
        return try retryingOnReuse { () throws(StorageError) in
            try directories.metadataValue(FileDirectories.metadataFileName(scope, name))
        }
    }

    /// See `StorageBackend.statistics`. The key count is exact, and the disk usage is estimated from a sample of files.
    public func statistics() throws(StorageError) -> BackendStatistics {
        let directories = try usableDirectories()
        try directories.requireHiddenDirectories()
        var (count, bytes) = (0, 0.0)
        // Sample about 512 files in total, because a small sample would miss a few large values among many small ones.
        let limit = max(4, 512 / max(1, shards.count))
        for shard in shards {
            let (keys, sample) = shard.state.withLock { ($0.index.count, $0.index.sample(limit)) }
            let sampled = sample.reduce(0) { $0 + directories[$1.location].diskUsage(of: FileName.name(of: $1.key)) }
            count += keys
            bytes += Double(sampled) / Double(max(1, sample.count)) * Double(keys)
        }
        return BackendStatistics(
            keys: UInt64(count), bytesOnDisk: UInt64(bytes), bytesFree: try directories.values.freeBytes(),
            details: [
                ("ignored_files", UInt64(ignoredEntryCount)),
                ("spare_files", UInt64(max(0, spareCount.load(ordering: .relaxed)))),
            ])
    }

    /// Runs `body` while the partition's index can't change.
    func withShard<Result: Sendable>(
        _ partition: PartitionID, _ body: (inout FileShard.State, FileDirectories) -> Result
    ) throws(StorageError) -> Result {
        try shards[Int(partition.rawValue)].state.withLock { shard throws(StorageError) in
            body(&shard, try requireUsable(shard.directories))
        }
    }

    func indexedLocation(of key: Key) -> KeyIndex.Location? {
        shards[Int(key.partition(of: partitions).rawValue)].state.withLock { $0.index.location(of: key) }
    }

    /// Returns the backend's directories. Throws if the backend is closed or poisoned.
    func usableDirectories() throws(StorageError) -> FileDirectories {
        try shards[0].state.withLock { shard throws(StorageError) in try requireUsable(shard.directories) }
    }

    private func requireUsable(_ directories: FileDirectories?) throws(StorageError) -> FileDirectories {
        guard let directories else { throw StorageError(.closed, "the file backend is closed", path: path) }
        guard !isPoisoned.load(ordering: .relaxed) else {
            throw StorageError(
                .poisoned, "an earlier fsync or file removal failed; restart the node to reopen the backend", path: path
            )
        }
        return directories
    }

    // MARK: Closing

    /// Closes the backend. Its open directories are released as soon as the calls in progress have returned.
    public func close() throws(StorageError) {
        for shard in shards {
            shard.state.withLock { shard in
                shard.directories = nil
                shard.index = KeyIndex()
            }
        }
    }

    /// Closes the backend, and removes the files of all keys and the hidden directories. Other files remain.
    public func destroy() throws(StorageError) {
        let directories = try usableDirectories()
        let indexes = shards.map { shard in shard.state.withLock { $0.index } }
        try close()
        for index in indexes { try directories.removeRecords(in: index, verifying: true) }
        for (directory, name) in zip(
            [directories.tombstones, directories.metadata, directories.temporary], FileDirectories.hiddenDirectoryNames)
        {
            var names: [String] = []
            _ = try directory.forEachFile { names.append($0) }
            for name in names { try directory.remove(name) }
            try directories.values.removeDirectory(name)
        }
    }
}
