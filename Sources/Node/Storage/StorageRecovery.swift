import KVProtocols

/// Restores the storage's state at startup: loads the backend's metadata, and then replays every journal entry that the
/// backend lacks, in order.
///
/// The backend's checkpoint records the journal position up to which the backend has every entry. Provided that the
/// replay covers all later entries, it is idempotent, and gives the correct content even after a crash during a flush.
/// There are two reasons: each entry specifies an end result that does not depend on the previous state, and the
/// replayed entries include the last entry of each key that the interrupted flush may have changed.
///
/// Digests (checksums over a partition's keys and versions) are updated from the versions found during the replay. If
/// the stored digests may not match the stored content, they are recomputed and checked against the manifest. The
/// manifest summarizes what each partition must contain after a flush, and is stored when that flush begins.
struct StorageRecovery {
    let view: StorageView
    private let directoryID: UInt64
    private let partitionCount: Int
    /// The position up to which the backend has every entry; `nil` for a backend that is not durable.
    private(set) var appliedPosition: UInt64?
    /// The partitions whose digests are recomputed from their records after the replay.
    private var partitionsWithStaleDigest: Set<Int> = []
    /// For each partition, the digest's correct `bucketSum` minus the `bucketSum` that the replay produces; `nil` if
    /// the difference is unknown.
    private var digestCorrections: [UInt64?]
    private var manifest: StorageManifest?
    /// The partitions whose `PartitionState` differs from the manifest.
    private var partitionsWithLostReplicaState: Set<Int> = []
    /// The partitions in which the backend has lost or reverted data.
    private(set) var inconsistentPartitions: Set<Int> = []
    private(set) var keyFileCheck: KeyFileCheck?

    init(
        backend: any StorageBackend, partitionCount: Int, seed: UInt64, directoryID: UInt64, versionCache: VersionCache?
    ) throws(StorageError) {
        precondition(
            partitionCount > 0 && partitionCount <= Slot.count, "the number of partitions must be 1 to \(Slot.count)")
        view = StorageView(backend: backend, partitions: partitionCount, digestSeed: seed, versionCache: versionCache)
        self.directoryID = directoryID
        self.partitionCount = partitionCount
        digestCorrections = [UInt64?](repeating: 0, count: partitionCount)
        let checkpoint = try StorageRecovery.checkpoint(of: backend)
        if let checkpoint {
            try StoreOwnership(of: backend, partitions: partitionCount).check(for: directoryID)
            guard checkpoint.partitionCount == partitionCount else {
                throw StorageError(
                    .foreign,
                    """
                    the data was written with \(checkpoint.partitionCount) partitions, but the cluster has \
                    \(partitionCount); configure the number that the cluster was created with
                    """)
            }
        }
        keyFileCheck = KeyFileCheck(view)
        // Until the first flush is complete, the journal has every record.
        if checkpoint == nil { try keyFileCheck?.files.disownUnreadableFiles() }
        appliedPosition = backend.capabilities.durable ? checkpoint?.position ?? 0 : nil
        for partition in 0..<partitionCount { try loadMetadata(partition) }
        for partition in partitionsWithStaleDigest { digestCorrections[partition] = nil }
        if let checkpoint, let check = try BackendCheck(backend, seed: checkpoint.digestSeed) {
            let differing = try check.findMismatchedPartitions(
                (0..<partitionCount).map { partitionsWithStaleDigest.contains($0) ? nil : view.digests[$0] })
            if checkpoint.digestSeed != seed { inconsistentPartitions = differing }
            partitionsWithStaleDigest.formUnion(differing)
        }
        if checkpoint?.digestSeed != seed {
            partitionsWithStaleDigest.formUnion(0..<partitionCount)
            digestCorrections = digestCorrections.map { _ in nil }
        }
        manifest = try storedManifest()
    }

    mutating func replay(_ files: JournalDirectory, segmentBytes: Int) throws(StorageError) -> JournalRecovery {
        let isDurable = appliedPosition != nil
        let isAtomic = view.backend.capabilities.atomicBatches
        if let manifest, manifest.position == appliedPosition { compare(with: manifest) }
        let recovered = try JournalRecovery(
            files: files, directoryID: directoryID, segmentBytes: segmentBytes, flushedPosition: self.appliedPosition
        ) { position, entry throws(StorageError) in
            // A backend that is not durable starts empty, because replaying only the end of the journal would produce a
            // state that never existed.
            guard isDurable else { return }
            // Without atomic batches, the last batch may be partly applied, and the stored digests may be from before
            // or after it.
            if let partition = try apply(entry), !isAtomic, position <= manifest?.position ?? .max {
                partitionsWithStaleDigest.insert(partition)
                digestCorrections[partition] = nil
            }
            if let manifest, manifest.position == position { compare(with: manifest) }
        }
        if let partition = partitionsWithLostReplicaState.min() {
            throw StorageError(
                .damaged,
                "the state of partition \(partition) is missing or outdated in the backend; restore the data directory, "
                    + "or \(StorageError.rebuildAdvice)")
        }
        for partition in 0..<partitionCount where !partitionsWithStaleDigest.contains(partition) {
            if try keyFileCheck?.findsDifference(in: partition) == true { partitionsWithStaleDigest.insert(partition) }
        }
        for partition in partitionsWithStaleDigest.sorted() { try recomputeAndCheckDigest(of: partition) }
        if let files = keyFileCheck?.files, !inconsistentPartitions.isEmpty {
            try files.requireAttributes()
            for partition in inconsistentPartitions { files.setLacksRecords(true, in: PartitionID(UInt16(partition))) }
        }
        // The replayed entries still need disk space in the backend, so they count like any other unflushed writes.
        view.active.journalBytes = view.active.memoryBytes
        return recovered
    }

    /// Reads the manifest that the latest flush stored when it began. Returns `nil` if the backend is not durable, has
    /// no manifest, or has one for another digest seed.
    private func storedManifest() throws(StorageError) -> StorageManifest? {
        guard let appliedPosition, let bytes = try view.backend.metadata(.node, StorageManifest.name) else {
            return nil
        }
        guard let manifest = bytes.withUnsafeBytes({ StorageManifest($0, partitions: partitionCount) }),
            manifest.position >= appliedPosition
        else { throw StorageError(.damaged, "the manifest in the backend's metadata is unreadable or outdated") }
        return manifest.seed == view.digestSeed ? manifest : nil
    }

    /// Compares the view with the manifest. Must be called at the manifest's position, where the view must be exactly
    /// as it was when the manifest was created.
    private mutating func compare(with manifest: StorageManifest) {
        for (partition, expected) in manifest.entries.enumerated() {
            let found = StorageManifest.entry(of: partition, in: view)
            digestCorrections[partition] = expected.digestSum &- found.digestSum
            keyFileCheck?.forgetReplacements(in: partition)
            if found.digestSum != expected.digestSum { partitionsWithStaleDigest.insert(partition) }
            if found.stateChecksum != expected.stateChecksum { partitionsWithLostReplicaState.insert(partition) }
            if found.registerChecksum != expected.registerChecksum {
                view.partitionsWithCorruptRegister.insert(partition)
            }
        }
    }

    /// Recomputes a partition's digest from its records, and adopts the result if it has the expected `bucketSum`, or
    /// if that sum is unknown. Otherwise records were lost or reverted, and the partition gets a digest that disagrees
    /// with its records, so that the loss remains detectable.
    private mutating func recomputeAndCheckDigest(of partition: Int) throws(StorageError) {
        let replayed = view.digests[partition]
        let corruptKeys: [Key] = try view.recomputeDigest(of: PartitionID(UInt16(partition)))
        view.active.markChanged(partition)
        let found = view.digests[partition]
        guard let correction = digestCorrections[partition], found.bucketSum != replayed.bucketSum &+ correction else {
            // Without a proof, only a rebuild or an operator can settle what these files are.
            if keyFileCheck != nil, !corruptKeys.isEmpty { inconsistentPartitions.insert(partition) }
            return
        }
        if try keyFileCheck?.disownIfComplete(partition, expectedSum: replayed.bucketSum &+ correction) == true {
            return
        }
        inconsistentPartitions.insert(partition)
        view.digests[partition] =
            correction == 0 ? replayed : found.differingInEveryBucket(sum: replayed.bucketSum &+ correction)
    }

    /// Reads the backend's checkpoint. Returns `nil` if nothing was ever flushed to the backend.
    static func checkpoint(of backend: any StorageBackend) throws(StorageError) -> StorageCheckpoint? {
        guard let bytes = try backend.metadata(.node, StorageCheckpoint.name) else { return nil }
        guard let checkpoint = bytes.withUnsafeBytes({ StorageCheckpoint($0) }) else {
            throw StorageError(.damaged, "the checkpoint in the backend's metadata is unreadable")
        }
        return checkpoint
    }

    private mutating func loadMetadata(_ partition: Int) throws(StorageError) {
        let scope = MetadataScope.partition(PartitionID(UInt16(partition)))
        if let bytes = try view.backend.metadata(scope, StorageCheckpoint.stateName) {
            // The partition's state holds its promise, which must never be forgotten, so the storage can't open without
            // that state.
            guard let state = bytes.withUnsafeBytes({ PartitionStateCodec.decode($0) }) else {
                throw StorageError(.damaged, "the state of partition \(partition) is unreadable")
            }
            view.states[partition] = state
        }
        try loadRegister(partition)
        do {
            guard let bytes = try view.backend.metadata(scope, StorageCheckpoint.digestName) else { return }
            // If the highest version is not recorded, the promise bounds it: no record with a higher ballot can have
            // been stored.
            view.highestVersions[partition] =
                bytes.withUnsafeBytes { DigestCodec.decodeHighestVersion($0) }
                ?? Version(ballot: view.states[partition].promised, sequence: .max)
            if let digest = bytes.withUnsafeBytes({ DigestCodec.decode($0) }) ?? nil {
                view.digests[partition] = digest
            } else {
                partitionsWithStaleDigest.insert(partition)
            }
        } catch  where error.code == .damaged {
            // The digest can be recomputed from the records.
            partitionsWithStaleDigest.insert(partition)
            view.highestVersions[partition] = Version(ballot: view.states[partition].promised, sequence: .max)
        }
    }

    /// Loads a partition's transaction record. An unreadable transaction record is treated like any other corrupt
    /// record: the member reports it, and gets a new one from its leader.
    private func loadRegister(_ partition: Int) throws(StorageError) {
        do throws(StorageError) {
            guard let found = try BackendRegister.readRegister(view.backend, PartitionID(UInt16(partition))) else {
                return
            }
            view.adopt(found.register, of: partition, partCount: found.parts)
        } catch  where error.code == .damaged {
            view.partitionsWithCorruptRegister.insert(partition)
        }
    }

    /// Applies an entry to the view. Returns the partition whose records changed, if any.
    private mutating func apply(_ entry: JournalEntry) throws(StorageError) -> Int? {
        if let partition = entry.partition, Int(partition.rawValue) >= partitionCount {
            throw Journal.corruptionError(
                "an entry refers to partition \(partition), but the partition count is \(partitionCount)")
        }
        switch entry {
        case .put(let partition, let key, let record):
            view.put(partition, key, record, replacing: try currentVersion(partition, key))
        case .purge(let partition, let key):
            view.purge(partition, key, replacing: try currentVersion(partition, key))
        case .wipe(let partition):
            try keyFileCheck?.willWipe(partition)
            view.wipe(partition)
            digestCorrections[Int(partition.rawValue)] = 0
            partitionsWithLostReplicaState.remove(Int(partition.rawValue))
        case .state(let partition, let state):
            view.save(partition, state)
            partitionsWithLostReplicaState.remove(Int(partition.rawValue))
            return nil
        case .register(let partition, let register):
            view.save(partition, register)
            return nil
        case .nodeMetadata(let name, let bytes):
            view.saveNodeMetadata(name, bytes)
        }
        return entry.partition.map { Int($0.rawValue) }
    }

    /// The version that a replayed entry replaces. If the record is corrupt, its version cannot be subtracted from the
    /// digest, so the digest is marked for recomputation.
    private mutating func currentVersion(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        var version: Version? = .zero
        do {
            version = try view.version(partition, key)
        } catch  where error.code == .damaged {
            partitionsWithStaleDigest.insert(Int(partition.rawValue))
            if manifest == nil { digestCorrections[Int(partition.rawValue)] = nil }
        }
        if let version { try keyFileCheck?.willReplace(key, version, in: partition) }
        return version
    }
}
