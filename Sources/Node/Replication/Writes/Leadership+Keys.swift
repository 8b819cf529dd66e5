import KVProtocols

/// A query for the members' records of one key (protocol rule 3).
struct KeyQuery: Sendable {
    /// The number of this query, which distinguishes its responses from those to an earlier query for the key.
    ///
    /// The leader may have written the key since the earlier query, and be querying again because its copy of that
    /// write is unreadable. A response that predates the write must then be ignored.
    let round: UInt64
    /// Whether the leader has queued its own response, which is delivered after the next disk sync. That response
    /// cannot be lost, so it is sent only once.
    var hasOwnResponse = false
    var respondedMembers: Electorate.Set = 0
    /// The reported records, by member index. A member that reported the key as absent has no entry.
    var records: [Int: Record] = [:]
    var sentAt: UInt64
}

/// The progress of copying one chosen record to every member set during a move (protocol rule 8).
struct KeyCopy: Sendable {
    let record: Record
    var acks: Electorate.Set
    var sentAt: UInt64
}

/// Implements protocol rule 3: the leader *knows* a key once it has established that the key's chosen record is in its
/// store. It queries the members, and restamps a record that may not be chosen. Also copies records to new members
/// during a move (rule 8).
extension Leadership {
    func isKnown(_ key: Key) -> Bool {
        if knowsAllKeys { return knownKeys.contains(key) }
        // For a key with a write in flight, that write determines the record, and every read waits until it is chosen.
        return proposals.isInFlight(key) || knownKeys.contains(key)
    }

    /// Records that the key's newest record is chosen and is in this leader's store.
    mutating func markKnown(_ key: Key, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        knownKeys.insert(key)
        if !queries.isEmpty { queries[key] = nil }
        wake(key, of: &replica, in: &turn)
        handleSyncKeyResolved(key, of: &replica, in: &turn)
    }

    /// Queries the other members for a key whose local record has failed verification.
    mutating func handleCorruptRecord(
        _ key: Key, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        knownKeys.markCorrupt(key)
        query(key, of: &replica, in: &turn)
    }

    // MARK: - Querying

    mutating func query(_ key: Key, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard queries[key] == nil, copiesForMove[key] == nil else { return }
        queries[key] = KeyQuery(round: replica.newQueryRound(), sentAt: turn.now)
        sendQuery(key, of: &replica, in: &turn)
    }

    private mutating func sendQuery(_ key: Key, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>)
    {
        guard let query = queries[key] else { return }
        replica.sendToOthers(.query(round: query.round, key), among: ~query.respondedMembers, in: &turn)
        respondToOwnQuery(key, of: &replica, in: &turn)
    }

    mutating func respondToOwnQuery(_ key: Key, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>)
    {
        guard let query = queries[key], !query.hasOwnResponse, turn.store.prefetch(key, value: true) else { return }
        let localRecord: Record?
        switch replica.attestedRecord(of: key, store: turn.store) {
        case .found(let record): localRecord = record
        case .absent: localRecord = nil
        case .corrupt, .unreadable: return
        }
        // Like any member's response, the leader's own is valid only once the reported record is durable.
        turn.sendWhenDurable(.queryResult(round: query.round, key, localRecord), to: replica.localNode, replica.header)
        queries[key]?.hasOwnResponse = true
    }

    /// Handles a member's response to a query.
    mutating func handleQueryResponse(
        _ round: UInt64, _ key: Key, _ record: Record?, by index: Int, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard queries[key]?.round == round else { return }
        if Electorate.bit(at: index) != ownBit { queryResponses.recordResponse(round, now: turn.now) }
        queries[key]?.respondedMembers |= Electorate.bit(at: index)
        queries[key]?.records[index] = record
        guard let query = queries[key] else { return }
        if !replica.electorate.isReadQuorum(query.respondedMembers) {
            // A leader whose own record is corrupt cannot respond, but the other members may be enough without it.
            guard replica.electorate.intersectsEveryWriteQuorum(query.respondedMembers),
                !turn.store.record(of: key).isDefinite
            else {
                return
            }
        }
        finishQuery(key, query, of: &replica, in: &turn)
    }

    /// Ends a query to which enough members have responded, and determines the key's chosen record from their
    /// responses.
    private mutating func finishQuery(
        _ key: Key, _ query: KeyQuery, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        queries[key] = nil
        // A write of this leader overtook the query. Once that write is chosen, the key is known.
        guard !proposals.isInFlight(key) else { return }
        guard !isLocked(key) else {
            let newest = query.records.values.max { $0.version < $1.version }
            return handleLockedKeyRecord(newest, of: key, replica: &replica, in: &turn)
        }
        guard let newestRecord = query.records.values.max(by: { $0.version < $1.version }) else {
            // The key is absent on a read quorum of every member set, so no record was ever chosen. A record that an
            // individual member may still have is never treated as chosen.
            markPossiblyMissing(key, on: replica.electorate.allNodes & ~query.respondedMembers)
            if case .absent = turn.store.version(of: key) {
                markKnown(key, of: &replica, in: &turn)
            } else if plannedStepDown == nil {
                // This node alone has a record, or had a record that is now corrupt. Overwrite it with a record that
                // marks the key as absent, so that it is not mistaken for a chosen record.
                propose(key, value: turn.store.valueOfAbsentKey, expiresAt: 0, of: &replica, in: &turn)
            }
            return
        }
        var holders: Electorate.Set = 0
        for (index, record) in query.records where record.version == newestRecord.version {
            holders |= Electorate.bit(at: index)
        }
        resolveKey(key, newestRecord, holders: holders, of: &replica, in: &turn)
    }

    /// Resolves a key by rule 3, given its newest reported record and the members that have that record. If the record
    /// is already chosen, the key becomes known. If the record was chosen by the previous members of a move, it is
    /// copied. Otherwise it is not known to be chosen, and is restamped.
    mutating func resolveKey(
        _ key: Key, _ newestRecord: Record, holders: Electorate.Set, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        recordNewestReportedVersion(key, newestRecord.version, recent: &replica.recentChanges, store: turn.store)
        // This node may have a newer record that was not among the responses and is not chosen. That record must not be
        // returned.
        let storedVersion: Version? = turn.store.version(of: key).value
        let isSuperseded = storedVersion.map { $0 > newestRecord.version } ?? false
        let isChosen: Bool = replica.electorate.isWriteQuorum(holders) && !isSuperseded
        if !isChosen || holders & ownBit == 0,
            replica.mustPostponeWrites(bytes: newestRecord.value?.count ?? 0, store: turn.store)
        {
            lacksDiskSpaceForSync = true
            return postponeQuery(key, of: &replica, now: turn.now)
        }
        if storedVersion ?? .zero < newestRecord.version,
            replica.mustPostponeMove(bytes: newestRecord.value?.count ?? 0, store: turn.store)
        {
            lacksSpaceForMove = true
            return postponeQuery(key, of: &replica, now: turn.now)
        }
        if isChosen {
            guard replica.storeIfNewer(key, newestRecord, store: &turn.store) else {
                return postponeQuery(key, of: &replica, now: turn.now)
            }
            markPossiblyMissing(key, on: replica.electorate.allNodes & ~holders)
            markKnown(key, of: &replica, in: &turn)
        } else if replica.electorate.isWriteQuorumOfPrevious(holders), !isSuperseded {
            copy(key, newestRecord, holders: holders, of: &replica, in: &turn)
        } else if plannedStepDown == nil {
            propose(key, value: newestRecord.value, expiresAt: newestRecord.expiresAt, of: &replica, in: &turn)
        }
    }

    /// Queries the members again after a delay, because this node cannot store the key's record now.
    private mutating func postponeQuery(_ key: Key, of replica: inout ReplicaState, now: UInt64) {
        queries[key] = KeyQuery(round: replica.newQueryRound(), sentAt: now)
    }

    // MARK: - Copying

    private mutating func copy(
        _ key: Key, _ record: Record, holders: Electorate.Set, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        copiesForMove[key] = KeyCopy(record: record, acks: holders & ~ownBit, sentAt: turn.now)
        if replica.storeIfNewer(key, record, store: &turn.store) {
            turn.sendWhenDurable(.copied(key, record.version), to: replica.localNode, replica.header)
        }
        replica.sendToOthers(.copy(key, record), among: ~holders, in: &turn)
    }

    /// Handles a member's acknowledgement that the copy is durable.
    mutating func handleCopied(
        _ key: Key, _ version: Version, by index: Int, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        peers[index].resendWindow.recordResponse()
        guard copiesForMove[key]?.record.version == version else { return }
        copiesForMove[key]?.acks |= Electorate.bit(at: index)
        guard let acks = copiesForMove[key]?.acks, replica.electorate.isWriteQuorum(acks) else { return }
        copiesForMove[key] = nil
        markPossiblyMissing(key, on: replica.electorate.allNodes & ~acks)
        guard !proposals.isInFlight(key) else { return }
        markKnown(key, of: &replica, in: &turn)
    }

    // MARK: - Timers

    /// Resends unacknowledged queries and copies in ascending key order, because the random order of a dictionary would
    /// make runs irreproducible.
    mutating func resendQueriesAndCopies(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard !queries.isEmpty || !copiesForMove.isEmpty else { return }
        let (now, timeout) = (turn.now, replica.settings.retransmitTimeout)
        let overdueKeys = queries.filter { _, query in
            now >= query.sentAt + timeout && !queryResponses.isRequestQueued(query.round, now: now, timeout: timeout)
        }.keys.sorted()
        for key in overdueKeys.prefix(2_048) {
            if let query = queries[key], replica.electorate.intersectsEveryWriteQuorum(query.respondedMembers) {
                // A member cannot respond, perhaps because its record is corrupt. The other responses are enough,
                // because they intersect every write quorum.
                finishQuery(key, query, of: &replica, in: &turn)
            } else {
                queries[key]?.sentAt = turn.now
                sendQuery(key, of: &replica, in: &turn)
            }
        }
        if !copiesForMove.isEmpty { resendCopies(of: &replica, in: &turn) }
    }

    private mutating func resendCopies(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        var round = ResendRound(peers, among: replica.reachable & ~ownBit, now: turn.now)
        for key in copiesForMove.keys.sorted() {
            guard round.membersWithBudget != 0 else { break }
            guard let copy = copiesForMove[key], case let bytes = copy.record.value?.count ?? 0,
                turn.now >= copy.sentAt + replica.settings.resendTimeout(bytes: bytes),
                case let missing = round.membersWithBudget & ~copy.acks, missing != 0
            else { continue }
            copiesForMove[key]?.sentAt = turn.now
            replica.sendToOthers(.copy(key, copy.record), among: missing, in: &turn)
            round.spend(bytes, on: missing)
        }
        round.end(&peers, now: turn.now, minimumInterval: replica.settings.retransmitTimeout)
    }
}
