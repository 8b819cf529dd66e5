import KVProtocols

/// The progress of a sync, in which a new leader learns the chosen record of every key (rule 7 of
/// docs/maintainers/protocol.md). It is needed if the digests in the members' promises differ. The recently changed
/// keys are compared first. Digest buckets that also differ in other keys are then walked: compared key by key, one
/// page at a time.
struct Sync: Sendable {
    /// The members that take part, this node included, as bits.
    let participants: Electorate.Set
    /// A bit mask of the digest buckets in which the participants differ.
    let buckets: UInt64
    /// The comparison of recent changes, which comes first.
    var comparison: RecentComparison?
    /// The recently changed keys that still have to be resolved, with the participants' versions of them, in descending
    /// key order. They are taken from here while `unresolvedKeys` is below the sync window, and move there unless they
    /// can be resolved immediately.
    var keysToResolve: [KeyVersions] = []
    /// Whether the loop that resolves the recently changed keys is running, so that it is not reentered.
    var isResolvingKeys = false
    /// A bit mask of the buckets in which the participants differ in keys other than the recently changed ones.
    var bucketsToWalk: UInt64
    var isWalking = false
    /// The number of the current request, which identifies responses to earlier requests as stale.
    var round: UInt64
    /// The key after which the walk's next pages start.
    var walkPosition: Key?
    /// The pages that have arrived in the current round, by member index.
    var pages: [Int: WalkPage] = [:]
    /// The participants whose records are corrupt on the current page.
    var abstaining: Electorate.Set = 0
    /// The last round for which this node has sent its own page to itself. That message waits for the disk but cannot
    /// be lost, so it is sent only once.
    var localPageRound: UInt64 = 0
    var sentAt: UInt64
    var isWalkFinished = false
    /// The keys whose chosen record is still being determined. The walk waits when there are too many.
    var unresolvedKeys: Set<Key> = []

    init(_ participants: Electorate.Set, buckets: UInt64, round: UInt64, now: UInt64) {
        self.participants = participants
        self.buckets = buckets
        bucketsToWalk = buckets
        self.round = round
        sentAt = now
    }

    /// A key and the participants' versions of it, as (member index, version). A participant that has no record of the
    /// key, or that abstained from the page, is omitted.
    struct KeyVersions: Sendable {
        let key: Key
        let versions: [(Int, Version)]
    }

    /// Drops the comparison of recent changes, and starts comparing every key in these buckets.
    mutating func beginWalk(_ buckets: UInt64, round: UInt64, now: UInt64) {
        comparison = nil
        bucketsToWalk = buckets
        isWalking = true
        isWalkFinished = buckets == 0
        self.round = round
        sentAt = now
    }

    /// Removes the pages and merges them.
    /// - Returns: in `listed`, each key in the range that all pages cover, with each participant's version. In
    ///   `rangeEnd`, the inclusive end of that range, or `nil` if no pages follow. The whole result is `nil` until
    ///   every participant has sent a page or abstained, and enough have sent a page to guarantee that the pages
    ///   contain every chosen record.
    mutating func takePages(_ electorate: Electorate, leader: Electorate.Set, peers: [PeerProgress]) -> (
        listed: [KeyVersions], rangeEnd: Key?
    )? {
        let responded = pages.keys.reduce(0) { $0 | Electorate.bit(at: $1) }
        guard responded | abstaining == participants, responded & leader != 0 else { return nil }
        for bucket in 0..<UInt64(PartitionDigest.bucketCount) where abstaining != 0 && bucketsToWalk & 1 << bucket != 0
        {
            // The leader's page also counts for the members whose digests matched the leader's in this bucket.
            let matchingMembers = peers.indices.filter { peers[$0].differingBuckets & 1 << bucket == 0 }
            let covered = matchingMembers.reduce(responded) { $0 | Electorate.bit(at: $1) }
            guard electorate.intersectsEveryWriteQuorum(covered) else { return nil }
        }
        abstaining = 0
        let rangeEnd = pages.values.compactMap(\.next).min()
        var all: [(key: Key, index: Int, version: Version)] = []
        for index in pages.keys.sorted() {
            for entry in pages[index]?.entries ?? [] {
                if let rangeEnd, rangeEnd < entry.key { break }
                all.append((entry.key, index, entry.version))
            }
        }
        pages = [:]
        all.sort { $0.key != $1.key ? $0.key < $1.key : $0.index < $1.index }
        var keysToResolve: [KeyVersions] = []
        var start = 0
        while start < all.count {
            let end = all[start...].firstIndex { $0.key != all[start].key } ?? all.count
            keysToResolve.append(
                KeyVersions(key: all[start].key, versions: all[start..<end].map { ($0.index, $0.version) }))
            start = end
        }
        return (keysToResolve, rangeEnd)
    }
}
