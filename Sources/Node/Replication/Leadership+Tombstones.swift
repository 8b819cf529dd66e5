import KVProtocols

/// Rule 9: a tombstone is forgotten only when all members of a stable membership hold exactly it.
extension Leadership {
    /// The most candidates examined per tick.
    private static let tombstoneBatch = 4_096

    /// Records a tombstone as a candidate. A search finds those that can't be collected now.
    mutating func collectLater(_ key: Key, _ version: Version, of replica: borrowing Replica, now: UInt64) {
        let dueAt = now + replica.settings.electionTimeout / 2
        // While a member is down, candidates would pile up in every partition.
        let isPilingUp = !mayCollect(of: replica) && tombstones.hasDue(256, now: now)
        if isPilingUp || !tombstones.add(.init(key: key, version: version), dueAt: dueAt) { search.requestPass() }
    }

    /// Whether all members can be asked now, and stay the members.
    private func mayCollect(of replica: borrowing Replica) -> Bool {
        guard isComplete, closing == nil, transactions.isSettled, !replica.state.membership.isJoint,
            !replica.integrity.isQuarantined
        else { return false }
        return replica.reachable == replica.electorate.everyone
    }

    /// Reads a page of this node's store for tombstones that outlived the leader that wrote them. This happens once per
    /// leadership, and again when there was no room for some: this leader's own deletes are candidates without a
    /// search. It is slow until it finds tombstones.
    mutating func tickTombstoneSearch(of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        guard mayCollect(of: replica), repair == nil, tombstones.hasRoomForSearch, turn.store.hasTimeForScans else {
            return
        }
        guard search.poll(now: turn.now, interval: replica.settings.electionTimeout) else { return }
        let limit = replica.settings.rangeKeys * (search.expectsTombstones || replica.isCalm ? 8 : 1)
        let page = turn.store.tombstones(after: search.after, limit: limit)
        if page == nil, turn.store.isPrefetching { return }
        for entry in page?.entries ?? [] { collectLater(entry.key, entry.version, of: replica, now: turn.now) }
        search.advance(past: page, now: turn.now)
    }

    /// Asks the members about the candidates that are due, and purges those that all hold. Each purge costs the members
    /// a sync, so small batches wait for more.
    mutating func collectTombstones(of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        let interval = replica.settings.electionTimeout
        let batch = turn.now >= tombstonesAskedAt + interval ? 1 : Self.tombstoneBatch / 2
        // The next purge epoch would fence the messages of a purge that still wait for the disk.
        guard tombstones.hasDue(batch, now: turn.now), mayCollect(of: replica), turn.store.isStateDurable,
            turn.store.hasTimeForScans
        else {
            return
        }
        tombstonesAskedAt = turn.now
        let named = transactions.namedKeys
        var ready: [(Key, Version)] = []
        for var candidate in tombstones.takeDue(limit: Self.tombstoneBatch, now: turn.now) {
            let (key, version) = (candidate.key, candidate.version)
            guard turn.store.hasTimeInTurn, turn.store.prefetch(key, value: candidate.holders & mine == 0) else {
                tombstones.add(candidate, dueAt: turn.now + interval / 2)
                continue
            }
            guard !proposals.isInFlight(key), turn.store.version(of: key) == .found(version) else { continue }
            if candidate.holders & mine == 0, replica.mayPurge(key, version, store: turn.store) {
                candidate.holders |= mine
            }
            if candidate.holders == replica.electorate.everyone, !named.contains(key) {
                ready.append((key, version))
            } else {
                replica.sendToOthers(.tombstone(key, version), among: ~candidate.holders, in: &turn)
                tombstones.add(candidate, dueAt: turn.now + interval / 2)
            }
        }
        if !ready.isEmpty { purge(ready, of: &replica, in: &turn) }
    }

    /// The purge epoch is raised durably before any member is told to forget: it fences late duplicates of what is
    /// forgotten.
    private mutating func purge(
        _ ready: [(Key, Version)], of replica: inout Replica, in turn: inout Turn<some ReplicaStore>
    ) {
        replica.state.purgeEpoch += 1
        turn.store.save(replica.state)
        for (key, version) in ready {
            purgedUpTo = max(purgedUpTo, version)
            replica.purge(key, replacing: version, store: &turn.store)
            for node in replica.electorate.nodes where node != replica.me {
                turn.sendWhenDurable(.purge(key, version), to: node, replica.header)
            }
        }
    }
}

extension ReplicaStore {
    /// Whether the key's record is exactly this tombstone.
    func holds(_ key: Key, _ tombstone: Version) -> Bool {
        guard let record = record(of: key).value else { return false }
        return record.isTombstone && record.version == tombstone
    }
}
