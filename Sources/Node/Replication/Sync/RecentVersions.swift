public import KVProtocols

/// One member's versions of some keys, and its digest at the same moment.
///
/// A digest divides the partition's keys into buckets, and has a sum over the records of each bucket. Subtracting the
/// listed keys leaves the sum over all other keys. If two members have the same remaining sum for a bucket, they have
/// the same records in that bucket, except for the listed keys (with an error probability of about 2^-64).
public struct RecentVersions: Hashable, Sendable {
    public struct Entry: Hashable, Sendable {
        public var key: Key
        /// The version held: `nil` for absent, `.zero` for unreadable.
        public var version: Version?

        public init(key: Key, version: Version?) {
            self.key = key
            self.version = version
        }

        /// The approximate size of the entry in a message, in bytes.
        var wireBytes: Int { key.bytes.count + 23 }
    }

    /// The size limit of a list in a message, in bytes. A single key may exceed it.
    static let maximumBytes = 128 << 10
    /// The maximum number of keys in one request. It is enough for the recent changes of two members, even if both have
    /// the largest `RecentChanges.capacity`.
    static let maximumKeys = 4_096

    public var digest: PartitionDigest
    public var entries: [Entry]

    public init(digest: PartitionDigest, entries: [Entry]) {
        self.digest = digest
        self.entries = entries
    }
}

extension ReplicaState {
    /// This node's versions of `keys` and of the most recently changed keys in `buckets`, a bit mask of digest buckets.
    /// They are the current versions if `ballot` is `nil`, and otherwise the versions at the point in time that was
    /// marked for that ballot (`RecentChanges.Mark`). Returns `nil` if those versions are no longer known. Cost:
    /// O(recent changes), plus a lookup for each key that is not among the recent changes.
    func recentVersions(
        buckets: UInt64, keys: [Key], asOf ballot: Ballot?, store: some ReplicaStore
    ) -> RecentVersions? {
        guard keys.count <= RecentVersions.maximumKeys else { return nil }
        var digest = store.digest
        var changed: [Key: Version?] = [:]
        if let ballot {
            guard let mark = recentChanges.mark, mark.ballot == ballot else { return nil }
            digest = mark.digest
            if !keys.isEmpty { changed = recentChanges.versionsAtMark() }
        }
        var entries = recentChanges.list(buckets: buckets, atMark: ballot != nil)
        var listed = Set(entries.map(\.key))
        for key in keys where listed.insert(key).inserted {
            let version = changed[key] ?? store.version(of: key).reportedVersion
            entries.append(RecentVersions.Entry(key: key, version: version))
        }
        return RecentVersions(digest: digest, entries: entries)
    }
}

extension LookupResult<Version> {
    /// The version in the form in which members report it to each other: `nil` if the record is absent, `.zero` if it
    /// is corrupt or unreadable.
    var reportedVersion: Version? {
        switch self {
        case .absent: nil
        case .found(let version): version
        case .corrupt, .unreadable: .zero
        }
    }
}
