import KVProtocols

/// Rule 7: the sync, in which a new leader learns the chosen record of every key. `Sync` holds the progress.
extension Leadership {
    /// Starts the sync once enough members have promised to prove a record chosen. Waits briefly for the promises of
    /// the other reachable members. If enough of the members' digests match, no sync is needed.
    mutating func startSyncIfPossible(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard !isComplete, sync == nil else { return }
        var promised: Electorate.Set = 0
        for (index, peer) in peers.enumerated() where peer.hasPromised { promised |= Electorate.bit(at: index) }
        let reachable = replica.reachable
        let participants = promised & reachable
        guard replica.electorate.isReadQuorum(participants), replica.electorate.isWriteQuorum(participants) else {
            return
        }
        let buckets = disputed(participants, replica.electorate)
        guard buckets != 0 else { return complete(of: &replica, in: &turn) }
        // It is worth waiting briefly for a member's promise, because the member then needs no repair afterwards.
        guard participants == reachable || turn.now >= since + replica.settings.heartbeatInterval else { return }
        for index in peers.indices where participants & Electorate.bit(at: index) != 0 {
            // The sync updates the participants in these buckets. Any record that a participant still lacks afterwards
            // is marked again during the sync.
            peers[index].lackingBuckets &= ~buckets
            if peers[index].lackingBuckets == 0 { peers[index].isNew = false }
        }
        sync = Sync(participants, buckets: buckets, round: replica.newWalkRound(), now: turn.now)
        compareRecent(of: &replica, in: &turn)
    }

    /// A bit mask of the buckets that need a sync, because the members whose digests match this node's do not form both
    /// a read and a write quorum of every set. In all other buckets, this node has exactly the chosen records, and
    /// members that differ are repaired afterwards.
    private func disputed(_ participants: Electorate.Set, _ electorate: Electorate) -> UInt64 {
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
    mutating func abstained(_ index: Int, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        abandonRepair(of: index)
        peers[index].repairableAt = turn.now + 4 * replica.settings.electionTimeout
        let member = Electorate.bit(at: index)
        guard let sync, sync.isWalking, !sync.isWalked, sync.participants & member != 0 else { return }
        let outside = replica.reachable & ~sync.participants
        if peers.indices.contains(where: { peers[$0].hasPromised && outside & Electorate.bit(at: $0) != 0 }) {
            return restart(sync, of: &replica, in: &turn)
        }
        peers[index].lackingBuckets |= sync.walking
        self.sync?.abstaining |= member
        comparePages(of: &replica, in: &turn)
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
    mutating func promised(
        _ digest: PartitionDigest, by index: Int, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard !peers[index].hasPromised else { return }
        peers[index].promised(digest, differing: digestAtElection.differing(from: digest))
        startSyncIfPossible(of: &replica, in: &turn)
    }

    // MARK: - Walking

    /// Starts a walk, which compares every key of these buckets on all participants, one page at a time.
    mutating func beginWalk(
        _ buckets: UInt64, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        sync?.beginWalk(buckets, round: replica.newWalkRound(), now: turn.now)
        if buckets != 0 { requestPages(of: &replica, in: &turn) }
    }

    mutating func requestPages(
        among members: Electorate.Set = .max, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard let sync else { return }
        let outgoingRequest = Message.walk(round: sync.round, buckets: sync.walking, after: sync.after)
        for (index, node) in replica.electorate.nodes.enumerated()
        where sync.participants & members & Electorate.bit(at: index) != 0 && sync.pages[index] == nil {
            if node == replica.me {
                guard sync.ownRound != sync.round,
                    case .intact(let page) = replica.integrity.walk(
                        buckets: sync.walking, after: sync.after, store: turn.store)
                else { continue }
                self.sync?.ownRound = sync.round
                turn.sendWhenDurable(.walked(round: sync.round, page), to: node, replica.header)
            } else {
                replica.send(outgoingRequest, to: node, in: &turn)
            }
        }
    }

    /// Handles a participant's page of versions.
    mutating func walked(
        _ page: WalkPage, by index: Int, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard let sync, sync.isWalking, !sync.isWalked, sync.participants & Electorate.bit(at: index) != 0 else {
            return
        }
        self.sync?.pages[index] = page
        comparePages(of: &replica, in: &turn)
    }

    /// Once every page has arrived, compares the versions in the key range that all pages cover, resolves the keys that
    /// differ and requests the next pages.
    private mutating func comparePages(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        let window = replica.settings.syncWindow
        guard let unsettled = sync?.unsettled.count, unsettled < window,
            let pages = sync?.takePages(replica.electorate, leader: ownBit, peers: peers)
        else { return }
        var horizon = pages.horizon
        for listed in pages.listed {
            compare(listed, of: &replica, in: &turn)
            if let unsettled = sync?.unsettled.count, unsettled >= window {
                // Too many keys are being resolved. The keys after this one are requested again later.
                horizon = listed.key
                break
            }
        }
        guard sync != nil else { return }
        sync?.after = horizon
        sync?.isWalked = horizon == nil
        sync?.round = replica.newWalkRound()
        sync?.sentAt = turn.now
        if horizon != nil { requestPages(of: &replica, in: &turn) }
        completeIfSettled(of: &replica, in: &turn)
    }

    /// Resolves one key: determines its chosen record by applying rule 3 to the versions that the participants
    /// reported. The value comes from this node's store if the store has the newest version, and otherwise from a
    /// query.
    mutating func compare(
        _ listed: Sync.Listed, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        let (key, held) = (listed.key, listed.held)
        learn(key, held: held, of: &replica)
        guard let participants = sync?.participants, let best = held.map(\.1).max(), !knownKeys.contains(key) else {
            return
        }
        if proposals.isInFlight(key) || isLocked(key) {
            sync?.unsettled.insert(key)
            return
        }
        // A corrupt record is neither present nor absent, so only members with an intact record decide.
        guard !held.contains(where: { $0.1 == .zero }) else {
            sync?.unsettled.insert(key)
            return query(key, of: &replica, in: &turn)
        }
        var holders: Electorate.Set = 0
        for (index, version) in held where version == best { holders |= Electorate.bit(at: index) }
        guard participants & ~holders != 0 else { return }  // all participants have the same version, which is enough
        if holders & ownBit != 0, replica.electorate.isWriteQuorum(holders) {
            // The record is chosen and stored here, so the key is known without a read. Members that lack the record
            // are repaired afterwards.
            return markMayLack(key, of: replica.electorate.everyone & ~holders)
        }
        sync?.unsettled.insert(key)
        if turn.store.prefetch(key, value: true), case .found(let own) = turn.store.record(of: key), own.version == best
        {
            settle(key, own, holders: holders, of: &replica, in: &turn)
        } else {
            query(key, of: &replica, in: &turn)
        }
    }

    // MARK: - Completing the sync

    mutating func settledInSync(_ key: Key, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard sync != nil, sync?.unsettled.remove(key) != nil, sync?.isComparing == false else { return }
        compareListed(of: &replica, in: &turn)
        comparePages(of: &replica, in: &turn)
        completeIfSettled(of: &replica, in: &turn)
    }

    mutating func completeIfSettled(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard let sync, sync.isWalked, !sync.isComparing, sync.unsettled.isEmpty else { return }
        self.sync = nil
        // The participants now have the same records, except where `markMayLack` recorded a difference.
        complete(of: &replica, in: &turn)
    }

    private mutating func complete(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard !isComplete else { return }
        knownKeys.complete()
        replica.recent.complete()
        turn.output.statusChanged = true
        releaseReads(in: &turn)
    }

    mutating func tickSync(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard let sync else { return }
        let isDue = turn.now >= sync.sentAt + replica.settings.retransmit
        if !sync.isWalked, isDue {
            self.sync?.sentAt = turn.now
            requestRecentVersions(of: &replica, in: &turn)
            if sync.isWalking { requestPages(of: &replica, in: &turn) }
        }
        guard isDue || sync.isWalked else { return }
        // If resolving a key was abandoned, after a rejected write or a lost query, the key is queried again.
        for key in sync.unsettled.sorted().prefix(replica.settings.syncWindow)
        where !proposals.isInFlight(key) && copies[key] == nil && !isLocked(key) {
            query(key, of: &replica, in: &turn)
        }
    }
}
