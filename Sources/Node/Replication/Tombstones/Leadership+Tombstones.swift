import KVProtocols

/// Purges tombstones. A tombstone is purged only when the membership has no previous members (no move is in progress)
/// and every member has that exact tombstone (rule 9 of docs/maintainers/protocol.md).
extension Leadership {
    /// The maximum number of candidates for purging that are examined per tick.
    private static let maximumTombstonesPerTick = 4_096

    /// Queues a tombstone as a candidate for purging. If it cannot be queued now, a later search finds it.
    mutating func queueForPurge(_ key: Key, _ version: Version, of replica: borrowing ReplicaState, now: UInt64) {
        let dueAt = now + replica.settings.electionTimeout / 2
        // While a member is down, candidates would pile up in every partition, so they are left to a later search.
        let isPilingUp = !mayPurgeTombstones(of: replica) && tombstones.hasDueCandidates(256, now: now)
        if isPilingUp || !tombstones.add(.init(key: key, version: version), dueAt: dueAt) {
            tombstoneSearch.requestPass()
        }
    }

    /// Whether tombstones may be purged now. All members must be reachable, and the membership must not be changing.
    private func mayPurgeTombstones(of replica: borrowing ReplicaState) -> Bool {
        guard knowsAllKeys, plannedStepDown == nil, transactions.isTakeoverComplete, !replica.state.membership.isJoint,
            !replica.integrity.isQuarantined
        else { return false }
        return replica.reachable == replica.electorate.allNodes
    }

    /// Reads one page of this node's store to find tombstones left by earlier leaders.
    ///
    /// The search runs once per leadership, and again if a tombstone could not be queued. This leader's own deletes
    /// become candidates without a search. The search proceeds slowly until it finds tombstones.
    mutating func tickTombstoneSearch(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard mayPurgeTombstones(of: replica), repair == nil, tombstones.hasSpaceForSearch, turn.store.hasTimeForScans
        else {
            return
        }
        guard tombstoneSearch.poll(now: turn.now, interval: replica.settings.electionTimeout) else { return }
        let limit = replica.settings.rangeKeys * (tombstoneSearch.expectsTombstones || replica.hasNoClientLoad ? 8 : 1)
        let page = turn.store.tombstones(after: tombstoneSearch.lastScannedKey, limit: limit)
        if page == nil, turn.store.isPrefetching { return }
        for entry in page?.entries ?? [] { queueForPurge(entry.key, entry.version, of: replica, now: turn.now) }
        tombstoneSearch.advance(past: page, now: turn.now)
    }

    /// Queries the members for the candidates whose check is due, and purges the tombstones that every member has. Each
    /// purge costs the members a disk sync, so a small batch waits for more candidates, until an election timeout has
    /// passed since the previous batch.
    mutating func purgeDueTombstones(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        let interval = replica.settings.electionTimeout
        let minimumBatchSize = turn.now >= tombstonesQueriedAt + interval ? 1 : Self.maximumTombstonesPerTick / 2
        // The partition's state, which holds the purge epoch, must be durable first. Otherwise the `purge` messages of
        // the previous batch are still waiting for the disk, and the next purge epoch would make the members reject
        // them.
        guard tombstones.hasDueCandidates(minimumBatchSize, now: turn.now), mayPurgeTombstones(of: replica),
            turn.store.isStateDurable,
            turn.store.hasTimeForScans
        else {
            return
        }
        tombstonesQueriedAt = turn.now
        let transactionKeys = transactions.referencedKeys
        var purgeable: [(Key, Version)] = []
        for var candidate in tombstones.takeDue(limit: Self.maximumTombstonesPerTick, now: turn.now) {
            let (key, version) = (candidate.key, candidate.version)
            guard turn.store.hasTimeInTurn, turn.store.prefetch(key, value: candidate.holders & ownBit == 0) else {
                tombstones.add(candidate, dueAt: turn.now + interval / 2)
                continue
            }
            guard !proposals.isInFlight(key), turn.store.version(of: key) == .found(version) else { continue }
            if candidate.holders & ownBit == 0, replica.mayPurge(key, version, store: turn.store) {
                candidate.holders |= ownBit
            }
            if candidate.holders == replica.electorate.allNodes, !transactionKeys.contains(key) {
                purgeable.append((key, version))
            } else {
                replica.sendToOthers(.tombstone(key, version), among: ~candidate.holders, in: &turn)
                tombstones.add(candidate, dueAt: turn.now + interval / 2)
            }
        }
        if !purgeable.isEmpty { purge(purgeable, of: &replica, in: &turn) }
    }

    /// Purges these tombstones on all members. The purge epoch is durably incremented before `purge` is sent to any
    /// member, so that the members reject delayed duplicates of the purged records.
    private mutating func purge(
        _ purgeable: [(Key, Version)], of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        replica.state.purgeEpoch += 1
        turn.store.save(replica.state)
        for (key, version) in purgeable {
            purgedUpTo = max(purgedUpTo, version)
            replica.purge(key, replacing: version, store: &turn.store)
            for node in replica.electorate.nodes where node != replica.localNode {
                turn.sendWhenDurable(.purge(key, version), to: node, replica.header)
            }
        }
    }
}

extension ReplicaStore {
    /// Whether the key's record is exactly this tombstone.
    func hasTombstone(_ key: Key, _ tombstone: Version) -> Bool {
        guard let record = record(of: key).value else { return false }
        return record.isTombstone && record.version == tombstone
    }
}
