public import KVProtocols
import Synchronization

extension FileBackend {
    /// See `StorageBackend.read`. Opens one file.
    public func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        if let record = try readWithoutIndex(partition, key) { return record }
        return try readThroughIndex(partition, key) { directories, location throws(StorageError) in
            try directories.readRecord(location, key)
        }
    }

    /// See `StorageBackend.version`. Opens one file and reads only the record's header, from an extended attribute.
    public func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try readThroughIndex(partition, key) { directories, location throws(StorageError) in
            try directories.readHeader(location, key)?.version
        }
    }

    /// Looks up the key in the index and passes its location to `body`, which returns `nil` if there is no file at that
    /// location. In that case the lookup is repeated, because a concurrent batch may have moved the record and updated
    /// the index.
    func readThroughIndex<Result: Sendable>(
        _ partition: PartitionID, _ key: Key,
        _ body: (FileDirectories, KeyIndex.Location) throws(StorageError) -> Result?
    ) throws(StorageError) -> Result? {
        guard Int(partition.rawValue) < partitions else {
            _ = try usableDirectories()
            return nil
        }
        return try retryingOnReuse { () throws(StorageError) -> Result? in
            var previousLocation: KeyIndex.Location?
            while true {
                let (directories, location) = try withShard(partition) { shard, directories in
                    (directories, shard.index.location(of: key))
                }
                guard let location else {
                    try rejectKeylessFile(partition, key)
                    return nil
                }
                if let found = try body(directories, location) { return found }
                guard location != previousLocation else {
                    throw StorageError(
                        .damaged,
                        "a key's file was deleted externally; the record must be repaired from another replica",
                        path: directories[location].path)
                }
                previousLocation = location
            }
        }
    }

    // MARK: Without the index

    /// Reads a value without searching the index. The search would add about a tenth to the cost of opening the file.
    /// While no batch is renaming files, the search is unnecessary, because an intact file in the values directory is
    /// the key's current record.
    /// - Returns: `nil` if the index must be consulted: there is no such file, the file is corrupt, or a batch was
    ///   renaming files.
    private func readWithoutIndex(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        let before = renameSequence.load(ordering: .acquiring)
        guard before.isMultiple(of: 2), Int(partition.rawValue) < partitions,
            key.partition(of: partitions) == partition
        else { return nil }
        let directories = try withShard(partition) { _, directories in directories }
        let record: Record?
        do throws(StorageError) {
            record = try directories.readRecord(.value, key)
        } catch {
            // The caller now reads through the index, and gets this error again if it affects the key.
            return nil
        }
        atomicMemoryFence(ordering: .acquiring)
        return renameSequence.load(ordering: .relaxed) == before ? record : nil
    }

    /// Runs `body`, which renames files, updates the index and removes replaced files. During the call `renameSequence`
    /// is odd, which makes readers use the index.
    func whileRenaming<Result>(_ body: () throws(StorageError) -> Result) throws(StorageError) -> Result {
        renameSequence.add(1, ordering: .sequentiallyConsistent)
        atomicMemoryFence(ordering: .sequentiallyConsistent)
        defer { renameSequence.add(1, ordering: .sequentiallyConsistent) }
        do throws(StorageError) {
            return try body()
        } catch {
            // The failed batch may have left a file that is not in the index. Poison the backend before readers can
            // bypass the index again, so that they never read that file.
            if error.code == .poisoned { isPoisoned.store(true, ordering: .sequentiallyConsistent) }
            throw error
        }
    }

    // MARK: File reuse

    /// Notifies readers that spare files (files of replaced records, kept for reuse) are about to be overwritten. Must
    /// be called before overwriting them. A reader may have opened such a file before it became a spare. The
    /// notification makes that reader repeat its read with the key's current file.
    func announceReuse() {
        reuseCount.add(1, ordering: .sequentiallyConsistent)
        atomicMemoryFence(ordering: .sequentiallyConsistent)
    }

    /// Runs a read, and repeats it if a batch started to overwrite spare files during the read. Files whose reuse was
    /// announced before the read are harmless: they already have temporary names, so `body` can't open them. A reader
    /// that keeps losing this race takes the write lock, which makes the next batch wait.
    func retryingOnReuse<Result: Sendable>(_ body: () throws(StorageError) -> Result) throws(StorageError) -> Result {
        for _ in 0..<FileBackend.maximumReadAttempts {
            let before = reuseCount.load(ordering: .sequentiallyConsistent)
            do throws(StorageError) {
                let result = try body()
                if !wasReused(since: before) { return result }
            } catch {
                if !wasReused(since: before) { throw error }
            }
        }
        return try writerState.withLock { _ throws(StorageError) in try body() }
    }

    /// The number of times that a read is attempted before it takes the write lock.
    private static let maximumReadAttempts = 32

    private func wasReused(since before: UInt64) -> Bool {
        atomicMemoryFence(ordering: .sequentiallyConsistent)
        return reuseCount.load(ordering: .sequentiallyConsistent) != before
    }
}
