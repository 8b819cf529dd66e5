import KVPeers
import KVProtocols
import KVReplication
import KVStorage

/// Compares a `ScanClaim` with the records that a local replica had at one moment.
///
/// A check can take several turns, because it waits for a slow backend or does a limited amount of work at a time. It
/// subtracts the changes since that moment from what it reads, so concurrent writes neither restart nor mislead it.
struct ScanCheck {
    enum Source {
        /// The backend's results as they are. This repeats the scans of another replica, at the same cost.
        case backend
        /// Results that match the replica's own digest (rule 13). This reads every key range that an interval touches.
        case attested
    }

    enum Verdict {
        case matches
        /// The replica's records have this sum instead.
        case differs(versions: UInt64)
        /// The records could not be read in time, or the replica is quarantined.
        case unknown
    }

    /// Consecutive records of the current interval. Some may be outside it.
    private typealias Piece = (entries: [WalkPage.Entry], end: Key?)

    /// The cost of a scan's seek, as a number of records.
    private static let seekCost: Int = 8
    private static let maximumEntriesPerScan: Int = 256

    let replica: LocalReplica
    let claim: ScanClaim
    let prefix: [UInt8]
    /// The replica's `storeChangeCount` at the moment that is checked.
    let changeCount: UInt64
    private let source: Source
    private var intervalIndex: Int = 0
    /// The key up to which the current interval has been read; `nil` at its start.
    private var position: Key?
    private var versions: UInt64 = 0
    /// The number of scans so far.
    private(set) var progress: Int = 0

    init(_ claim: ScanClaim, prefix: [UInt8], on replica: LocalReplica, source: Source, changeCount: UInt64) {
        self.claim = claim
        self.prefix = prefix
        self.replica = replica
        self.source = source
        self.changeCount = changeCount
    }

    /// Continues the check. Returns `nil` if it has used up `quota`, which is a number of records, or if it must wait.
    /// The caller must collect the prefetches that it has started.
    mutating func advance(in storage: NodeStorage, quota: inout Int) -> Verdict? {
        guard let changes = replica.storeChanges(since: changeCount) else { return .unknown }
        while intervalIndex < claim.intervals.count {
            guard !replica.machine.isQuarantined else { return .unknown }
            guard quota > 0 else { return nil }
            let interval: ScanClaim.Interval = claim.intervals[intervalIndex]
            let after: Key? = position ?? interval.after
            let piece: Piece?
            do { piece = try read(storage, after: after, expecting: interval.count) } catch { return .unknown }
            guard let piece else { return replica.machine.isQuarantined ? .unknown : nil }
            (quota, progress) = (quota - Self.seekCost - piece.entries.count, progress + 1)
            let isLast: Bool = piece.end.map { isAtEnd($0, of: interval) } ?? true
            let through: Key? = isLast ? interval.through : piece.end
            guard add(piece.entries, undoing: changes, after: after, through: through, seed: storage.digestSeed)
            else { return .unknown }
            (intervalIndex, position) = isLast ? (intervalIndex + 1, nil) : (intervalIndex, piece.end)
        }
        return versions == claim.versions ? .matches : .differs(versions: versions)
    }

    private func isAtEnd(_ key: Key, of interval: ScanClaim.Interval) -> Bool {
        interval.through.map { key >= $0 } == true || !key.hasPrefix(prefix) && key > Key(unchecked: prefix)
    }

    private func read(_ storage: NodeStorage, after: Key?, expecting count: Int) throws(StorageError) -> Piece? {
        if case .attested = source {
            return replica.attestedPage(after: after, prefix: prefix, keyCount: count).map { ($0.entries, $0.next) }
        }
        let request = ScanRequest(
            partition: claim.partition, after: after, prefix: prefix,
            limit: min(max(count, 1), Self.maximumEntriesPerScan), values: false)
        guard let step = try storage.scanStepIfReady(request, readAhead: min(count, 1_024)) else {
            return nil
        }
        return (step.entries.map { .init(key: $0.key, version: $0.record?.version ?? .zero) }, step.resumeAfter)
    }

    /// Adds the versions that the keys in `after < key <= through` had before `changes`. Returns `false` if one of them
    /// is unknown, because its record failed a checksum. Such a record is repaired on its own.
    private mutating func add(
        _ entries: [WalkPage.Entry], undoing changes: [PartitionMachine.StoreChange], after: Key?, through: Key?,
        seed: UInt64
    ) -> Bool {
        func contains(_ key: Key) -> Bool {
            after.map { key > $0 } != false && through.map { key <= $0 } != false && key.hasPrefix(prefix)
        }
        for entry in entries where contains(entry.key) {
            guard entry.version != .zero else { return false }
            versions &+= PartitionDigest.hash(entry.key, entry.version, seed: seed)
        }
        for change in changes where contains(change.key) {
            guard change.before != .zero else { return false }
            if let old = change.before { versions &+= PartitionDigest.hash(change.key, old, seed: seed) }
            if let new = change.after { versions &-= PartitionDigest.hash(change.key, new, seed: seed) }
        }
        return true
    }
}

extension NodeStorage {
    /// The value of `ScanClaim.digest` for this node's replica.
    func digestTotal(of partition: PartitionID) -> UInt64 { digest(of: partition).buckets.reduce(0, &+) }
}
