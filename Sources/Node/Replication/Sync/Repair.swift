import KVProtocols

/// The repair of one member, in the digest buckets in which the member may lack records. The recent
/// changes are compared first. Buckets that also differ in other keys are then walked: the leader and the member
/// compare them key by key, one page at a time.
struct Repair: Sendable {
    /// The action that repairs one key, which the leader decides.
    enum Action {
        /// The member lacks this record.
        case copy(Record)
        /// The member's record was never chosen and is not on the leader. The leader has proposed a value of this many
        /// bytes to overwrite it.
        case proposed(bytes: Int)
        /// The key must be examined later, because a slow read has to finish first, or because this turn of the event
        /// loop has no time left.
        case postponed
        case noAction
    }

    /// Decides the action for a key, given the member's version of it.
    typealias Rule<Store: ReplicaStore> = (RecentVersions.Entry, inout ReplicaState, inout Turn<Store>) -> Action

    let member: Int
    let buckets: UInt64
    /// The keys in the first request to the member; `nil` once the member has responded.
    private var requestedKeys: [Key]?
    /// The member's versions of the differing keys that have not been repaired yet, in descending key order.
    private var differingKeys: [RecentVersions.Entry] = []
    /// A bit mask of the buckets in which the member differs in keys other than the recently changed ones.
    private var bucketsToWalk: UInt64 = 0
    /// The ID of the current request to the member, which the response repeats. Not a count of passes over the keys.
    private var round: UInt64
    /// The last `round` in which a page of the walk was requested from the member.
    private var lastWalkRequestRound: UInt64 = 0
    private var walkPosition: Key?
    /// Whether the member has no records beyond `walkPosition`, except those that this leader has sent since. The
    /// member's pages then no longer need to be requested.
    private var memberHasNoMoreKeys = false
    private var isWalkFinished = false
    /// The pages of copies (records that the leader has sent to the member) that the member has not acknowledged, in
    /// the order in which they were first sent.
    private var unacknowledgedPages: [Page] = []
    private var sentAt: UInt64
    /// When the repair began, or the member last responded.
    private(set) var lastProgressAt: UInt64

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

    var walk: WalkPosition { WalkPosition(buckets: bucketsToWalk, after: walkPosition, isFinished: isWalkFinished) }

    // MARK: - Requests

    /// Sends the next request to the member, or repeats the current one.
    mutating func sendRequest(of replica: borrowing ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        let request: Message
        if let requestedKeys {
            request = .recentVersions(round: round, buckets: buckets, asOfPromise: false, keys: requestedKeys)
        } else {
            request = .walk(round: round, buckets: bucketsToWalk, after: walkPosition)
            lastWalkRequestRound = round
        }
        replica.send(request, to: replica.electorate.nodes[member], in: &turn)
    }

    mutating func resendSoon() { sentAt = 0 }

    mutating func resendIfOverdue(
        peers: inout [PeerProgress], of replica: borrowing ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard turn.now >= sentAt + replica.settings.resendTimeout(bytes: unacknowledgedBytes) else { return }
        sentAt = turn.now
        if requestedKeys != nil || lastWalkRequestRound == round { sendRequest(of: replica, in: &turn) }
        if !unacknowledgedPages.isEmpty { resendPages(peers: &peers, of: replica, in: &turn) }
    }

    /// Resends the copies that the member has not acknowledged. A key that has been written since its copy was sent is
    /// removed from its page and examined again. The resent page is thus a subset of the original one, so a late
    /// acknowledgement of the original is valid for it too.
    private mutating func resendPages(
        peers: inout [PeerProgress], of replica: borrowing ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        let memberBit = Electorate.bit(at: member)
        var resendRound = ResendRound(peers, among: memberBit, now: turn.now)
        for page in unacknowledgedPages {
            guard resendRound.membersWithBudget != 0 else { break }
            var records: [KeyRecord] = []
            for entry in page.entries {
                if case .found(let record) = turn.store.record(of: entry.key), record.version == entry.version {
                    records.append(KeyRecord(key: entry.key, record: record))
                } else {
                    differingKeys.append(RecentVersions.Entry(key: entry.key, version: nil))
                }
            }
            replacePage(page.round, with: records)
            guard !records.isEmpty else { continue }
            replica.send(.copyAll(round: page.round, records), to: replica.electorate.nodes[member], in: &turn)
            resendRound.spend(page.bytes, on: memberBit)
        }
        resendRound.end(&peers, now: turn.now, minimumInterval: replica.settings.retransmitTimeout)
    }

    // MARK: - The member's responses

    /// Handles the member's digest and its versions of the keys that either node changed recently. Returns whether the
    /// response was awaited.
    ///
    /// The comparison uses this node's versions as of the request. If a later write of this node has reached the
    /// member, its key is among those that the member reports.
    mutating func handleVersions(
        _ round: UInt64, _ theirs: RecentVersions?, by index: Int, ballot: Ballot, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) -> Bool {
        guard round == self.round, index == member, let requested = requestedKeys.take() else { return false }
        lastProgressAt = turn.now
        bucketsToWalk = buckets
        if let theirs, case let keys = theirs.entries.map(\.key), Set(keys).isSuperset(of: requested),
            let ours = replica.recentVersions(buckets: 0, keys: keys, asOf: ballot, store: turn.store)
        {
            compare(ours, theirs, store: turn.store)
        }
        return true
    }

    /// Handles the member's page of the walk. Returns whether the response was awaited.
    mutating func handlePage(
        _ round: UInt64, _ theirs: WalkPage, by index: Int, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) -> Bool {
        guard round == self.round, index == member, !isWalkFinished, requestedKeys == nil, differingKeys.isEmpty else {
            return false
        }
        sentAt = turn.now
        lastProgressAt = turn.now
        compareNextPage(with: theirs, of: &replica, store: turn.store)
        return true
    }

    /// Handles the acknowledgement of a page of copies. Returns the page's entries if it was still outstanding.
    mutating func acknowledgeCopies(_ round: UInt64, by index: Int, now: UInt64) -> [WalkPage.Entry]? {
        guard index == member, let position = unacknowledgedPages.firstIndex(where: { $0.round == round }) else {
            return nil
        }
        // The member is making progress, so its unacknowledged copies are in flight and need not be resent yet.
        sentAt = now
        lastProgressAt = now
        return unacknowledgedPages.remove(at: position).entries
    }

    // MARK: - Copying

    /// Repairs as many keys as the window allows, and continues the walk. Returns whether the repair is complete.
    mutating func advance<Store>(of replica: inout ReplicaState, in turn: inout Turn<Store>, rule: Rule<Store>) -> Bool
    {
        let window = Window(replica.settings, hasNoClientLoad: replica.hasNoClientLoad)
        guard hasHalfOfWindowFree(window) else { return false }
        repairDifferingKeys(window, of: &replica, in: &turn, rule: rule)
        guard requestedKeys == nil, differingKeys.isEmpty else { return false }
        guard !isWalkFinished, bucketsToWalk != 0 else { return unacknowledgedPages.isEmpty }
        if memberHasNoMoreKeys, !unacknowledgedPages.isEmpty {
            compareNextPage(with: WalkPage(entries: [], next: nil), of: &replica, store: turn.store)
            repairDifferingKeys(window, of: &replica, in: &turn, rule: rule)
        } else if lastWalkRequestRound != round {
            // The next page is requested even if nothing differs. Comparing one page per response leaves time for other
            // work.
            sendRequest(of: replica, in: &turn)
        }
        return false
    }

    /// Repairs the keys that are known to differ, until the window of unacknowledged copies is more than half full.
    private mutating func repairDifferingKeys<Store>(
        _ window: Window, of replica: inout ReplicaState, in turn: inout Turn<Store>, rule: Rule<Store>
    ) {
        var proposedBytes = 0
        var isPostponed = false
        while !isPostponed, hasHalfOfWindowFree(window), !differingKeys.isEmpty, proposedBytes <= window.maximumBytes {
            var page = Page(round: replica.newSyncRound())
            var records: [KeyRecord] = []
            while !isPostponed, !page.isFull(window), proposedBytes <= window.maximumBytes,
                let entry = differingKeys.popLast()
            {
                switch rule(entry, &replica, &turn) {
                case .copy(let record):
                    page.append(entry.key, record)
                    records.append(KeyRecord(key: entry.key, record: record))
                case .proposed(let bytes): proposedBytes += bytes
                case .noAction: break
                case .postponed:
                    isPostponed = true
                    for next in differingKeys.suffix(31).reversed() { _ = turn.store.prefetch(next.key, value: true) }
                    differingKeys.append(entry)
                }
            }
            guard !records.isEmpty else { continue }
            unacknowledgedPages.append(page)
            replica.send(.copyAll(round: page.round, records), to: replica.electorate.nodes[member], in: &turn)
        }
    }

    // MARK: - Comparing

    /// Records the keys in which this node's next page differs from the member's. They are repaired as fast as `Window`
    /// allows. Records written during the repair reach the member as ordinary proposals.
    private mutating func compareNextPage(
        with theirs: WalkPage, of replica: inout ReplicaState, store: some ReplicaStore
    ) {
        guard case .intact(let ours) = replica.integrity.walk(buckets: bucketsToWalk, after: walkPosition, store: store)
        else { return }
        compare(ours, theirs, round: replica.newSyncRound())
    }

    /// The total size of the values in copies that the member has not acknowledged.
    private var unacknowledgedBytes: Int { unacknowledgedPages.reduce(0) { $0 + $1.bytes } }

    /// Compares both nodes' versions of the same keys. Keys that differ are repaired, and buckets that differ in other
    /// keys are walked.
    private mutating func compare(_ ours: RecentVersions, _ theirs: RecentVersions, store: some ReplicaStore) {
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
    private mutating func compare(_ ours: WalkPage, _ theirs: WalkPage, round next: UInt64) {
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
    private mutating func replacePage(_ round: UInt64, with records: [KeyRecord]) {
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
    private func hasHalfOfWindowFree(_ window: Window) -> Bool {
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
