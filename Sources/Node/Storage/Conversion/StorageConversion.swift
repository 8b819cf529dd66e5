public import KVProtocols

/// Copies a stopped node's data, unchanged, into another directory and another backend: records with their versions,
/// tombstones, promises, identity and the journal's position. In the new directory, the node resumes from the state in
/// which it was stopped.
///
/// The conversion blocks, and must be used from one thread. After an interruption at any moment, another call with the
/// same source and target continues after the last durable batch. Until everything has been copied and compared, the
/// old directory is only read. The old directory is then marked as converted and can no longer be opened, because two
/// nodes with one identity could break each other's promises.
public struct StorageConversion {
    /// The source or target of a conversion: the path of a data directory, the type of its backend, and a function that
    /// opens the backend.
    public struct Place {
        public var path: String
        public var type: String
        public var open: (_ partitions: Int) throws(StorageError) -> any StorageBackend

        public init(
            path: String, type: String, open: @escaping (_ partitions: Int) throws(StorageError) -> any StorageBackend
        ) {
            self.path = path
            self.type = type
            self.open = open
        }
    }

    /// The progress of a conversion. `records` is the number of records handled so far in this stage, and `total` is
    /// the source backend's estimate of the number of records.
    public struct Progress: Hashable, Sendable {
        public enum Stage: String, Hashable, Sendable { case copying, comparing }

        public var stage: Stage
        public var records: UInt64
        public var total: UInt64
    }

    public struct Summary: Hashable, Sendable {
        /// The number of records, including tombstones.
        public var records: UInt64
        /// The total size of all keys and values.
        public var bytes: UInt64
        /// Whether an interrupted conversion was resumed.
        public var wasResumed: Bool
        /// The number of partitions whose records did not match the digest stored in the old directory, because some
        /// records were missing from its disk or had reappeared. The new directory keeps the stored digest, so that the
        /// node still detects the corruption. Only an unreadable digest is replaced with the digest of the actual
        /// records.
        public var inconsistentPartitions = 0
    }

    private static let progressMetadataName = "storage_conversion"
    private let source: Place
    private let target: Place
    private let partitions: Int
    private let disk: any StorageDisk
    private let limits: FlushJob.Limits
    /// Copies any other files that the node needs from the old directory. It runs before that directory is marked as
    /// converted, and again if the conversion is resumed.
    package var copyOtherFiles: () throws(StorageError) -> Void = {}

    /// - Parameter partitions: the cluster's number of partitions, with which the data directory was created.
    public init(from source: Place, to target: Place, partitions: Int) {
        self.init(from: source, to: target, partitions: partitions, disk: SystemDisk())
    }

    init(
        from source: Place, to target: Place, partitions: Int, disk: any StorageDisk,
        limits: FlushJob.Limits = FlushJob.Limits()
    ) {
        self.source = source
        self.target = target
        self.partitions = partitions
        self.disk = disk
        self.limits = limits
    }

    /// Converts the data; see `StorageConversion`. Cost: every record is read twice and written once, in batches of up
    /// to 16 MiB.
    /// - Parameters:
    ///   - nodeMetadataNames: receives the old backend, and returns the names of the node's metadata entries. The
    ///     storage layer's own entries need not be listed.
    ///   - report: called periodically, on this thread.
    /// - Throws: `.inUse` while a node runs in either directory; `.foreign` if the new directory holds something else,
    ///   or a `DataDirectory.setAside` of either directory was interrupted; `.unsupported` if the new backend is not
    ///   durable; `.damaged` if a record fails verification (the cluster replaces it from other replicas: start the
    ///   node and wait for a scrub), or the data read back from the new directory differs; and the backends' errors.
    public func run(
        nodeMetadataNames: (any StorageBackend) throws(StorageError) -> [String], report: @escaping (Progress) -> Void
    ) throws(StorageError) -> Summary {
        if try finishIfSourceIsConverted() { return Summary(records: 0, bytes: 0, wasResumed: true) }
        let disownedKeys: [Key] = try source.flushJournalToBackend(partitions, disk)
        let directory = try DataDirectory(path: source.path, backendType: source.type, disk: disk, newIdentity: nil)
        defer { directory.release() }
        let old = try source.open(partitions)
        old.keyFiles?.disown(disownedKeys)
        let result = Result { () throws(StorageError) in try convert(old, directory, nodeMetadataNames, report) }
        try old.close()
        let (summary, lock) = try result.get()
        defer { lock.release() }
        try copyOtherFiles()
        try switchToTarget(directory.identity)
        return summary
    }

    /// Copies and verifies the data. Returns with the new directory's lock held, so that no other process can use that
    /// directory before `switchToTarget` has marked it as a data directory.
    private func convert(
        _ old: any StorageBackend, _ directory: DataDirectory,
        _ nodeMetadataNames: (any StorageBackend) throws(StorageError) -> [String],
        _ report: @escaping (Progress) -> Void
    ) throws(StorageError) -> (Summary, any StorageLock) {
        guard let checkpoint = try StorageRecovery.checkpoint(of: old) else {
            throw StorageError(.foreign, "there is nothing to convert: no node has used this directory")
        }
        let marker = ConversionMarker(
            identity: directory.identity, journalPosition: checkpoint.position, sourceType: source.type,
            targetType: target.type,
            partitions: partitions)
        let (lock, isResumed) = try DataDirectory.beginConversion(into: target.path, marker: marker, disk)
        do throws(StorageError) {
            let new = try openTarget(for: directory.identity, isResumed: isResumed)
            let result = Result { () throws(StorageError) -> Summary in
                var copy = try ConversionCopy(
                    from: old, to: new, partitions: partitions, digestSeed: checkpoint.digestSeed, limits: limits,
                    progressMetadataName: StorageConversion.progressMetadataName, report: report)
                try copy.copyRecords()
                try copy.copyMetadata(try nodeMetadataNames(old), checkpoint: checkpoint)
                try copy.verifyCopy()
                return copy.summary
            }
            try new.close()
            let summary = try result.get()
            try DataDirectory.copyJournal(from: source.path, to: target.path, disk)
            return (summary, lock)
        } catch {
            lock.release()
            throw error
        }
    }

    private func openTarget(for identity: UInt64, isResumed: Bool) throws(StorageError) -> any StorageBackend {
        let namesBeforeOpen: [String] = try disk.entryNames(in: target.path)
        let new: any StorageBackend
        do throws(StorageError) {
            new = try target.open(partitions)
        } catch {
            // Keep the directory usable for another backend. An error in this cleanup is ignored, so that the caller
            // sees why this backend did not open.
            if !isResumed { do { try DataDirectory.abandonConversion(into: target.path, disk) } catch {} }
            throw error
        }
        guard new.capabilities.durable else {
            try new.close()
            // Nothing was written for this backend, so the directory remains usable for another one.
            try DataDirectory.abandonConversion(into: target.path, disk)
            throw StorageError(
                .unsupported,
                """
                cannot convert to the backend '\(target.type)' because it does not store data on disk; choose a \
                durable backend
                """, path: target.path)
        }
        var wasEmpty: Bool = false
        do throws(StorageError) {
            let ownership = StoreOwnership(of: new, partitions: partitions)
            if !isResumed { wasEmpty = try ownership.check(for: nil).isEmpty }
            try ownership.claim(for: identity, adoptsData: isResumed)
        } catch {
            try new.close()
            guard !isResumed, !wasEmpty || error.code == .foreign else { throw error }
            // The target's store could not be claimed, and may hold other data. Remove the conversion's files, because
            // the next attempt would otherwise count as resumed and adopt that data.
            for name in try disk.entryNames(in: target.path) where !namesBeforeOpen.contains(name) {
                try removeTree("\(target.path)/\(name)")
            }
            try DataDirectory.abandonConversion(into: target.path, disk)
            throw error
        }
        return new
    }

    /// Completes a conversion that was interrupted after the old directory was marked as converted, when nothing is
    /// left to copy. The `ConversionMarker` in the new directory must match the arguments of this call.
    /// - Returns: `false` if the old directory is not marked as converted.
    private func finishIfSourceIsConverted() throws(StorageError) -> Bool {
        guard let successor = try DataDirectory.conversionTarget(of: source.path, disk) else { return false }
        let alreadyConvertedError = StorageError(
            .foreign, "this data directory was already converted to \(successor)", path: source.path)
        // Older releases recorded the path as it was given, including symbolic links.
        guard [successor, DataDirectory.canonicalPath(of: successor)].contains(target.path),
            try DataDirectory.conversionMarker(in: target.path, disk) != nil
        else {
            throw alreadyConvertedError
        }
        let lock = try disk.lock("\(target.path)/.kv/lock")
        defer { lock.release() }
        guard let marker = try DataDirectory.conversionMarker(in: target.path, disk) else {
            throw alreadyConvertedError
        }
        let identity = try DataDirectory.readMarker("\(source.path)/.kv/\(DataDirectory.backendMarkerName)", disk)
            .identity
        let expectedMarker = ConversionMarker(
            identity: identity, journalPosition: marker.journalPosition, sourceType: source.type,
            targetType: target.type,
            partitions: partitions)
        guard marker == expectedMarker else {
            throw StorageError(
                .foreign,
                """
                a conversion from the backend '\(marker.sourceType)' to '\(marker.targetType)' was interrupted; \
                finish it with --to \(marker.targetType):\(target.path)
                """, path: target.path)
        }
        try copyOtherFiles()
        try switchToTarget(identity)
        return true
    }

    private func switchToTarget(_ identity: UInt64) throws(StorageError) {
        try DataDirectory.finishConversion(
            from: source.path, to: target.path, type: target.type, identity: identity,
            level: DataDirectory.readMarker("\(source.path)/.kv/\(DataDirectory.backendMarkerName)", disk).level, disk)
    }
}

extension StorageConversion.Place {
    /// Opens the node's storage, flushes the whole journal to the backend, and shuts the storage down cleanly.
    /// - Returns: the keys to disown when the backend is opened again; see `KeyFiles`.
    func flushJournalToBackend(_ partitions: Int, _ disk: any StorageDisk) throws(StorageError) -> [Key] {
        // After an interrupted `DataDirectory.setAside`, the file that names the backend type may already be gone. Such
        // a directory passes this check, so that opening it below fails with a message that explains the remedy.
        let isPartlySetAside = try DataDirectory.isBeingSetAside(path, disk)
        let storedBackendType = try DataDirectory.storedBackendType(of: path, disk)
        guard isPartlySetAside || storedBackendType == type else {
            throw StorageError(
                .foreign, "the directory contains no node data for the backend '\(type)'",
                path: path)
        }
        let directory = try DataDirectory(path: path, backendType: type, disk: disk, newIdentity: nil)
        let backend = try open(partitions)
        let storage: NodeStorage
        do throws(StorageError) {
            guard backend.capabilities.durable else {
                throw StorageError(
                    .unsupported, "there is nothing to read: the backend '\(type)' does not store data on disk",
                    path: path)
            }
            let seed = try StorageRecovery.checkpoint(of: backend)?.digestSeed ?? 0
            // No entries will be appended, so a small journal segment with space for the header is enough.
            storage = try NodeStorage(
                directory: directory, backend: backend, partitions: partitions,
                settings: NodeStorage.Settings(seed: seed, segmentBytes: 64 << 10), driver: .threads, notify: { _ in })
        } catch {
            try backend.close()
            throw error
        }
        let absentKeys = Result { () throws(StorageError) -> [Key] in
            if !storage.inconsistentPartitions.isEmpty { try rejectDoubtfulFiles(of: backend) }
            var keys: [Key] = []
            for key in storage.disownedKeys where try storage.version(key.partition(of: partitions), key) == nil {
                keys.append(key)
            }
            return keys
        }
        try storage.stop()
        return try absentKeys.get()
    }

    private func rejectDoubtfulFiles(of backend: any StorageBackend) throws(StorageError) {
        var doubtful: String?
        try backend.keyFiles?.forEachUnprovenFile { name, mayBeRecord in if mayBeRecord { doubtful = name } }
        guard let doubtful else { return }
        throw StorageError(
            .damaged,
            "a record is missing, and this file may be that record without its attributes; to continue without it, "
                + "move the file out of the directory with `mv`", path: "\(path)/\(doubtful)")
    }
}
