import KVProtocols

/// The most recent records that this node stored in one partition, including records that have since been overwritten.
/// The store has only the newest record of a key, so a new leader needs this list to report earlier records to
/// watchers. The list is in memory, and has a size limit in bytes.
struct RecentRecords: Sendable {
    struct Entry: Sendable {
        let record: Record
        let origin: Origin
    }

    enum Origin: Sendable {
        /// A client's write, or a record that a leader sent.
        case written
        /// This node, as the leader, wrote the record to restamp an earlier record that it did not know to be chosen.
        /// The associated value is the earlier record's version, or `.zero` if there was no record.
        case restamped(Version)
        case unknown
    }

    private struct SizedEntry: Sendable {
        let entry: Entry
        let cost: Int
    }

    /// The approximate memory of an entry in bytes, apart from its key and value.
    private static let entryOverheadBytes = 96

    private let maximumBytes: Int
    private var entries: [SizedEntry] = []
    private var bytes = 0

    init(maximumBytes: Int) { self.maximumBytes = maximumBytes }

    /// Adds a record. O(1) amortised, because a quarter of the entries is dropped at a time. A record that would
    /// displace most other records is not kept.
    mutating func append(_ key: Key, _ record: Record, _ origin: Origin) {
        let cost = Self.cost(key, record)
        guard cost <= maximumBytes / 2 else { return }
        entries.append(SizedEntry(entry: Entry(record: record, origin: origin), cost: cost))
        bytes += cost
        guard bytes > maximumBytes else { return }
        var dropped = 0
        while bytes > maximumBytes / 4 * 3 {
            bytes -= entries[dropped].cost
            dropped += 1
        }
        entries.removeFirst(dropped)
    }

    /// The records that are newer than `version`. O(entries).
    func entriesByVersion(after version: Version) -> [Version: Entry] {
        var kept: [Version: Entry] = [:]
        for entry in entries.lazy.map(\.entry) where entry.record.version > version {
            kept[entry.record.version] = entry
        }
        return kept
    }

    private static func cost(_ key: Key, _ record: Record) -> Int {
        key.bytes.count + (record.value?.count ?? 0) + entryOverheadBytes
    }
}

/// Tracks changes that a node did not store. If the node may have missed changes, it must not report to a watcher that
/// nothing has changed.
struct UnseenChanges: Sendable {
    static let maximumVersions = 1_024
    static let maximumKeys = 1_024

    /// Versions that other members had when this node was elected, and that were higher than this node's version of the
    /// same key.
    private(set) var versions: [Version] = []
    /// The keys that this leader wrote before it knew the other members' versions of them, each with the version that
    /// the leader had before the write.
    private(set) var keysWrittenBeforeSync: [Key: Version] = [:]
    /// The ballot under which this leader wrote the keys in `keysWrittenBeforeSync`.
    private var ballot = Ballot.zero

    /// Adds a version to `versions`. Returns `false` if there are too many to remember.
    /// - Parameter completeAfter: the version after which the node's list of recent changes is complete. Versions up to
    ///   it are dropped when `versions` is full.
    mutating func addVersion(_ version: Version, completeAfter: Version) -> Bool {
        if versions.count >= Self.maximumVersions { versions.removeAll { $0 <= completeAfter } }
        guard versions.count < Self.maximumVersions else {
            versions = []
            return false
        }
        if versions.last != version { versions.append(version) }
        return true
    }

    /// Adds a key to `keysWrittenBeforeSync`. Returns `false` if there are too many to remember.
    mutating func addWriteBeforeSync(_ key: Key, over previous: Version, under ballot: Ballot) -> Bool {
        self.ballot = ballot
        guard keysWrittenBeforeSync.count < Self.maximumKeys || keysWrittenBeforeSync[key] != nil else { return false }
        if keysWrittenBeforeSync[key] == nil { keysWrittenBeforeSync[key] = previous }
        return true
    }

    /// Clears `keysWrittenBeforeSync` when the sync or the leadership ends. A leader that has completed its sync has
    /// compared those keys with the other members' versions.
    /// - Parameter isComplete: whether the leader has completed its sync.
    /// - Returns: the ballot under which the keys were written, if there were any and the sync was not completed.
    mutating func clearWritesBeforeSync(isComplete: Bool) -> Ballot? {
        guard !keysWrittenBeforeSync.isEmpty else { return nil }
        keysWrittenBeforeSync = [:]
        return isComplete ? nil : ballot
    }
}
