import KVProtocols

/// Finds a leader's tombstones, asks the members for them, and purges each once every member has that exact tombstone
/// (rule 9 of docs/maintainers/protocol.md). `Leadership.mayPurgeTombstones` decides when it may work.
struct TombstonePurger: Sendable {
    /// The maximum number of candidates for purging that are examined per tick.
    private static let maximumTombstonesPerTick = 4_096

    private var queue = TombstoneQueue()
    private var search = TombstoneSearch()
    private var queriedAt: UInt64
    /// An upper bound for the versions of all purged tombstones.
    private(set) var purgedUpTo: Version

    init(ballot: Ballot, now: UInt64) {
        purgedUpTo = Version(ballot: ballot, sequence: 0)
        queriedAt = now
    }

    /// Queues a tombstone as a candidate for purging. If it cannot be queued now, a later search finds it.
    mutating func add(_ key: Key, _ version: Version, mayPurge: Bool, of replica: borrowing ReplicaState, now: UInt64) {
        let dueAt = now + replica.settings.electionTimeout / 2
        // While a member is down, candidates would pile up in every partition, so they are left to a later search.
        let isPilingUp = !mayPurge && queue.hasDueCandidates(256, now: now)
        if isPilingUp || !queue.add(.init(key: key, version: version), dueAt: dueAt) { search.requestPass() }
    }

    /// Records that the member has exactly this tombstone.
    mutating func confirm(_ key: Key, _ version: Version, by member: Electorate.Set) {
        queue.confirm(key, version, by: member)
    }

    /// Reads one page of this node's store to find tombstones left by earlier leaders.
    ///
    /// The search runs once per leadership, and again if a tombstone could not be queued. This leader's own deletes
    /// become candidates without a search. The search proceeds slowly until it finds tombstones.
    mutating func continueSearch(of replica: borrowing ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard queue.hasSpaceForSearch, turn.store.hasTimeForScans,
            search.poll(now: turn.now, interval: replica.settings.electionTimeout)
        else { return }
        let limit = replica.settings.rangeKeys * (search.expectsTombstones || replica.hasNoClientLoad ? 8 : 1)
        let page = turn.store.tombstones(after: search.lastScannedKey, limit: limit)
        if page == nil, turn.store.isPrefetching { return }
        for entry in page?.entries ?? [] { add(entry.key, entry.version, mayPurge: true, of: replica, now: turn.now) }
        search.advance(past: page, now: turn.now)
    }

    /// Queries the members for the candidates whose check is due, and purges the tombstones that every member has. Each
    /// purge costs the members a disk sync, so a small batch waits for more candidates, until an election timeout has
    /// passed since the previous batch.
    mutating func purgeDue(
        proposals: borrowing Proposals, transactions: borrowing Transactions, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        let interval = replica.settings.electionTimeout
        let minimumBatchSize = turn.now >= queriedAt + interval ? 1 : Self.maximumTombstonesPerTick / 2
        // The partition's state, which holds the purge epoch, must be durable first. Otherwise the `purge` messages of
        // the previous batch are still waiting for the disk, and the next purge epoch would make the members reject
        // them.
        guard queue.hasDueCandidates(minimumBatchSize, now: turn.now), turn.store.isStateDurable,
            turn.store.hasTimeForScans
        else { return }
        // Partitions tick in a fixed order, so on a slow backend the last ones might never find time.
        guard turn.store.hasTimeForPurgeBatch || turn.now >= queriedAt + 2 * interval else { return }
        queriedAt = turn.now
        let (transactionKeys, ownBit) = (transactions.referencedKeys, replica.ownBit)
        var purgeable: [(Key, Version)] = []
        for var candidate in queue.takeDue(limit: Self.maximumTombstonesPerTick, now: turn.now) {
            let (key, version) = (candidate.key, candidate.version)
            guard turn.store.hasTimeInTurn, turn.store.prefetch(key, value: candidate.holders & ownBit == 0) else {
                queue.add(candidate, dueAt: turn.now + interval / 2)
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
                queue.add(candidate, dueAt: turn.now + interval / 2)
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
