import KVProtocols

/// The data as readers see it: the overlay (the write buffer) on top of the backend, with the states and digests of all
/// partitions. The overlay has two generations of changes: `active` receives new changes, and `flushing` is being
/// written to the backend.
///
/// The view is independent of the journal, and confined to the node's event loop.
final class StorageView {
    let backend: any StorageBackend
    let prefetcher: Prefetcher
    let digestSeed: UInt64
    var active: OverlayGeneration
    /// The generation being flushed; empty when no flush is in progress. It is not an optional, because unwrapping an
    /// optional would copy the generation.
    private(set) var flushing: OverlayGeneration
    private(set) var isFlushing = false
    private let emptyGeneration: OverlayGeneration
    var states: [PartitionState]
    private var registers: [Int: Register] = [:]
    /// Partitions whose transaction record could not be read when the data directory was opened.
    var partitionsWithCorruptRegister: Set<Int> = []
    /// For each partition, an upper bound on the number of parts into which its transaction record is split in the
    /// backend; see `BackendRegister`.
    var registerPartCounts: [Int: Int] = [:]
    var digests: [PartitionDigest]
    /// For each partition, the highest version that was ever stored in it.
    var highestVersions: [Version]
    /// For each partition, the keys that were written while the backend was unavailable. The versions that these writes
    /// replaced are still in the digest, and must be looked up to be removed from it. No flush may begin before then,
    /// because a flush would overwrite those versions in the backend.
    private(set) var deferredLookups: [Int: [Key]] = [:]
    /// A cache of the versions of recently used keys. The cached versions match those in the digest.
    private let cachedVersions: VersionCache
    var tombstoneRuns: TombstoneRuns

    init(backend: any StorageBackend, partitions: Int, digestSeed: UInt64, versionCache: VersionCache? = nil) {
        self.backend = backend
        self.digestSeed = digestSeed
        prefetcher = Prefetcher(backend, partitions: partitions)
        cachedVersions = versionCache ?? VersionCache(partitions: partitions)
        tombstoneRuns = TombstoneRuns(partitions: partitions)
        emptyGeneration = OverlayGeneration(partitions: partitions)
        active = emptyGeneration
        flushing = emptyGeneration
        states = [PartitionState](repeating: .empty, count: partitions)
        digests = [PartitionDigest](repeating: PartitionDigest(), count: partitions)
        highestVersions = [Version](repeating: .zero, count: partitions)
    }

    // MARK: Generations

    /// Turns the active generation into the generation to flush, and starts a new active generation.
    func beginFlush() {
        precondition(!isFlushing, "a flush is under way")
        flushing = active
        active = emptyGeneration
        isFlushing = true
    }

    /// Removes the flushed generation, which the backend now has. The generation is returned so that it can be freed
    /// elsewhere, because freeing it takes time.
    func endFlush() -> OverlayGeneration {
        prefetcher.applyFlush(flushing)
        defer {
            flushing = emptyGeneration
            isFlushing = false
        }
        return flushing
    }

    /// Ends a flush whose job was withdrawn from the flusher, and merges its generation back into the active
    /// generation.
    func cancelFlush() {
        var merged = endFlush()
        merged.merge(active)
        active = merged
    }

    var overlayBytes: Int { active.memoryBytes + flushing.memoryBytes }
    var overlayEntryCount: Int { active.entryCount + flushing.entryCount }
    var unflushedJournalBytes: Int { active.journalBytes + flushing.journalBytes }

    // MARK: Reads

    /// Looks the key up in the overlay. Returns `nil` if the backend must be read, and `.some(nil)` if there is no
    /// record because the partition was wiped.
    @inline(__always)
    private func overlayLookup(_ partition: Int, _ key: Key) -> OverlayEntry?? {
        if active.partitions[partition].isChanged {
            if let entry = active.partitions[partition].entries[OverlayKey(key)] { return .some(entry) }
            if active.partitions[partition].isWiped { return .some(nil) }
        }
        if isFlushing, flushing.partitions[partition].isChanged {
            if let entry = flushing.partitions[partition].entries[OverlayKey(key)] { return .some(entry) }
            if flushing.partitions[partition].isWiped { return .some(nil) }
        }
        return nil
    }

    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        switch overlayLookup(Int(partition.rawValue), key) {
        case .some(.some(.record(let record))): record
        case .some: nil
        case nil: try prefetcher.read(partition, key)
        }
    }

    func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        let index = Int(partition.rawValue)
        if let version = cachedVersions.version(index, key) { return version }
        switch overlayLookup(index, key) {
        case .some(.some(.record(let record))): return record.version
        case .some: return nil
        case nil:
            let version = try prefetcher.version(partition, key)
            if let version { cachedVersions.set(index, key, version) }
            return version
        }
    }

    /// Returns whether the key's version, or its whole record if `value` is `true`, can be read without waiting for a
    /// slow backend. If not, starts to fetch it; see `NodeStorage.prefetch`.
    func prefetch(_ partition: PartitionID, _ key: Key, value: Bool, lane: ReadLane) -> Bool {
        let index = Int(partition.rawValue)
        guard prefetcher.isSlow || lane == .largeTransaction, value || cachedVersions.version(index, key) == nil else {
            return true
        }
        guard case .none = overlayLookup(index, key) else { return true }
        return prefetcher.prefetch(partition, key, value: value, lane: lane)
    }

    /// The first `request.limit` unflushed changes in the requested range, in order of keys.
    func unflushedEntries(_ request: ScanRequest) -> [(key: Key, entry: OverlayEntry)] {
        let index = Int(request.partition.rawValue)
        guard active.partitions[index].isChanged || flushing.partitions[index].isChanged else { return [] }
        let (after, prefix, limit) = (request.after, request.prefix, request.limit)
        var keys: [Key] = active.indexes[index].keys(after: after, prefix: prefix, limit: limit)
        if flushing.partitions[index].isChanged, !active.partitions[index].isWiped {
            let older: [Key] = flushing.indexes[index].keys(after: after, prefix: prefix, limit: limit)
            keys = Array(OverlayIndex.merge(keys[...], older[...]).prefix(limit))
        }
        return keys.compactMap { key in (overlayLookup(index, key) ?? nil).map { (key, $0) } }
    }

    // MARK: Changes

    private func stage(_ partition: Int, _ key: Key, _ entry: OverlayEntry) {
        prefetcher.invalidateKey(partition, key)
        active.set(partition, key, entry)
    }

    func put(_ partition: PartitionID, _ key: Key, _ record: Record, replacing old: Version?) {
        let index = Int(partition.rawValue)
        digests[index].update(key, from: old, to: record.version, seed: digestSeed)
        cachedVersions.set(index, key, record.version)
        highestVersions[index] = max(highestVersions[index], record.version)
        if !record.isTombstone { tombstoneRuns.exclude(key, in: index) }
        stage(index, key, .record(record))
    }

    func deferLookup(_ partition: PartitionID, _ key: Key) {
        deferredLookups[Int(partition.rawValue), default: []].append(key)
    }

    /// Takes one key from `deferredLookups`, looks up the version that the key's write replaced, and removes that
    /// version from the digest.
    /// - Returns: `nil` if the partition has no such key.
    /// - Throws: if the backend is still unavailable.
    func resolveDeferredLookup(_ partition: PartitionID) throws(StorageError) -> (key: Key, replaced: Version?)? {
        let index = Int(partition.rawValue)
        guard let key = deferredLookups[index]?.last else { return nil }
        let replaced: Version?
        do {
            replaced = try backend.version(partition, key)
        } catch {
            guard !error.isTemporary else { throw error }
            // The replaced version is permanently unreadable. With `.zero` in its place, the digest shows that a record
            // was lost.
            replaced = .zero
        }
        digests[index].update(key, from: replaced, to: nil, seed: digestSeed)
        deferredLookups[index]?.removeLast()
        if deferredLookups[index]?.isEmpty == true { deferredLookups[index] = nil }
        return (key, replaced)
    }

    func purge(_ partition: PartitionID, _ key: Key, replacing old: Version?) {
        let index = Int(partition.rawValue)
        digests[index].update(key, from: old, to: nil, seed: digestSeed)
        cachedVersions.forget(index, key)
        stage(index, key, .purged)
    }

    func save(_ partition: PartitionID, _ state: PartitionState) {
        states[Int(partition.rawValue)] = state
        active.setState(Int(partition.rawValue), state)
    }

    /// The partition's transaction record, if any.
    /// - Throws: `.damaged` if the record is corrupt.
    func register(of partition: PartitionID) throws(StorageError) -> Register? {
        guard !partitionsWithCorruptRegister.contains(Int(partition.rawValue)) else {
            throw BackendRegister.corruptionError(partition)
        }
        return registers[Int(partition.rawValue)]
    }

    func save(_ partition: PartitionID, _ register: Register) {
        let index = Int(partition.rawValue)
        partitionsWithCorruptRegister.remove(index)
        registers[index] = register
        active.setRegister(index, register)
    }

    /// Adopts the transaction record that was read from the backend.
    func adopt(_ register: Register, of partition: Int, partCount: Int) {
        registers[partition] = register
        registerPartCounts[partition] = partCount
    }

    func wipe(_ partition: PartitionID) {
        let index = Int(partition.rawValue)
        states[index] = .empty
        registers[index] = nil
        partitionsWithCorruptRegister.remove(index)
        digests[index] = PartitionDigest()
        deferredLookups[index] = nil
        cachedVersions.forgetPartition(index)
        tombstoneRuns.forgetPartition(index)
        prefetcher.invalidatePartition(index)
        active.wipe(index)
    }

    func saveNodeMetadata(_ name: String, _ bytes: [UInt8]?) {
        active.nodeMetadata.updateValue(bytes, forKey: name)
    }

    func nodeMetadata(_ name: String) throws(StorageError) -> [UInt8]? {
        if let staged = active.nodeMetadata[name] { return staged }
        if let staged = flushing.nodeMetadata[name] { return staged }
        return try backend.metadata(.node, name)
    }

    /// Scans the partition's versions and replaces its digest. O(keys of the partition).
    /// - Returns: the keys whose version is unreadable.
    @discardableResult
    func recomputeDigest(of partition: PartitionID) throws(StorageError) -> [Key] {
        // Clear the caches, because they may hold the versions of corrupt or missing records, which the new digest does
        // not contain.
        cachedVersions.forgetPartition(Int(partition.rawValue))
        tombstoneRuns.forgetPartition(Int(partition.rawValue))
        prefetcher.invalidatePartition(Int(partition.rawValue))
        let (digest, corruptKeys) = try scanDigest(of: partition, values: false)
        digests[Int(partition.rawValue)] = digest
        deferredLookups[Int(partition.rawValue)] = nil
        return corruptKeys
    }

    /// Computes the digest of the records that the partition has. With `values`, verifies them too, up to the
    /// first unreadable block, which the scrub reports.
    func scanDigest(
        of partition: PartitionID, values: Bool
    ) throws(StorageError) -> (digest: PartitionDigest, corruptKeys: [Key]) {
        var digest = PartitionDigest()
        var corruptKeys: [Key] = []
        var request = ScanRequest(partition: partition, limit: BackendRequestLimits.scanRecords, values: values)
        while true {
            let page: ScanPage
            do throws(StorageError) {
                page = try scan(request)
            } catch  where error.code == .io && request.values {
                request.values = false
                continue
            }
            for entry in page.entries {
                // A corrupt record is added with the oldest possible version. The digest then differs from those of all
                // other members, and a leader that compares the digests repairs the record.
                digest.update(entry.key, from: nil, to: entry.record?.version ?? .zero, seed: digestSeed)
                if entry.record == nil { corruptKeys.append(entry.key) }
            }
            guard !page.isLast, let last = page.entries.last else { return (digest, corruptKeys) }
            request.after = last.key
        }
    }
}
