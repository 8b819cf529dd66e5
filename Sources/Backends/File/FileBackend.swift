public import KVProtocols
import Synchronization

/// One file per key: `ls` in the data folder lists the keys, and `cat mykey` prints the value.
///
/// The record's header sits in the extended attribute `user.kv.record`, set before the file gets its name. Deleted keys
/// and metadata lie in hidden folders. A batch is written as temporary files that are synced, renamed one after the
/// other, and completed with one sync per folder: after a crash each key has its old or its new record. Keys (not
/// values) are held in memory in order, for scans.
///
/// Later batches overwrite the files of replaced records (`SpareFiles`). Another program that keeps such a file open
/// may therefore see a different record in it. A file with a second name is never overwritten.
///
/// A key is always in the partition of its slot, because a file's name has no room for another.
public final class FileBackend: StorageBackend {
    /// The entry for the registry: type `file`, no options.
    public static let factory = BackendFactory(
        type: "file", summary: "one plain file per key, readable with ls and cat"
    ) { context throws(StorageError) in
        try FileBackend(context)
    }.owning(.everyFile)

    /// Constant. Batches are applied in order but not atomically; scans cost O(limit). After a power cut a prefix of
    /// the last batch remains if the file system keeps the order of new names across folders (ext4, XFS); otherwise any
    /// part of it may remain.
    public let capabilities = BackendCapabilities(
        atomicBatches: false, durable: true, orderedScan: true,
        maximumValueLength: FileFolders.longestValue)

    /// A page of a scan ends after this many bytes of values.
    private static let pageBytes = 16 << 20

    let partitions: Int
    let path: String
    /// One for each partition.
    let shards: [FileShard]
    let isPoisoned = Atomic<Bool>(false)
    /// Odd while a batch renames files and the index does not match their places.
    let changes = Atomic<UInt64>(0)
    /// Held while a batch is applied: batches never overlap.
    let writing = Mutex(FileWriting())
    /// The number of times that former record files began to be overwritten.
    let reuses = Atomic<UInt64>(0)
    let spareCount = Atomic<Int>(0)
    private let ignored: Int

    /// Opens the folder: removes what an interrupted batch left, and lists the keys. O(number of keys).
    /// - Throws: `.unsupported` on a file system without user extended attributes or with inexact names, `.readOnly`,
    ///   `.full`, `.io`.
    public init(_ context: BackendContext) throws(StorageError) {
        guard 1...Slot.count ~= context.partitions else {
            throw StorageError(
                .invalid, "the number of partitions must be 1 to \(Slot.count), not \(context.partitions)")
        }
        partitions = context.partitions
        path = context.path
        let loader = try FileLoader(path, partitions: partitions)
        ignored = loader.ignored
        shards = loader.indexes.map { FileShard(folders: FileFolders(sharing: loader.folders), index: $0) }
    }

    // MARK: Scanning

    /// See `StorageBackend.scan`. Opens a file for each entry, also without values.
    public func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        guard Int(request.partition.rawValue) < partitions else { return ScanPage(entries: [], isLast: true) }
        let (keys, isLast) = try withShard(request.partition) { shard, _ in
            shard.index.page(after: request.after, prefix: request.prefix, limit: max(request.limit, 1))
        }
        var entries: [ScanPage.Entry] = []
        var bytes = 0
        for key in keys {
            guard bytes < FileBackend.pageBytes else { return ScanPage(entries: entries, isLast: false) }
            do throws(StorageError) {
                // A key that was purged since the index was read is no longer an entry.
                guard let record = try record(request.partition, key, withValue: request.values) else { continue }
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

    private func record(_ partition: PartitionID, _ key: Key, withValue: Bool) throws(StorageError) -> Record? {
        if withValue { return try read(partition, key) }
        return try find(partition, key) { folders, place throws(StorageError) in
            try folders.header(place, key)?.record(value: [])
        }
    }

    /// See `StorageBackend.metadata`. Opens one file.
    public func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try MetadataScope.validate(name: name)
        let folders = try openFolders()
        return try reading { () throws(StorageError) in try folders.metadataValue(FileFolders.name(scope, name)) }
    }

    /// See `StorageBackend.statistics`. Keys are exact, the space on the disk is estimated from a sample of files.
    public func statistics() throws(StorageError) -> BackendStatistics {
        let folders = try openFolders()
        try folders.requirePresent()
        var (count, bytes) = (0, 0.0)
        // A few large values among many small ones escape a small sample.
        let limit = max(4, 512 / max(1, shards.count))
        for shard in shards {
            let (keys, sample) = shard.state.withLock { ($0.index.count, $0.index.sample(limit)) }
            let sampled = sample.reduce(0) { $0 + folders[$1.place].size(of: FileName.name(of: $1.key)) }
            count += keys
            bytes += Double(sampled) / Double(max(1, sample.count)) * Double(keys)
        }
        return BackendStatistics(
            keys: UInt64(count), bytesOnDisk: UInt64(bytes), bytesFree: try folders.values.free(),
            details: [
                ("ignored_files", UInt64(ignored)),
                ("spare_files", UInt64(max(0, spareCount.load(ordering: .relaxed)))),
            ])
    }

    /// Runs `body` while the partition's index can't change.
    func withShard<Result: Sendable>(
        _ partition: PartitionID, _ body: (inout FileShard.State, FileFolders) -> Result
    ) throws(StorageError) -> Result {
        try shards[Int(partition.rawValue)].state.withLock { shard throws(StorageError) in
            body(&shard, try usable(shard.folders))
        }
    }

    func openFolders() throws(StorageError) -> FileFolders {
        try shards[0].state.withLock { shard throws(StorageError) in try usable(shard.folders) }
    }

    private func usable(_ folders: FileFolders?) throws(StorageError) -> FileFolders {
        guard let folders else { throw StorageError(.closed, "the file backend is closed", path: path) }
        guard !isPoisoned.load(ordering: .relaxed) else {
            throw StorageError(.poisoned, "an earlier fsync failed; restart the node to reopen the backend", path: path)
        }
        return folders
    }

    // MARK: Closing

    /// Releases the folder as soon as running calls have ended.
    public func close() throws(StorageError) {
        for shard in shards {
            shard.state.withLock { shard in
                shard.folders = nil
                shard.index = KeyIndex()
            }
        }
    }

    /// Closes, and removes the files of all keys and the hidden folders; other files stay.
    public func destroy() throws(StorageError) {
        let folders = try openFolders()
        let indexes = shards.map { shard in shard.state.withLock { $0.index } }
        try close()
        for index in indexes {
            for key in index.page(after: nil, prefix: [], limit: .max).keys {
                // A user's file is listed like a key, but has no header.
                let name = FileName.name(of: key)
                let header = try folders.values.file(name)?
                    .attribute(OpenFile.headerAttribute, limit: RecordHeader.length)
                if header != nil { try folders.values.remove(name) }
            }
        }
        for (folder, name) in zip([folders.tombstones, folders.metadata, folders.temporary], FileFolders.hidden) {
            var names: [String] = []
            _ = try folder.forEachFile { names.append($0) }
            for name in names { try folder.remove(name) }
            try folders.values.removeFolder(name)
        }
    }
}
