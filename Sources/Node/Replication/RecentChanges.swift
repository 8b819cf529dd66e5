import KVProtocols

/// The last changes to one partition's records on this node: a bounded list in memory, in order of time.
///
/// After the loss of a leader members differ by what it had in flight, so nearly every key in which they differ is
/// among the last that one of them changed. A mark preserves a moment: what was held then can still be told after later
/// changes, until there are too many of them.
struct RecentChanges: Sendable {
    struct Mark: Hashable, Sendable {
        let ballot: Ballot
        /// The digest of everything held at that moment.
        let digest: PartitionDigest
    }

    struct Change: Sendable {
        let key: Key
        /// The version before the change: `nil` for absent, `.zero` for unreadable.
        let before: Version?
        let after: Version?
    }

    /// The average key length that there is room for; with longer keys the list holds fewer changes.
    private static let keyBytes = 64

    /// For at least this many of the last changes, the newest version of a key is known whatever the capacity: a late
    /// message must not replace a newer record that is damaged.
    static let lastCount = 64

    let capacity: Int
    /// The changes up to the mark, if there is one; at most `capacity`.
    private(set) var older: [Change] = []
    /// The changes since the mark, or since the last loss; at most twice `capacity`.
    private(set) var newer: [Change] = []
    private var newerKeyBytes = 0
    /// The last `lastCount` changes that were dropped from the list.
    private var dropped: [RecentVersions.Entry]
    /// The marked moment; `nil` when none was marked, or more changes followed it than there is room for.
    private(set) var mark: Mark?
    /// The list contains every record with a higher version than this that this node stored or forgot. `nil` when that
    /// holds for no version.
    var completeAfter: Version?
    private(set) var records: RecentRecords
    var unseen = UnseenChanges()
    /// The version that this leader is about to restamp.
    var settling: (key: Key, version: Version)?

    /// The average bytes per record: there is room for as many short values as changes.
    private static let recordBytes = 128

    /// - Parameters:
    ///   - last: the changes known from before a restart, the latest last.
    ///   - newest: no higher version was stored before this moment. `nil` when that is unknown.
    init(capacity: Int, last: [RecentVersions.Entry] = [], newest: Version? = nil) {
        completeAfter = newest
        self.capacity = max(0, capacity)
        records = RecentRecords(maximumBytes: self.capacity * Self.recordBytes)
        older = last.suffix(self.capacity).map { Change(key: $0.key, before: nil, after: $0.version) }
        dropped = last.dropLast(self.capacity).suffix(Self.lastCount)
    }

    /// Adds one change. O(1) amortised.
    mutating func record(_ key: Key, from before: Version?, to after: Version?) {
        // Without this the array would grow to twice the capacity that it ever needs, in every partition.
        if newer.count == capacity { newer.reserveCapacity(2 * capacity + 1) }
        newer.append(Change(key: key, before: before, after: after))
        newerKeyBytes += key.bytes.count
        guard newer.count > 2 * capacity || newerKeyBytes > 2 * capacity * Self.keyBytes else { return }
        mark = nil
        forget(older[...])
        older = []
        let kept = min(capacity, newer.count / 2)
        forget(newer.dropLast(kept))
        newerKeyBytes -= newer.dropLast(kept).reduce(0) { $0 + $1.key.bytes.count }
        newer.removeFirst(newer.count - kept)
    }

    /// Keeps a record that is stored, before or after `record`.
    mutating func keep(_ key: Key, _ record: Record, _ origin: RecentRecords.Origin) {
        records.append(key, record, origin)
    }

    /// Accounts for changes that are dropped from the list.
    private mutating func forget(_ changes: ArraySlice<Change>) {
        for change in changes.suffix(Self.lastCount) {
            dropped.append(RecentVersions.Entry(key: change.key, version: change.after))
        }
        dropped.removeFirst(max(0, dropped.count - Self.lastCount))
        guard var highest = completeAfter else { return }
        for change in changes { highest = max(highest, change.before ?? .zero, change.after ?? .zero) }
        completeAfter = highest
    }

    /// Marks this moment, in place of any earlier one. O(capacity).
    mutating func makeMark(_ ballot: Ballot, digest: PartitionDigest) {
        var kept: [Change] = []
        kept.reserveCapacity(min(capacity, older.count + newer.count))
        kept += older.suffix(max(0, capacity - newer.count))
        kept += newer.suffix(capacity)
        forget(older.dropLast(max(0, capacity - newer.count)))
        forget(newer.dropLast(capacity))
        older = kept
        newer = []
        newerKeyBytes = 0
        mark = Mark(ballot: ballot, digest: digest)
    }

    /// The newest remembered version of the key; `nil` when there is none. O(capacity).
    func newest(of key: Key) -> Version? {
        let remembered = (older + newer).lazy.filter { $0.key == key }.compactMap(\.after).max()
        let amongDropped = dropped.lazy.filter { $0.key == key }.compactMap(\.version).max()
        return [remembered, amongDropped].compactMap { $0 }.max()
    }

    /// The keys in these buckets that changed last, each once, with the version that is held now, or was at the mark;
    /// the latest first. O(capacity).
    func list(buckets: UInt64, atMark: Bool) -> [RecentVersions.Entry] {
        var entries: [RecentVersions.Entry] = []
        var seen: Set<Key> = []
        var room = RecentVersions.maximumBytes
        for part in atMark ? [older] : [newer, older] {
            for change in part.reversed()
            where buckets & PartitionDigest.bit(of: change.key) != 0 && seen.insert(change.key).inserted {
                let entry = RecentVersions.Entry(key: change.key, version: change.after)
                room -= entry.cost
                guard room >= 0, entries.count < capacity else { return entries }
                entries.append(entry)
            }
        }
        return entries
    }

    /// The versions held at the mark, for the keys that changed since. O(capacity).
    func heldAtMark() -> [Key: Version?] {
        var held: [Key: Version?] = [:]
        for change in newer where !held.keys.contains(change.key) {
            held.updateValue(change.before, forKey: change.key)
        }
        return held
    }
}

extension PartitionDigest {
    /// The key's bucket as a bit of one word.
    static func bit(of key: Key) -> UInt64 { 1 << UInt64(bucket(of: key)) }
}
