import KVProtocols

/// The leader repairs members outside the quorum by copying records to them, one member at a time. `Repair` finds the
/// keys that differ, and the leader decides what to do about each. This is the second half of rule 7 (Sync) in
/// docs/maintainers/protocol.md.
extension Leadership {
    mutating func tickRepair(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard knowsAllKeys, plannedStepDown == nil else { return }
        if repair == nil, replica.mayBeginRepair { startRepair(of: &replica, in: &turn) }
        repair?.resendIfOverdue(peers: &peers, of: replica, in: &turn)
        continueRepair(of: &replica, in: &turn)
        compareDigests(of: &replica, in: &turn)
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
        repair?.sendRequest(of: replica, in: &turn)
    }

    mutating func handleRepairVersions(
        _ round: UInt64, _ theirs: RecentVersions?, by index: Int, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard repair?.handleVersions(round, theirs, by: index, ballot: ballot, of: &replica, in: &turn) == true else {
            return
        }
        continueRepair(of: &replica, in: &turn)
    }

    mutating func handleRepairPage(
        _ round: UInt64, _ theirs: WalkPage, by index: Int, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard repair?.handlePage(round, theirs, by: index, of: &replica, in: &turn) == true else { return }
        continueRepair(of: &replica, in: &turn)
    }

    mutating func continueRepair(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        // The repair is taken out while it runs, because its rule changes the rest of the leader's state.
        guard var running = repair.take() else { return }
        let isComplete = running.advance(of: &replica, in: &turn) { [member = running.member] entry, replica, turn in
            repairKey(entry.key, on: member, memberVersion: entry.version, of: &replica, in: &turn)
        }
        if isComplete { turn.output.statusChanged = true } else { repair = running }
    }

    /// Decides how to repair one key. The caller sends any record that the member lacks.
    private mutating func repairKey(
        _ key: Key, on member: Int, memberVersion: Version?, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) -> Repair.Action {
        guard !proposals.isInFlight(key) else { return .noAction }
        guard !isLocked(key) else {
            markPossiblyMissing(key, on: Electorate.bit(at: member))
            return .noAction
        }
        guard turn.store.prefetch(key, value: true) else { return .postponed }
        // This record may be copied without checking it against the digest, because it replaces only older records and
        // cannot resurrect a purged key.
        if case .found(let unattested) = turn.store.record(of: key),
            unattested.version > max(memberVersion ?? .zero, tombstones.purgedUpTo)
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
