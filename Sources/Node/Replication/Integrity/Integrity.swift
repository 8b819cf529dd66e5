import KVProtocols

/// Checks a replica's backend against its digest (rule 13 in docs/maintainers/protocol.md).
///
/// To *attest* a lookup's result is to scan the key range that contains the key, and to compare that range with its
/// checksum in `RangeSums`. A replica attests its backend's results before a leader acts on them, and is quarantined if
/// an attestation fails.
struct Integrity: Sendable {
    enum Attestation<Value> {
        case intact(Value)
        /// A scan has to finish first, or the backend is temporarily unreadable.
        case pending
        case corrupt
    }

    /// The highest version that the replica had stored when the corruption was found; `nil` unless it is quarantined.
    private(set) var quarantineVersion: Version?
    private var isQuarantineSaved = true
    private var ranges: RangeSums
    /// The most recently verified ranges. Repairs and failovers visit keys in order, so one scan serves many keys.
    private var cachedPage: (after: Key?, page: WalkPage)?
    private var isChecking: Bool
    private var checkedUpTo: Key?
    /// Whether a request or a partition move is waiting for the remaining scans.
    private var areScansAwaited = false
    /// The search for keys that can still be served despite the corruption. It exists only on a quarantined replica
    /// without peers.
    private var salvage: Salvage?
    private let keysPerPage: Int

    /// Loads the checksum total from the store's digest. Unless the total is 0, it also schedules an integrity check,
    /// which divides the partition into ranges.
    init(rangeKeys: Int, store: some ReplicaStore) {
        let total = (0..<PartitionDigest.bucketCount).reduce(0) { $0 &+ store.sum(ofBucket: $1) }
        ranges = RangeSums(total: total, keysPerRange: rangeKeys)
        keysPerPage = 8 * rangeKeys
        quarantineVersion = store.quarantine
        isChecking = total != 0
    }

    var isQuarantined: Bool { quarantineVersion != nil }
    /// Whether an integrity check is in progress, and a request or a partition move is waiting for it. Routine checks
    /// do not count, because they can follow each other without a pause.
    var isCheckAwaited: Bool { isChecking && areScansAwaited }
    /// The number of ranges. It grows with each page of a long range that is being split.
    var rangeCount: Int { ranges.count }

    var pendingWork: IntegrityWork {
        if let salvage, !salvage.isFinished { return salvage.suspectBuckets == nil ? .urgent : .background }
        return isChecking || ranges.needsSplitting ? (areScansAwaited ? .urgent : .background) : .none
    }

    /// Updates the checksums for a write; see `RangeSums.recordWrite`.
    mutating func recordWrite(_ key: Key, delta: UInt64, countDelta: Int) {
        ranges.recordWrite(key, delta: delta, countDelta: countDelta)
        salvage?.recordWrite(key, delta: delta)
        if isCached(key) { cachedPage = nil }
    }

    mutating func markCorrupt(store: some ReplicaStore) {
        guard quarantineVersion == nil else { return }
        quarantineVersion = store.highestVersion
        isQuarantineSaved = false
    }

    /// Stages `quarantineVersion` in the store if it has changed. Returns whether it had changed.
    mutating func saveQuarantineIfChanged(in store: inout some ReplicaStore) -> Bool {
        guard !isQuarantineSaved else { return false }
        store.save(quarantine: quarantineVersion)
        isQuarantineSaved = true
        return true
    }

    // MARK: - Attesting

    /// Checks that `version`, which a lookup returned, is the version that this replica last stored for the key. `nil`
    /// means absent.
    /// - Parameter isSoleReplica: whether this is the only replica. Keys in a corrupt range are then served where
    ///   possible.
    mutating func attest(_ key: Key, is version: Version?, isSoleReplica: Bool, store: some ReplicaStore)
        -> Attestation<Void>
    {
        if !isCached(key) {
            switch verify(after: ranges.start(ofRangeWith: key), keyCount: 0, store: store) {
            case .intact: break
            case .pending: return .pending
            case .corrupt: return isSoleReplica ? attestBySalvage(key, is: version) : .corrupt
            }
        }
        guard cachedPage?.page.version(of: key) != version else { return .intact(()) }
        markCorrupt(store: store)
        return .corrupt
    }

    /// Returns the next attested page of a walk, which lists the keys and versions of these digest buckets in key
    /// order. The page may be empty and still have a `next`.
    mutating func walk(buckets: UInt64, after: Key?, store: some ReplicaStore) -> Attestation<WalkPage> {
        let attestation = verify(after: after, keyCount: keysPerPage, store: store)
        guard case .intact(let page) = attestation else { return attestation }
        let entries = page.entries.drop { entry in after.map { entry.key <= $0 } ?? false }
            .filter { buckets & PartitionDigest.bit(of: $0.key) != 0 }
        return .intact(store.finishWalkPage(WalkPage(entries: Array(entries), next: page.next), after: after))
    }

    /// The exclusive lower bound of the key's range.
    func start(ofRangeWith key: Key) -> Key? { ranges.start(ofRangeWith: key) }

    /// Verifies the ranges that follow `after`, and returns their keys and versions. The page can start before `after`.
    /// - Parameter keyCount: the approximate number of keys to verify. At least one range is verified, even for 0.
    mutating func verify(after: Key?, keyCount: Int, store: some ReplicaStore) -> Attestation<WalkPage> {
        switch ranges.verify(after: after, keyCount: keyCount, store: store) {
        case .intact(let page):
            cachedPage = (after, page)
            return .intact(page)
        case .pending:
            areScansAwaited = true
            return .pending
        case .unreadable:
            return .pending
        case .corrupt:
            markCorrupt(store: store)
            return .corrupt
        }
    }

    /// Attests a key of a corrupt range on a replica without peers. The key passes if its digest bucket is intact.
    private mutating func attestBySalvage(_ key: Key, is version: Version?) -> Attestation<Void> {
        // A record written after the quarantine began counts as intact, so a client can overwrite a lost key.
        if let version, let quarantineVersion, version > quarantineVersion { return .intact(()) }
        if salvage == nil { salvage = Salvage() }
        guard let suspects = salvage?.suspectBuckets else { return .pending }
        return suspects & PartitionDigest.bit(of: key) == 0 ? .intact(()) : .corrupt
    }

    /// Whether the key can be attested without a scan.
    func isCached(_ key: Key) -> Bool {
        guard let cachedPage else { return false }
        return cachedPage.after.map { $0 < key } ?? true && cachedPage.page.next.map { key <= $0 } ?? true
    }

    /// The most recently verified page, if it has the keys that directly follow `after`.
    func recentPage(after: Key?) -> WalkPage? {
        guard let cachedPage, cachedPage.after.map({ start in after.map { start <= $0 } ?? false }) ?? true,
            cachedPage.page.next.map({ end in after.map { $0 < end } ?? true }) ?? true
        else { return nil }
        return cachedPage.page
    }

    mutating func dropCache() { cachedPage = nil }

    // MARK: - Integrity checks

    /// Schedules a pass over all ranges. An urgent pass starts from the beginning even if one is in progress.
    mutating func beginIntegrityCheck(isUrgent: Bool) {
        if isUrgent || !isChecking { checkedUpTo = nil }
        isChecking = true
        areScansAwaited = areScansAwaited || isUrgent
        salvage?.restart()
    }

    /// Does the next part of the pending work, by scanning one page.
    mutating func step(store: some ReplicaStore) {
        if salvage?.isFinished == false {
            salvage?.step(keyCount: keysPerPage, store: store)
        } else if ranges.needsSplitting, areScansAwaited || !isChecking {
            if case .corrupt? = ranges.splitNext(store: store) { markCorrupt(store: store) }
        } else if isChecking {
            switch ranges.verifyOrSplit(after: checkedUpTo, keyCount: keysPerPage / 2, store: store) {
            case .intact(let page):
                (checkedUpTo, isChecking) = (page.next, page.next != nil)
            case .corrupt(let end):
                markCorrupt(store: store)
                (checkedUpTo, isChecking) = (end, end != nil)
            case .pending, .unreadable:
                break
            }
        }
        if pendingWork == .none { areScansAwaited = false }
    }
}

/// The urgency of a replica's outstanding scans. `Input.continueIntegrityCheck` runs one of them.
public enum IntegrityWork: Sendable {
    case none
    case background
    /// Requests or a partition move are waiting for the scans.
    case urgent
}

extension WalkPage {
    /// The key's version in this page, or `nil` if the key is not listed. O(log entries).
    fileprivate func version(of key: Key) -> Version? {
        var (low, high) = (0, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].key < key { low = middle + 1 } else { high = middle }
        }
        return low < entries.count && entries[low].key == key ? entries[low].version : nil
    }
}
