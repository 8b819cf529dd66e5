import KVProtocols

/// The most recent changes to one partition's records on this node: a bounded, chronological list in memory.
///
/// After a leader fails, the members differ by the writes that it had in flight. Nearly every key in which they differ
/// is therefore among some member's recent changes. A `Mark` preserves a point in time: the versions at the mark can
/// still be reported after later changes, until too many changes have followed the mark.
struct RecentChanges: Sendable {
    struct Mark: Hashable, Sendable {
        let ballot: Ballot
        /// The digest of all records at that moment.
        let digest: PartitionDigest
    }

    struct Change: Sendable {
        let key: Key
        /// The version before the change: `nil` for absent, `.zero` for unreadable.
        let before: Version?
        let after: Version?
    }

    /// The average key length that the list is sized for. With longer keys, it holds fewer changes.
    private static let averageKeyBytes = 64

    /// For at least this many of the latest changes, the key and its new version are remembered, regardless of the
    /// capacity. With these versions, a member can keep a delayed message from replacing a newer record even if that
    /// record is corrupt.
    static let minimumRememberedCount = 64

    let capacity: Int
    /// The changes up to the mark, if a mark is set; at most `capacity`.
    private(set) var changesBeforeMark: [Change] = []
    /// The changes since the mark, or since the list last overflowed; at most twice `capacity`.
    private(set) var changesSinceMark: [Change] = []
    private var keyBytesSinceMark = 0
    /// The number of changes so far. A wipe counts as one that is not in the list.
    var changeCount: UInt64 = 0
    /// The last `minimumRememberedCount` changes that were dropped from the list.
    private var droppedChanges: [RecentVersions.Entry]
    /// The marked moment; `nil` if there is none, or if more changes have followed it than the list can hold.
    private(set) var mark: Mark?
    /// The version after which the list is complete: it contains every record with a higher version that this node
    /// stored or purged. `nil` if there is no such version.
    var completeAfter: Version?
    /// The most recently stored records, with their values, which a new leader reports to watchers.
    private(set) var records: RecentRecords
    var unseenChanges = UnseenChanges()
    /// The key and version that this leader is about to restamp, which means to rewrite under its own ballot.
    var pendingRestamp: (key: Key, version: Version)?

    /// The average bytes per record, chosen so that `records` holds as many short values as the list holds changes.
    private static let averageRecordBytes = 128

    /// - Parameters:
    ///   - lastChanges: the changes known from before a restart, oldest first.
    ///   - highestVersion: an upper bound for the versions stored so far; `nil` if none is known.
    init(capacity: Int, lastChanges: [RecentVersions.Entry] = [], highestVersion: Version? = nil) {
        completeAfter = highestVersion
        self.capacity = max(0, capacity)
        records = RecentRecords(maximumBytes: self.capacity * Self.averageRecordBytes)
        changesBeforeMark = lastChanges.suffix(self.capacity).map {
            Change(key: $0.key, before: nil, after: $0.version)
        }
        droppedChanges = lastChanges.dropLast(self.capacity).suffix(Self.minimumRememberedCount)
    }

    /// Adds one change. O(1) amortised.
    mutating func addChange(_ key: Key, from before: Version?, to after: Version?) {
        // Without this reservation, the array would grow to twice the size that it ever needs, in every partition.
        if changesSinceMark.count == capacity { changesSinceMark.reserveCapacity(2 * capacity + 1) }
        changesSinceMark.append(Change(key: key, before: before, after: after))
        keyBytesSinceMark += key.bytes.count
        changeCount &+= 1
        guard changesSinceMark.count > 2 * capacity || keyBytesSinceMark > 2 * capacity * Self.averageKeyBytes else {
            return
        }
        mark = nil
        forget(changesBeforeMark[...])
        changesBeforeMark = []
        let kept = min(capacity, changesSinceMark.count / 2)
        forget(changesSinceMark.dropLast(kept))
        keyBytesSinceMark -= changesSinceMark.dropLast(kept).reduce(0) { $0 + $1.key.bytes.count }
        changesSinceMark.removeFirst(changesSinceMark.count - kept)
    }

    /// Keeps a stored record in `records`. The change itself is added separately, before or after this call.
    mutating func rememberRecord(_ key: Key, _ record: Record, _ origin: RecentRecords.Origin) {
        records.append(key, record, origin)
    }

    /// Updates `droppedChanges` and `completeAfter` for changes that are removed from the list.
    private mutating func forget(_ changes: ArraySlice<Change>) {
        for change in changes.suffix(Self.minimumRememberedCount) {
            droppedChanges.append(RecentVersions.Entry(key: change.key, version: change.after))
        }
        droppedChanges.removeFirst(max(0, droppedChanges.count - Self.minimumRememberedCount))
        guard var highest = completeAfter else { return }
        for change in changes { highest = max(highest, change.before ?? .zero, change.after ?? .zero) }
        completeAfter = highest
    }

    /// Marks this moment, replacing any earlier mark. O(capacity).
    mutating func setMark(_ ballot: Ballot, digest: PartitionDigest) {
        var kept: [Change] = []
        kept.reserveCapacity(min(capacity, changesBeforeMark.count + changesSinceMark.count))
        kept += changesBeforeMark.suffix(max(0, capacity - changesSinceMark.count))
        kept += changesSinceMark.suffix(capacity)
        forget(changesBeforeMark.dropLast(max(0, capacity - changesSinceMark.count)))
        forget(changesSinceMark.dropLast(capacity))
        changesBeforeMark = kept
        changesSinceMark = []
        keyBytesSinceMark = 0
        mark = Mark(ballot: ballot, digest: digest)
    }

    /// The changes since `changeCount` was `count`, oldest first; `nil` if some are no longer in the list.
    func changes(since count: UInt64) -> [Change]? {
        guard count != changeCount else { return [] }
        guard count < changeCount, changeCount - count <= changesBeforeMark.count + changesSinceMark.count else {
            return nil
        }
        let wanted = Int(changeCount - count)
        return Array(changesBeforeMark.suffix(max(0, wanted - changesSinceMark.count)))
            + changesSinceMark.suffix(wanted)
    }

    /// The newest remembered version of the key; `nil` when there is none. O(capacity).
    func newestVersion(of key: Key) -> Version? {
        let remembered = (changesBeforeMark + changesSinceMark).lazy.filter { $0.key == key }.compactMap(\.after).max()
        let amongDropped = droppedChanges.lazy.filter { $0.key == key }.compactMap(\.version).max()
        return [remembered, amongDropped].compactMap { $0 }.max()
    }

    /// The most recently changed keys in these buckets, newest first and without duplicates. Each has its current
    /// version, or its version at the mark if `atMark` is set. O(capacity).
    func list(buckets: UInt64, atMark: Bool) -> [RecentVersions.Entry] {
        var entries: [RecentVersions.Entry] = []
        var seen: Set<Key> = []
        var remainingBytes = RecentVersions.maximumBytes
        for part in atMark ? [changesBeforeMark] : [changesSinceMark, changesBeforeMark] {
            for change in part.reversed()
            where buckets & PartitionDigest.bit(of: change.key) != 0 && seen.insert(change.key).inserted {
                let entry = RecentVersions.Entry(key: change.key, version: change.after)
                remainingBytes -= entry.wireBytes
                guard remainingBytes >= 0, entries.count < capacity else { return entries }
                entries.append(entry)
            }
        }
        return entries
    }

    /// The versions that this node had at the mark, for the keys that have changed since. O(capacity).
    func versionsAtMark() -> [Key: Version?] {
        var versions: [Key: Version?] = [:]
        for change in changesSinceMark where !versions.keys.contains(change.key) {
            versions.updateValue(change.before, forKey: change.key)
        }
        return versions
    }
}

extension PartitionDigest {
    /// A bit mask in which only the bit of the key's bucket is set.
    static func bit(of key: Key) -> UInt64 { 1 << UInt64(bucket(of: key)) }
}
