import KVProtocols

/// The leader repairs members outside the quorum by copying records to them, one member at a time. `Repair` holds the
/// progress. This is the second half of rule 7 (Sync) in docs/maintainers/protocol.md.
extension Leadership {
    mutating func tickRepair(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard knowsAllKeys, plannedStepDown == nil else { return }
        if repair == nil, replica.mayBeginRepair { startRepair(of: &replica, in: &turn) }
        if let repair, turn.now >= repair.sentAt + replica.settings.resendTimeout(bytes: repair.unacknowledgedBytes) {
            self.repair?.sentAt = turn.now
            if repair.requestedKeys != nil || repair.lastWalkRequestRound == repair.round {
                sendRepairRequest(of: &replica, in: &turn)
            }
            resendPages(repair, of: &replica, in: &turn)
        }
        continueRepair(of: &replica, in: &turn)
        compareDigests(of: &replica, in: &turn)
    }

    /// Resends the copies that the member has not acknowledged. A key that has been written since its copy was sent is
    /// removed from its page and examined again. The resent page is thus a subset of the original one, so a late
    /// acknowledgement of the original is valid for it too.
    private mutating func resendPages(
        _ repair: Repair, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard !repair.unacknowledgedPages.isEmpty else { return }
        let member = Electorate.bit(at: repair.member)
        var resendRound = ResendRound(peers, among: member, now: turn.now)
        for page in repair.unacknowledgedPages {
            guard resendRound.membersWithBudget != 0 else { break }
            var records: [KeyRecord] = []
            for entry in page.entries {
                if case .found(let record) = turn.store.record(of: entry.key), record.version == entry.version {
                    records.append(KeyRecord(key: entry.key, record: record))
                } else {
                    self.repair?.differingKeys.append(RecentVersions.Entry(key: entry.key, version: nil))
                }
            }
            self.repair?.replacePage(page.round, with: records)
            guard !records.isEmpty else { continue }
            replica.send(
                .copyAll(round: page.round, records), to: replica.electorate.nodes[repair.member], in: &turn)
            resendRound.spend(page.bytes, on: member)
        }
        resendRound.end(&peers, now: turn.now, minimumInterval: replica.settings.retransmitTimeout)
    }

    private mutating func startRepair(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        let reachable = replica.reachable & ~ownBit
        let member = peers.indices.first { index in
            peers[index].hasPromised && peers[index].lackingBuckets != 0 && reachable & Electorate.bit(at: index) != 0
                && turn.now >= peers[index].repairAllowedAt
        }
        guard let member else { return }
        let (buckets, startedEmpty) = (peers[member].lackingBuckets, peers[member].startedEmpty)
        peers[member].lackingBuckets = 0
        peers[member].startedEmpty = false
        turn.output.statusChanged = true
        if startedEmpty {
            // Recent changes would not help with an empty member, and are slow to search. Instead, the repair walks
            // through all of this node's keys.
            repair = Repair(member: member, emptyIn: buckets, round: replica.newSyncRound(), sentAt: turn.now)
        } else {
            // Mark this moment in the recent changes, so that this node's versions as of the request remain available
            // even if it writes before the response arrives.
            replica.setRecentChangesMark(store: turn.store)
            let requestedKeys = replica.recentChanges.list(buckets: buckets, atMark: true).map(\.key)
            repair = Repair(
                member: member, buckets: buckets, requestedKeys: requestedKeys, round: replica.newSyncRound(),
                sentAt: turn.now)
        }
        sendRepairRequest(of: &replica, in: &turn)
    }

    /// Sends the next request to the member, or repeats the current one.
    private mutating func sendRepairRequest(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard let repair else { return }
        let outgoingRequest: Message
        if let keys = repair.requestedKeys {
            outgoingRequest = .recentVersions(
                round: repair.round, buckets: repair.buckets, asOfPromise: false, keys: keys)
        } else {
            outgoingRequest = .walk(round: repair.round, buckets: repair.bucketsToWalk, after: repair.walkPosition)
            self.repair?.lastWalkRequestRound = repair.round
        }
        replica.send(outgoingRequest, to: replica.electorate.nodes[repair.member], in: &turn)
    }

    // MARK: - Handling the member's responses

    /// Handles the member's digest and its versions of the keys that either node changed recently.
    ///
    /// The comparison uses this node's versions as of the request. If a later write of this node has reached the
    /// member, its key is among those that the member reports.
    mutating func handleRepairVersions(
        _ round: UInt64, _ theirs: RecentVersions?, by index: Int, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard let repair, repair.round == round, repair.member == index, let requestedKeys = repair.requestedKeys else {
            return
        }
        self.repair?.requestedKeys = nil
        self.repair?.lastProgressAt = turn.now
        self.repair?.bucketsToWalk = repair.buckets
        if let theirs, case let keys = theirs.entries.map(\.key), Set(keys).isSuperset(of: requestedKeys),
            let ours = replica.recentVersions(buckets: 0, keys: keys, asOf: ballot, store: turn.store)
        {
            self.repair?.compare(ours, theirs, store: turn.store)
        }
        continueRepair(of: &replica, in: &turn)
    }

    mutating func handleRepairPage(
        _ round: UInt64, _ theirs: WalkPage, by index: Int, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard let repair, repair.round == round, repair.member == index, !repair.isWalkFinished,
            repair.requestedKeys == nil,
            repair.differingKeys.isEmpty
        else { return }
        self.repair?.sentAt = turn.now
        self.repair?.lastProgressAt = turn.now
        compareRepairPage(theirs, of: &replica, in: &turn)
        continueRepair(of: &replica, in: &turn)
    }

    /// Records the keys in which this node's next page differs from the member's. They are repaired as fast as
    /// `Repair.Window` allows. Records written during the repair reach the member as ordinary proposals.
    private mutating func compareRepairPage(
        _ theirs: WalkPage, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard let repair,
            case .intact(let ours) = replica.integrity.walk(
                buckets: repair.bucketsToWalk, after: repair.walkPosition, store: turn.store)
        else { return }
        self.repair?.compare(ours, theirs, round: replica.newSyncRound())
    }

    /// Handles the acknowledgement of a page of copies by the member under repair. Returns the page's entries if it was
    /// still outstanding.
    mutating func acknowledgeCopies(_ round: UInt64, by index: Int, now: UInt64) -> [WalkPage.Entry]? {
        guard repair?.member == index,
            let position = repair?.unacknowledgedPages.firstIndex(where: { $0.round == round })
        else {
            return nil
        }
        // The member is making progress, so its unacknowledged copies are in flight and need not be resent yet.
        repair?.sentAt = now
        repair?.lastProgressAt = now
        return repair?.unacknowledgedPages.remove(at: position).entries
    }

    // MARK: - Copying

    mutating func continueRepair(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        let window = Repair.Window(replica.settings, hasNoClientLoad: replica.hasNoClientLoad)
        guard repair?.hasHalfOfWindowFree(window) == true else { return }
        repairDifferingKeys(window, of: &replica, in: &turn)
        guard let repair, repair.requestedKeys == nil, repair.differingKeys.isEmpty else { return }
        if !repair.isWalkFinished, repair.bucketsToWalk != 0 {
            if repair.memberHasNoMoreKeys, !repair.unacknowledgedPages.isEmpty {
                compareRepairPage(WalkPage(entries: [], next: nil), of: &replica, in: &turn)
                repairDifferingKeys(window, of: &replica, in: &turn)
            } else if repair.lastWalkRequestRound != repair.round {
                // The next page is requested even if nothing differs. Comparing one page per response leaves time for
                // other work.
                sendRepairRequest(of: &replica, in: &turn)
            }
        } else if repair.unacknowledgedPages.isEmpty {
            self.repair = nil
            turn.output.statusChanged = true
        }
    }

    /// Repairs the keys that are known to differ, until the window of unacknowledged copies is more than half full.
    private mutating func repairDifferingKeys(
        _ window: Repair.Window, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard let member = repair?.member else { return }
        var proposedBytes = 0
        var isPostponed = false
        while !isPostponed, repair?.hasHalfOfWindowFree(window) == true, repair?.differingKeys.isEmpty == false,
            proposedBytes <= window.maximumBytes
        {
            var page = Repair.Page(round: replica.newSyncRound())
            var records: [KeyRecord] = []
            while !isPostponed, !page.isFull(window), proposedBytes <= window.maximumBytes,
                let entry = repair?.differingKeys.popLast()
            {
                switch repairKey(entry.key, memberVersion: entry.version, of: &replica, in: &turn) {
                case .copy(let record):
                    page.append(entry.key, record)
                    records.append(KeyRecord(key: entry.key, record: record))
                case .proposed(let bytes): proposedBytes += bytes
                case .noAction: break
                case .postponed:
                    isPostponed = true
                    for next in repair?.differingKeys.suffix(31).reversed() ?? [] {
                        _ = turn.store.prefetch(next.key, value: true)
                    }
                    repair?.differingKeys.append(entry)
                }
            }
            guard !records.isEmpty else { continue }
            repair?.unacknowledgedPages.append(page)
            replica.send(.copyAll(round: page.round, records), to: replica.electorate.nodes[member], in: &turn)
        }
    }

    /// The action that repairs one key.
    private enum KeyRepair {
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

    /// Decides how to repair one key. The caller sends any record that the member lacks.
    private mutating func repairKey(
        _ key: Key, memberVersion: Version?, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) -> KeyRepair {
        guard let member = repair?.member, !proposals.isInFlight(key) else { return .noAction }
        guard !isLocked(key) else {
            markPossiblyMissing(key, on: Electorate.bit(at: member))
            return .noAction
        }
        guard turn.store.prefetch(key, value: true) else { return .postponed }
        // This record may be copied without checking it against the digest, because it replaces only older records and
        // cannot resurrect a purged key.
        if case .found(let unattested) = turn.store.record(of: key),
            unattested.version > max(memberVersion ?? .zero, purgedUpTo)
        {
            return .copy(unattested)
        }
        // Checking a record against the digest (attesting it) can cost a scan of the key's range for every key, because
        // the write of the previous key invalidates the cached page.
        guard turn.store.hasTimeInTurn else { return .postponed }
        let own: Record?
        switch replica.attestedRecord(of: key, store: turn.store) {
        case .found(let record): own = record
        case .absent: own = nil
        case .unreadable where turn.store.isPrefetching: return .postponed
        case .unreadable:
            markPossiblyMissing(key, on: Electorate.bit(at: member))
            return .noAction
        case .corrupt:
            handleCorruptRecord(key, of: &replica, in: &turn)
            markPossiblyMissing(key, on: Electorate.bit(at: member))
            return .noAction
        }
        if let own, own.version > memberVersion ?? .zero { return .copy(own) }
        // The key must be overwritten if the member has a record and the leader has either no record or an older one.
        // There are three causes: the member's record was not chosen, a `purge` message to the member was lost, or the
        // member's record is corrupt and the leader has none.
        guard own == nil ? memberVersion != nil : memberVersion ?? .zero > own?.version ?? .zero else {
            return .noAction
        }
        let value = own == nil ? turn.store.valueOfAbsentKey : own?.value
        propose(key, value: value, expiresAt: own?.expiresAt ?? 0, of: &replica, in: &turn)
        return .proposed(bytes: own?.value?.count ?? 0)
    }

    // MARK: - Comparing digests while idle

    /// Periodically requests the other members' digests, when nothing is in flight that could make them differ.
    private mutating func compareDigests(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard isIdle, turn.now >= digestsComparedAt + 16 * replica.settings.electionTimeout else { return }
        digestsComparedAt = turn.now
        replica.sendToOthers(.digest(round: proposals.nextSequence), in: &turn)
    }

    private var isIdle: Bool { proposals.retained.isEmpty && copiesForMove.isEmpty && repair == nil && knowsAllKeys }

    mutating func handleDigest(_ round: UInt64, _ digest: PartitionDigest, by index: Int, store: some ReplicaStore) {
        guard isIdle, proposals.nextSequence == round, peers[index].hasPromised else { return }
        peers[index].lackingBuckets |= store.digest.differing(from: digest)
    }
}
