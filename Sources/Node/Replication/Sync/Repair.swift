import KVProtocols

/// The progress of the repair of one member, in the digest buckets in which the member may lack records. The recent
/// changes are compared first. Buckets that also differ in other keys are then walked: the leader and the member
/// compare them key by key, one page at a time.
struct Repair: Sendable {
    let member: Int
    let buckets: UInt64
    /// The keys in the first request to the member; `nil` once the member has responded.
    var requestedKeys: [Key]?
    /// The member's versions of the differing keys that have not been repaired yet, in descending key order.
    var differingKeys: [RecentVersions.Entry] = []
    /// A bit mask of the buckets in which the member differs in keys other than the recently changed ones.
    var bucketsToWalk: UInt64 = 0
    /// The ID of the current request to the member, which the response repeats. Not a count of passes over the keys.
    var round: UInt64
    /// The last `round` in which a page of the walk was requested from the member.
    var lastWalkRequestRound: UInt64 = 0
    var walkPosition: Key?
    /// Whether the member has no records beyond `walkPosition`, except those that this leader has sent since. The
    /// member's pages then no longer need to be requested.
    var memberHasNoMoreKeys = false
    var isWalkFinished = false
    /// The pages of copies (records that the leader has sent to the member) that the member has not acknowledged, in
    /// the order in which they were first sent.
    var unacknowledgedPages: [Page] = []
    var sentAt: UInt64
    /// When the repair began, or the member last responded.
    var lastProgressAt: UInt64

    init(member: Int, buckets: UInt64, requestedKeys: [Key], round: UInt64, sentAt: UInt64) {
        self.member = member
        self.buckets = buckets
        self.requestedKeys = requestedKeys
        self.round = round
        self.sentAt = sentAt
        lastProgressAt = sentAt
    }

    /// A repair of a member that had no records in these buckets.
    init(member: Int, emptyIn buckets: UInt64, round: UInt64, sentAt: UInt64) {
        self.init(member: member, buckets: buckets, requestedKeys: [], round: round, sentAt: sentAt)
        requestedKeys = nil
        bucketsToWalk = buckets
        memberHasNoMoreKeys = true
    }

    /// The limits for the copies that a member has not acknowledged.
    struct Window {
        let maximumCopies: Int
        /// The limit for the total size of the copied values; a single larger value is still sent. The limit is small
        /// because clients' writes wait behind the copies in flight, and up to eight partitions may be sending copies
        /// concurrently.
        let maximumBytes: Int

        init(_ settings: MachineSettings, hasNoClientLoad: Bool) {
            let factor = hasNoClientLoad ? max(1, settings.idleRepairFactor) : 1
            maximumCopies = settings.repairWindow * factor
            maximumBytes = factor * 64 << 10
        }
    }

    /// Copies that are sent, and acknowledged, as one message.
    struct Page: Sendable {
        let round: UInt64
        private(set) var entries: [WalkPage.Entry] = []
        /// The bytes of the copied values.
        private(set) var bytes = 0

        init(round: UInt64) { self.round = round }

        mutating func append(_ key: Key, _ record: Record) {
            entries.append(WalkPage.Entry(key: key, version: record.version))
            bytes += record.value?.count ?? 0
        }

        /// Whether the page is ready to send. A page is full once it reaches half of the window, so that the member
        /// stores one page while the next is in flight. It also has fixed limits, so that other partitions on the same
        /// node do not wait too long.
        func isFull(_ window: Window) -> Bool {
            entries.count >= max(1, min(Page.maximumEntries, window.maximumCopies / 2))
                || bytes >= min(Page.maximumBytes, window.maximumBytes / 2)
        }

        private static let maximumEntries = 128
        private static let maximumBytes = 128 << 10
    }

    /// The total size of the values in copies that the member has not acknowledged.
    var unacknowledgedBytes: Int { unacknowledgedPages.reduce(0) { $0 + $1.bytes } }

    /// Compares both nodes' versions of the same keys. Keys that differ are repaired, and buckets that differ in other
    /// keys are walked.
    mutating func compare(_ ours: RecentVersions, _ theirs: RecentVersions, store: some ReplicaStore) {
        let keys = theirs.entries.map(\.key)
        let remainder = RecentComparison.ReportedVersions(ours).remainder(without: keys, seed: store.digestSeed)
        let theirRemainder = RecentComparison.ReportedVersions(theirs).remainder(without: keys, seed: store.digestSeed)
        bucketsToWalk = buckets & remainder.differing(from: theirRemainder)
        var differing = theirs.entries.filter { store.version(of: $0.key).reportedVersion != $0.version }
        if theirRemainder == PartitionDigest(), theirRemainder != remainder {
            // The member is new and has no other records. The walk then needs only this node's keys, and also covers
            // the keys in the request.
            memberHasNoMoreKeys = true
            bucketsToWalk = buckets
            differing.removeAll { $0.version == nil }
        }
        differingKeys = differing.sorted { $1.key < $0.key }
    }

    /// Compares both nodes' versions from `walkPosition` to the end of the range that both pages cover. Keys that
    /// differ are repaired.
    mutating func compare(_ ours: WalkPage, _ theirs: WalkPage, round next: UInt64) {
        let comparedUpTo = [ours.next, theirs.next].compactMap { $0 }.min()
        let areTheirEntriesCompared =
            theirs.entries.last.map { last in comparedUpTo.map { last.key <= $0 } ?? true } ?? true
        if theirs.next == nil, areTheirEntriesCompared { memberHasNoMoreKeys = true }
        differingKeys = ours.differing(from: theirs, upTo: comparedUpTo).reversed()
        walkPosition = comparedUpTo
        isWalkFinished = comparedUpTo == nil
        round = next
    }

    /// Replaces the content of the unacknowledged page that has this `round` with `records`, the copies that are to be
    /// resent. Removes the page if there are none.
    mutating func replacePage(_ round: UInt64, with records: [KeyRecord]) {
        guard let position = unacknowledgedPages.firstIndex(where: { $0.round == round }) else { return }
        guard !records.isEmpty else {
            unacknowledgedPages.remove(at: position)
            return
        }
        unacknowledgedPages[position] = Page(round: round)
        for entry in records { unacknowledgedPages[position].append(entry.key, entry.record) }
    }

    /// Whether at least half of the window is free. The leader then prepares more copies, so that the member never
    /// waits for them.
    func hasHalfOfWindowFree(_ window: Window) -> Bool {
        unacknowledgedPages.reduce(0) { $0 + $1.entries.count } <= window.maximumCopies / 2
            && unacknowledgedBytes <= window.maximumBytes / 2
    }
}

extension WalkPage {
    /// The versions in `theirs` of all keys in which the pages differ, in ascending order, up to `rangeEnd`.
    fileprivate func differing(from theirs: WalkPage, upTo rangeEnd: Key?) -> [RecentVersions.Entry] {
        let (ours, theirs) = (entries, theirs.entries)
        var result: [RecentVersions.Entry] = []
        var (left, right) = (0, 0)
        while left < ours.count || right < theirs.count {
            let key: Key
            var (our, their): (Version?, Version?)
            if left < ours.count, right == theirs.count || ours[left].key <= theirs[right].key {
                key = ours[left].key
            } else {
                key = theirs[right].key
            }
            if let rangeEnd, rangeEnd < key { break }
            if left < ours.count, ours[left].key == key {
                our = ours[left].version
                left += 1
            }
            if right < theirs.count, theirs[right].key == key {
                their = theirs[right].version
                right += 1
            }
            if our != their { result.append(RecentVersions.Entry(key: key, version: their)) }
        }
        return result
    }
}
