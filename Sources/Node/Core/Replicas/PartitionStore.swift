import KVProtocols
import KVReplication
import KVStorage

/// One partition of the node's storage, as seen by its state machine.
struct PartitionStore: ReplicaStore {
    /// The length of the prefetcher's scan queue at which background scans must wait. The limit exists because
    /// background scans share the queue with scans that requests are waiting for.
    private static let maximumDeferrableScans = 256

    let partition: PartitionID
    let storage: NodeStorage
    private let budget: ScanBudget
    private let expiries: ExpiryQueue
    /// The journal position of the most recently saved state.
    private var savedStatePosition: UInt64 = 0
    /// Corrupt records that the scrub or a listing found and that have not been replaced yet.
    var corruptKeys = CorruptKeys()
    /// The number of corrupt records that have been replaced since startup.
    private(set) var repairedRecordCount: UInt64 = 0
    /// The progress of walks (key-by-key comparisons with other replicas), for display only.
    let walkProgress = WalkProgressCounter()
    /// The earliest time at which to log again that the backend is unavailable, in milliseconds of the storage's clock.
    private var nextLogAt: UInt64 = 0
    /// The highest version that the replica had stored when it was quarantined; `nil` if it is not quarantined.
    private(set) var quarantine: Version?
    /// The last storage error in a non-throwing method. It is kept until the core has logged it.
    var failure: StorageError?

    init(
        partition: PartitionID, storage: NodeStorage, budget: ScanBudget = ScanBudget(),
        expiries: ExpiryQueue = ExpiryQueue()
    ) {
        self.expiries = expiries
        self.budget = budget
        self.partition = partition
        self.storage = storage
        do {
            quarantine = try storage.nodeMetadata(quarantineMetadataName).map {
                Version(String(decoding: $0, as: UTF8.self)) ?? highestVersion
            }
        } catch {
            failure = error
            quarantine = highestVersion
        }
    }

    /// The name of the node metadata entry that stores the partition's quarantine, as a version in text form. Older
    /// releases ignore the entry.
    static func quarantineMetadataName(of partition: PartitionID) -> String { "quarantine_\(partition)" }
    private var quarantineMetadataName: String { Self.quarantineMetadataName(of: partition) }

    var state: PartitionState { storage.state(of: partition) }
    var highestVersion: Version { storage.highestVersion(of: partition) }
    var isStateDurable: Bool { storage.durablePosition >= savedStatePosition }
    var digest: PartitionDigest {
        var digest = storage.digest(of: partition)
        // The digest is a sum, so the order of the keys does not matter.
        for key in corruptKeys.keys { digest.update(key, from: nil, to: .zero, seed: digestSeed) }
        return digest
    }
    var digestSeed: UInt64 { storage.digestSeed }

    func sum(ofBucket bucket: Int) -> UInt64 { storage.sum(ofBucket: bucket, in: partition) }

    var register: LookupResult<Register> {
        do {
            return try storage.register(of: partition).map { .found($0) } ?? .absent
        } catch {
            return .corrupt
        }
    }

    func version(of key: Key) -> LookupResult<Version> {
        // Do not trust the stored version of a corrupt record, because the corruption may be in the record's header.
        if corruptKeys.contains(key) { return .corrupt }
        do {
            return try storage.version(partition, key).map { .found($0) } ?? .absent
        } catch {
            return error.code == .damaged || corruptKeys.contains(key) ? .corrupt : .unreadable
        }
    }

    func record(of key: Key) -> LookupResult<Record> {
        do {
            return try storage.read(partition, key).map { .found($0) } ?? .absent
        } catch {
            return error.code == .damaged || corruptKeys.contains(key) ? .corrupt : .unreadable
        }
    }

    mutating func put(_ key: Key, _ record: Record, replacing replaced: LookupResult<Version>) {
        expiries.update(key, record)
        switch replaced {
        case .found(let old): storage.put(partition, key, record, replacing: old)
        case .absent: storage.put(partition, key, record, replacing: nil)
        case .corrupt, .unreadable: replaceCorrupt(key, record)
        }
    }

    /// Overwrites a corrupt or unreadable record. If the old record's stored version is wrong or unreadable, the digest
    /// stops matching the records and the replica is rebuilt. Recomputing the digest instead would hide the loss of any
    /// other record.
    private mutating func replaceCorrupt(_ key: Key, _ record: Record) {
        _ = corruptKeys.remove(key)
        let storedVersion: Version?
        do {
            storedVersion = try storage.version(partition, key)
        } catch {
            guard !error.isTemporary else { return storage.putDeferringLookup(partition, key, record) }
            storedVersion = .zero
        }
        if storedVersion != nil { repairedRecordCount += 1 }
        storage.put(partition, key, record, replacing: storedVersion)
    }

    /// Completes one earlier `put` that could not look up the replaced version because the backend was unavailable:
    /// looks up that version now, and corrects the digest.
    mutating func settleReplacement() -> (key: Key, replaced: Version?)? {
        do {
            return try storage.resolveDeferredLookup(partition)
        } catch {
            if storage.nowMilliseconds >= nextLogAt {
                (failure, nextLogAt) = (error, storage.nowMilliseconds + 10_000)
            }
            return nil
        }
    }

    mutating func purge(_ key: Key, replacing old: Version) {
        _ = corruptKeys.remove(key)
        storage.purge(partition, key, replacing: old)
    }

    mutating func save(_ state: PartitionState) {
        storage.save(partition, state)
        savedStatePosition = storage.appendedPosition
    }

    mutating func save(_ register: Register) { storage.save(partition, register) }

    mutating func save(quarantine: Version?) {
        self.quarantine = quarantine
        storage.saveNodeMetadata(quarantineMetadataName, quarantine.map { Array($0.description.utf8) })
    }

    /// Recomputes the digest from the remaining records, which erases the evidence that records were lost.
    mutating func acceptLoss() {
        do {
            for key in try storage.acceptLoss(in: partition) { _ = corruptKeys.remove(key) }
        } catch {
            failure = error
        }
    }

    mutating func wipe() {
        corruptKeys.removeAll()
        storage.wipe(partition, keeping: state)
        savedStatePosition = storage.appendedPosition
    }

    func lastChanges(limit: Int) -> [RecentVersions.Entry] {
        let versions = storage.overlayKeys(partition).sorted { ($0.version ?? .zero) < ($1.version ?? .zero) }
        return versions.suffix(limit).map { RecentVersions.Entry(key: $0.key, version: $0.version) }
    }

    /// Whether background scans are within their share of the core's time, and the scan queue is not full.
    var hasTimeForScans: Bool {
        budget.isWithinShare && storage.prefetcher.queuedScanCount < Self.maximumDeferrableScans
    }
    /// Whether background work may continue in this turn of the event loop.
    var hasTimeInTurn: Bool { budget.hasTimeInTurn() }
    var hasTimeForPurgeBatch: Bool { budget.hasTimeForPurgeBatch() }
    var isPrefetching: Bool { storage.prefetcher.hasMisses }
    var awaitsFlush: Bool { storage.isFarOverUnflushedLimit }

    func canStoreOnFullDisk(bytes: Int) -> Bool {
        // The ballast, which is disk space held in reserve until the disk becomes full, covers small writes. A larger
        // write must fit together with the transaction writes that other partitions have yet to apply.
        bytes <= storage.reserveUnitBytes / 4
            || bytes + storage.unappliedWrites.bytes { other, _ in other != partition }
                <= storage.freeSpace?.journalBytesForValues ?? 0
    }

    func hasSpaceForMove(bytes: Int) -> Bool { storage.hasSpaceForMove(ofBytes: bytes) }

    /// Returns whether the key can be read without waiting for a slow backend, and starts to fetch it if not. `value`
    /// selects the whole record instead of only its version.
    func prefetch(_ key: Key, value: Bool) -> Bool { storage.prefetch(partition, key, value: value, lane: .bulk) }

    func versions(after: Key?, through last: Key?, limit: Int) -> LookupResult<WalkPage> {
        guard storage.hasNoDeferredLookups(partition) else { return .unreadable }
        let began = budget.now
        defer { budget.charge(since: began) }
        var page = WalkPage(entries: [], next: after)
        while true {
            do {
                let step = try storage.scanStepIfReady(
                    ScanRequest(
                        partition: partition, after: page.next, limit: max(16, limit - page.entries.count),
                        values: false))
                guard let (entries, resumeAfter) = step else { return .unreadable }
                page.entries += entries.map { WalkPage.Entry(key: $0.key, version: $0.record?.version ?? .zero) }
                page.next = resumeAfter
                guard let resumeAfter, page.entries.count < limit, last.map({ resumeAfter < $0 }) ?? true else {
                    return .found(page)
                }
            } catch {
                return error.code == .damaged ? .corrupt : .unreadable
            }
        }
    }

    /// Gives the page's known corrupt records the version `.zero`, and counts the page towards the walk's progress.
    func finishWalkPage(_ page: WalkPage, after: Key?) -> WalkPage {
        var page = page
        for index in page.entries.indices where corruptKeys.contains(page.entries[index].key) {
            page.entries[index].version = .zero
        }
        walkProgress.recordPage(page, after: after)
        return page
    }

    func tombstones(after: Key?, limit: Int) -> WalkPage? {
        // If the backend does not scan in key order, each page costs as much as scanning the whole partition, so fewer
        // and larger pages are cheaper.
        let limit = storage.scansInOrder ? limit : max(limit, BackendRequestLimits.scanRecords)
        let request = ScanRequest(partition: partition, after: after, limit: limit, values: false)
        let began = budget.now
        defer { budget.charge(since: began) }
        let page: (entries: [ScanPage.Entry], resumeAfter: Key?)
        do {
            guard let ready = try storage.scanStepIfReady(request) else { return nil }
            page = ready
        } catch {
            return nil  // The storage records the error. The tombstones stay.
        }
        let entries = page.entries.compactMap { entry -> WalkPage.Entry? in
            guard let record = entry.record, record.isTombstone, !corruptKeys.contains(entry.key) else { return nil }
            return WalkPage.Entry(key: entry.key, version: record.version)
        }
        return WalkPage(entries: entries, next: page.resumeAfter)
    }
}
