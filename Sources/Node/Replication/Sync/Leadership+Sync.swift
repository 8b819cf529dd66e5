import KVProtocols

/// The sync, in which a new leader learns the chosen record of every key (rule 7 in docs/maintainers/protocol.md).
/// `Sync` holds the progress.
extension Leadership {
    /// Starts the sync once the reachable members that have promised are both a read and a write quorum, which is
    /// enough to prove a record chosen. Waits briefly for the promises of the other reachable members. If enough of the
    /// members' digests match, no sync is needed.
    mutating func startSyncIfPossible(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard !knowsAllKeys, sync == nil else { return }
        var promised: Electorate.Set = 0
        for (index, peer) in peers.enumerated() where peer.hasPromised { promised |= Electorate.bit(at: index) }
        let reachable = replica.reachable
        let participants = promised & reachable
        guard replica.electorate.isReadQuorum(participants), replica.electorate.isWriteQuorum(participants) else {
            return
        }
        let buckets = disputedBuckets(participants, replica.electorate)
        guard buckets != 0 else { return completeSync(of: &replica, in: &turn) }
        // It is worth waiting briefly for a member's promise, because the member then needs no repair afterwards.
        guard participants == reachable || turn.now >= electedAt + replica.settings.heartbeatInterval else { return }
        for index in peers.indices where participants & Electorate.bit(at: index) != 0 {
            // The sync brings the participants up to date in these buckets. If a participant will still lack a record
            // afterwards, the sync adds that record's bucket to `lackingBuckets` again.
            peers[index].lackingBuckets &= ~buckets
            if peers[index].lackingBuckets == 0 { peers[index].startedEmpty = false }
        }
        sync = Sync(participants, buckets: buckets, round: replica.newSyncRound(), now: turn.now)
        compareRecentChanges(of: &replica, in: &turn)
    }

    /// A bit mask of the digest buckets that need a sync, because the members whose digests match this node's do not
    /// form both a read and a write quorum of every member set. In all other buckets, this node has exactly the chosen
    /// records, and members that differ are repaired afterwards.
    private func disputedBuckets(_ participants: Electorate.Set, _ electorate: Electorate) -> UInt64 {
        let lacking = peers.reduce(0) { $0 | $1.lackingBuckets }
        var disputed: UInt64 = 0
        for bucket in 0..<UInt64(PartitionDigest.bucketCount) where lacking & (1 << bucket) != 0 {
            var agreeing = participants
            for (index, peer) in peers.enumerated() where peer.lackingBuckets & (1 << bucket) != 0 {
                agreeing &= ~Electorate.bit(at: index)
            }
            if !electorate.isReadQuorum(agreeing) || !electorate.isWriteQuorum(agreeing) { disputed |= 1 << bucket }
        }
        return disputed
    }

    /// Restarts the sync without a member that has disconnected.
    mutating func restartSync(
        without node: NodeID, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard let index = replica.electorate.index(of: node) else { return }
        abandonRepair(of: index)
        if let sync, sync.participants & Electorate.bit(at: index) != 0 { restart(sync, of: &replica, in: &turn) }
    }

    /// Handles a member that abstains from a walk, because its records in the requested page are corrupt. The walk
    /// continues without that member if the remaining members are enough.
    mutating func handleAbstention(_ index: Int, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>)
    {
        abandonRepair(of: index)
        peers[index].repairAllowedAt = turn.now + 4 * replica.settings.electionTimeout
        let member = Electorate.bit(at: index)
        guard let sync, sync.isWalking, !sync.isWalkFinished, sync.participants & member != 0 else { return }
        let nonParticipants = replica.reachable & ~sync.participants
        if peers.indices.contains(where: { peers[$0].hasPromised && nonParticipants & Electorate.bit(at: $0) != 0 }) {
            return restart(sync, of: &replica, in: &turn)
        }
        peers[index].lackingBuckets |= sync.bucketsToWalk
        self.sync?.abstaining |= member
        compareSyncPages(of: &replica, in: &turn)
    }

    private mutating func abandonRepair(of member: Int) {
        guard let repair, repair.member == member else { return }
        peers[member].lackingBuckets |= repair.buckets
        self.repair = nil
    }

    private mutating func restart(_ sync: Sync, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>)
    {
        self.sync = nil
        for index in peers.indices where sync.participants & ~ownBit & Electorate.bit(at: index) != 0 {
            peers[index].lackingBuckets |= sync.buckets
        }
        startSyncIfPossible(of: &replica, in: &turn)
    }

    /// Handles a promise that arrives after this node was elected.
    mutating func handleLatePromise(
        _ digest: PartitionDigest, by index: Int, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard !peers[index].hasPromised else { return }
        peers[index].recordPromise(digest, differing: digestAtElection.differing(from: digest))
        startSyncIfPossible(of: &replica, in: &turn)
    }

    // MARK: - Walking

    /// Starts a walk, which compares every key of these buckets on all participants, one page at a time.
    mutating func beginWalk(
        _ buckets: UInt64, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        sync?.beginWalk(buckets, round: replica.newSyncRound(), now: turn.now)
        if buckets != 0 { requestPages(of: &replica, in: &turn) }
    }

    mutating func requestPages(
        among members: Electorate.Set = .max, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard let sync else { return }
        let outgoingRequest = Message.walk(round: sync.round, buckets: sync.bucketsToWalk, after: sync.walkPosition)
        for (index, node) in replica.electorate.nodes.enumerated()
        where sync.participants & members & Electorate.bit(at: index) != 0 && sync.pages[index] == nil {
            if node == replica.localNode {
                guard sync.localPageRound != sync.round,
                    case .intact(let page) = replica.integrity.walk(
                        buckets: sync.bucketsToWalk, after: sync.walkPosition, store: turn.store)
                else { continue }
                self.sync?.localPageRound = sync.round
                turn.sendWhenDurable(.walked(round: sync.round, page), to: node, replica.header)
            } else {
                replica.send(outgoingRequest, to: node, in: &turn)
            }
        }
    }

    /// Handles a participant's page of versions.
    mutating func handleSyncPage(
        _ page: WalkPage, by index: Int, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard let sync, sync.isWalking, !sync.isWalkFinished, sync.participants & Electorate.bit(at: index) != 0 else {
            return
        }
        self.sync?.pages[index] = page
        compareSyncPages(of: &replica, in: &turn)
    }

    /// Once every page has arrived, compares the versions in the key range that all pages cover, resolves the keys that
    /// differ and requests the next pages.
    private mutating func compareSyncPages(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        let window = replica.settings.syncWindow
        guard let unresolvedCount = sync?.unresolvedKeys.count, unresolvedCount < window,
            let pages = sync?.takePages(replica.electorate, leader: ownBit, peers: peers)
        else { return }
        var comparedUpTo = pages.rangeEnd
        for listed in pages.listed {
            resolveKey(listed, of: &replica, in: &turn)
            if let count = sync?.unresolvedKeys.count, count >= window {
                // Too many keys are being resolved. The keys after this one are requested again later.
                comparedUpTo = listed.key
                break
            }
        }
        guard sync != nil else { return }
        sync?.walkPosition = comparedUpTo
        sync?.isWalkFinished = comparedUpTo == nil
        sync?.round = replica.newSyncRound()
        sync?.sentAt = turn.now
        if comparedUpTo != nil { requestPages(of: &replica, in: &turn) }
        completeSyncIfResolved(of: &replica, in: &turn)
    }

    /// Resolves one key: determines its chosen record from the versions that the participants reported (protocol rule
    /// 3). The value comes from this node's store if the store has the newest version, and otherwise from a query.
    mutating func resolveKey(
        _ listed: Sync.KeyVersions, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        let (key, versions) = (listed.key, listed.versions)
        recordMissedChanges(key, memberVersions: versions, of: &replica)
        guard let participants = sync?.participants, let newestVersion = versions.map(\.1).max(),
            !knownKeys.contains(key)
        else {
            return
        }
        if proposals.isInFlight(key) || isLocked(key) {
            sync?.unresolvedKeys.insert(key)
            return
        }
        // A member reports a corrupt record as version zero. Such a record counts as neither present nor absent, so the
        // key is queried, and only members with an intact record decide.
        guard !versions.contains(where: { $0.1 == .zero }) else {
            sync?.unresolvedKeys.insert(key)
            return query(key, of: &replica, in: &turn)
        }
        var holders: Electorate.Set = 0
        for (index, version) in versions where version == newestVersion { holders |= Electorate.bit(at: index) }
        guard participants & ~holders != 0 else { return }  // all participants have the same version, which is enough
        if holders & ownBit != 0, replica.electorate.isWriteQuorum(holders) {
            // The record is chosen and stored here, so the key is known without a read. Members that lack the record
            // are repaired afterwards.
            return markPossiblyMissing(key, on: replica.electorate.allNodes & ~holders)
        }
        sync?.unresolvedKeys.insert(key)
        if turn.store.prefetch(key, value: true), case .found(let localRecord) = turn.store.record(of: key),
            localRecord.version == newestVersion
        {
            resolveKey(key, localRecord, holders: holders, of: &replica, in: &turn)
        } else {
            query(key, of: &replica, in: &turn)
        }
    }

    // MARK: - Completing the sync

    /// Handles a key whose chosen record is now known, and continues the sync if it was waiting for that key.
    mutating func handleSyncKeyResolved(
        _ key: Key, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard sync != nil, sync?.unresolvedKeys.remove(key) != nil, sync?.isResolvingKeys == false else { return }
        resolveRecentKeys(of: &replica, in: &turn)
        compareSyncPages(of: &replica, in: &turn)
        completeSyncIfResolved(of: &replica, in: &turn)
    }

    mutating func completeSyncIfResolved(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard let sync, sync.isWalkFinished, !sync.isResolvingKeys, sync.unresolvedKeys.isEmpty else { return }
        self.sync = nil
        // The participants now have the same records, except where `markPossiblyMissing` recorded a difference.
        completeSync(of: &replica, in: &turn)
    }

    private mutating func completeSync(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard !knowsAllKeys else { return }
        knownKeys.markComplete()
        replica.recentChanges.recordSyncCompleted()
        turn.output.statusChanged = true
        respondToUnblockedReads(in: &turn)
    }

    mutating func tickSync(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard let sync else { return }
        let isResendDue = turn.now >= sync.sentAt + replica.settings.retransmitTimeout
        if !sync.isWalkFinished, isResendDue {
            self.sync?.sentAt = turn.now
            requestRecentVersions(of: &replica, in: &turn)
            if sync.isWalking { requestPages(of: &replica, in: &turn) }
        }
        guard isResendDue || sync.isWalkFinished else { return }
        // If resolving a key was abandoned, after a rejected write or a lost query, the key is queried again.
        for key in sync.unresolvedKeys.sorted().prefix(replica.settings.syncWindow)
        where !proposals.isInFlight(key) && copiesForMove[key] == nil && !isLocked(key) {
            query(key, of: &replica, in: &turn)
        }
    }
}
