public import KVProtocols
import Synchronization

extension FileBackend {
    /// See `StorageBackend.apply`. Costs one fsync per record and one per directory. A large batch instead syncs the
    /// whole file system once, which takes longer if other processes write heavily to it. A wipe is atomic: it begins
    /// with a durable marker, and opening the backend completes an interrupted wipe.
    public func apply(_ batch: [StorageOperation]) throws(StorageError) {
        for operation in batch { try validate(operation) }
        try writerState.withLock { writerState throws(StorageError) in
            let directories = try usableDirectories()
            try directories.requireHiddenDirectories()
            do throws(StorageError) {
                for run in FileBackend.splitIntoRuns(batch) {
                    if case .wipe(let partition)? = run.first {
                        try wipe(partition, directories, &writerState)
                    } else {
                        for part in try splitAfterOlderPuts(run, directories) {
                            try apply(part, directories, &writerState)
                        }
                    }
                }
            } catch {
                if error.code == .poisoned { isPoisoned.store(true, ordering: .relaxed) }
                // Deleting the spare files (files of replaced records, kept for reuse) may free enough space for a
                // retry.
                if error.code == .full { removeSpares(&writerState, directories) }
                throw error
            }
        }
    }

    private func validate(_ operation: StorageOperation) throws(StorageError) {
        try operation.validate(partitions: partitions, maximumValueLength: capabilities.maximumValueLength)
        guard case .put(let partition, let key, _) = operation else { return }
        guard key.partition(of: partitions) == partition else {
            throw StorageError(
                .invalid,
                """
                cannot write a key to partition \(partition): its slot is in partition \
                \(key.partition(of: partitions)), and the file backend requires them to match
                """)
        }
        // Most keys are ASCII, and need no conversion to a string.
        guard key.bytes.allSatisfy({ $0 < 0x80 }) || String(validating: key.bytes, as: UTF8.self) != nil else {
            throw StorageError(.invalid, "cannot use a key as a file name because it is not valid UTF-8")
        }
    }

    /// Splits a batch into runs: sequences of operations that can be staged (written to temporary files) and committed
    /// (renamed) together, with the same effect as applying them in order. Within a run, no key or metadata name
    /// appears twice, and removals come last. Each wipe is a separate run.
    private static func splitIntoRuns(_ batch: [StorageOperation]) -> [[StorageOperation]] {
        if isAscending(batch) { return [batch] }
        var runs: [[StorageOperation]] = []
        var run: [StorageOperation] = []
        var keys: Set<Key> = []
        var names: Set<String> = []
        var hasRemovals = false
        func finishRun() {
            if !run.isEmpty { runs.append(run) }
            (run, keys, names, hasRemovals) = ([], [], [], false)
        }
        for operation in batch {
            switch operation {
            case .put(_, let key, _):
                if hasRemovals || keys.contains(key) { finishRun() }
                keys.insert(key)
            case .purge(_, let key):
                if keys.contains(key) { finishRun() }
                keys.insert(key)
                hasRemovals = true
            case .metadata(let scope, let name, let value):
                let file = FileDirectories.metadataFileName(scope, name)
                if names.contains(file) || hasRemovals && value != nil { finishRun() }
                names.insert(file)
                hasRemovals = hasRemovals || value == nil
            case .wipe:
                finishRun()
            }
            run.append(operation)
            if case .wipe = operation { finishRun() }
        }
        finishRun()
        return runs
    }

    /// Splits a run after each put that replaces a tombstone with a value, or vice versa, without having a newer
    /// version.
    ///
    /// Values and tombstones are in separate directories, so such a put renames its file into one directory, and then
    /// removes the old file from the other. After a crash between these steps, opening the backend keeps the record
    /// with the newer version, which undoes the put. Later operations of the batch must therefore not become visible
    /// until both steps are complete.
    private func splitAfterOlderPuts(
        _ run: [StorageOperation], _ directories: FileDirectories
    ) throws(StorageError) -> [ArraySlice<StorageOperation>] {
        var parts: [ArraySlice<StorageOperation>] = []
        var start = 0
        for (index, operation) in run.enumerated() where try replacesNewerRecordInOtherDirectory(operation, directories)
        {
            parts.append(run[start...index])
            start = index + 1
        }
        if start < run.count { parts.append(run[start...]) }
        return parts
    }

    private func replacesNewerRecordInOtherDirectory(
        _ operation: StorageOperation, _ directories: FileDirectories
    ) throws(StorageError) -> Bool {
        guard case .put(let partition, let key, let record) = operation,
            let location = shards[Int(partition.rawValue)].state.withLock({ shard in
                // Usually there are no tombstones to look for.
                record.isTombstone || shard.index.tombstoneCount > 0 ? shard.index.location(of: key) : nil
            }),
            (location == .tombstone) != record.isTombstone
        else { return false }
        do throws(StorageError) {
            return try directories.readHeader(location, key).map { $0.version >= record.version } ?? false
        } catch  where error.code == .damaged {
            return false
        }
    }

    /// Whether the batch consists of puts in ascending order of partition and key. Most batches do, and so form a
    /// single run.
    private static func isAscending(_ batch: [StorageOperation]) -> Bool {
        var last: (partition: PartitionID, key: Key)?
        for operation in batch {
            guard case .put(let partition, let key, _) = operation else { return false }
            if let last, partition < last.partition || partition == last.partition && key <= last.key { return false }
            last = (partition, key)
        }
        return true
    }

    // MARK: Applying a run

    private func apply(
        _ run: ArraySlice<StorageOperation>, _ directories: FileDirectories, _ writerState: inout FileWriterState
    ) throws(StorageError) {
        let staged = try stage(run, directories, &writerState)
        try whileRenaming { () throws(StorageError) in try commit(run, staged, directories, &writerState) }
    }

    /// Renames the staged files to their final names and removes the files they replace.
    private func commit(
        _ run: ArraySlice<StorageOperation>, _ staged: ArraySlice<(operation: StorageOperation, temporary: String)>,
        _ directories: FileDirectories, _ writerState: inout FileWriterState
    ) throws(StorageError) {
        var staged = staged
        var cleanup = PendingCleanup()
        var failure: StorageError?
        do throws(StorageError) {
            for (operation, temporary) in staged {
                let capacity = SpareFiles.maximumCount - writerState.spares.count
                try commit(operation, temporary, directories, &cleanup, spareCapacity: capacity)
                staged.removeFirst()
            }
        } catch {
            // A prefix of the run has been renamed. The code below completes that prefix as if it were the whole run.
            failure = error
            for (_, temporary) in staged { discard(temporary, directories) }
        }
        // New files become durable before old files are removed, so that a crash never leaves a key with neither.
        try directories.syncDirectories(cleanup.writtenDirectories)
        // The replaced files become spares only now. Before the directories are synced, a power failure may restore the
        // files' old names.
        writerState.spares.add(cleanup.newSpares)
        spareCount.store(writerState.spares.count, ordering: .relaxed)
        if failure == nil {
            for operation in run { try removeFromIndex(operation, directories, &cleanup) }
        }
        try removeFiles(cleanup, directories)
        if let failure { throw failure }
    }

    /// Renames a staged file to its final name and updates the index.
    private func commit(
        _ operation: StorageOperation, _ temporary: String, _ directories: FileDirectories,
        _ cleanup: inout PendingCleanup,
        spareCapacity capacity: Int
    ) throws(StorageError) {
        switch operation {
        case .put(let partition, let key, let record):
            let location: KeyIndex.Location = record.isTombstone ? .tombstone : .value
            try FileName.withName(of: key) { name throws(StorageError) in
                if location == .value, let hasHeader = try directories.values.hasHeader(String(cString: name)),
                    !hasHeader || indexedLocation(of: key) != .value
                {
                    try directories.displace(String(cString: name))
                }
                // Files with hashed names can't be reused, because the attribute that holds their key would remain.
                let capacity = FileName.isHashed(name) ? 0 : capacity
                try moveIntoPlace(
                    temporary, from: directories.temporary, to: directories[location], name, &cleanup,
                    spareCapacity: capacity)
            }
            let previousLocation = shards[Int(partition.rawValue)].state.withLock { $0.index.set(key, location) }
            if let previousLocation, previousLocation != location {
                cleanup.addRemoval(directories[previousLocation], FileName.name(of: key), .superseded)
            }
        case .metadata(let scope, let name, _):
            let name = FileDirectories.metadataFileName(scope, name)
            try moveIntoPlace(
                temporary, from: directories.temporary, to: directories.metadata, name, &cleanup,
                spareCapacity: capacity)
        default: break
        }
    }

    /// Renames a staged file to its final name. If the replaced file is reusable and the limit on spare files allows
    /// it, that file gets the temporary name and becomes a spare, which a later batch overwrites.
    private func moveIntoPlace(
        _ temporary: String, from directory: OpenDirectory, to target: OpenDirectory, _ name: UnsafePointer<CChar>,
        _ cleanup: inout PendingCleanup, spareCapacity capacity: Int
    ) throws(StorageError) {
        if cleanup.newSpares.count < capacity, target.isReusable(name, atMost: SpareFiles.maximumFileBytes),
            directory.exchange(temporary, with: target, name)
        {
            cleanup.newSpares.append(temporary)
        } else {
            try directory.move(temporary, to: target, as: name)
        }
        cleanup.markWritten(target)
    }
}
