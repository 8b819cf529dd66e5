import KVProtocols

/// A node's state for one partition, regardless of its role: durable state, quorums and recent changes. The member's
/// and the leader's rules share it.
struct ReplicaState: Sendable {
    let localNode: NodeID
    let settings: MachineSettings
    /// The quorum sizes for memberships without sizes of their own.
    var policy: ReplicationPolicy
    /// A copy of the state in the store, because every message is checked against it.
    var state: PartitionState
    var electorate: Electorate
    var recentChanges: RecentChanges
    var logTransfer: LogTransfer
    var integrity: Integrity
    var monitor: SafetyMonitor
    /// The versions that the leader has its followers verify; empty unless this node leads. They are kept here because
    /// every write to the store has to update them.
    var claims = VersionClaims()
    /// The backup scans; empty unless this node leads. They are kept here because every write to the store has to
    /// update them.
    var backups = BackupScans()
    /// Whether this node, when it leads, has a second replica confirm versions.
    var verifiesReads = false
    /// The number of `VersionClaim`s whose versions differed from this replica's although the digests agreed.
    var claimMismatchCount: UInt64 = 0
    /// The peers whose connection closed, in ascending order.
    private(set) var disconnectedPeers: [NodeID] = []
    /// Whether this node, when it leads, may start to repair a member.
    var mayBeginRepair = true
    /// Whether no client requests would have to wait behind a repair's copies.
    var hasNoClientLoad = false
    /// Whether the disk is full, so that storing records may take a long time.
    var diskIsFull = false
    /// The nodes whose disks are full.
    var fullNodes: [NodeID] = []
    /// The nodes that are shutting down.
    var stoppingNodes: [NodeID] = []
    /// The time until which this node does not try again to transfer its leadership because of a full disk or a
    /// quarantine.
    var nextTransferAllowedAt: UInt64 = 0
    /// The membership epoch in which this node last resigned because of `mustPostponeMove`.
    var epochWithoutSpaceForMove: UInt64?
    private var lastSyncRound: UInt64 = 0
    private var lastQueryRound: UInt64 = 0

    init(node: NodeID, policy: ReplicationPolicy, settings: MachineSettings, store: some ReplicaStore) {
        localNode = node
        self.policy = policy
        self.settings = settings
        state = store.state
        electorate = Electorate(store.state.membership, policy: policy)
        integrity = Integrity(rangeKeys: settings.rangeKeys, store: store)
        monitor = SafetyMonitor(store.state)
        logTransfer = LogTransfer(promised: store.state.promised)
        recentChanges = RecentChanges(
            capacity: settings.recentChanges,
            lastChanges: store.lastChanges(limit: max(settings.recentChanges, RecentChanges.minimumRememberedCount)),
            // The version after which the list of recent changes is complete. An empty member has no such version,
            // because it may have joined after many changes. For a member with records, the version is at least the
            // start of the ballot that it last promised, because it may have missed changes.
            highestVersion: store.digest == PartitionDigest()
                ? nil : max(store.highestVersion, Version(ballot: state.promised, sequence: 0)))
    }

    var isMember: Bool { state.membership.contains(localNode) }
    var ownBit: Electorate.Set { electorate.bit(of: localNode) }
    /// Whether this node should lead only when no other member does.
    var avoidsLeading: Bool { diskIsFull || stoppingNodes.contains(localNode) || integrity.isQuarantined }

    /// Whether other members should run for election first. A node with a full disk defers only if another member has
    /// free space. An added member that lacked space defers, or two such members could succeed each other forever.
    var defersElection: Bool {
        stoppingNodes.contains(localNode) || integrity.isQuarantined
            || epochWithoutSpaceForMove == state.membership.epoch
            || diskIsFull && membersWithSpace & ~electorate.bit(of: localNode) != 0
    }
    var isSoleReplica: Bool { electorate.nodes.count == 1 }

    /// The members that can be reached, this node included.
    var reachable: Electorate.Set {
        var set = electorate.allNodes
        for node in disconnectedPeers { set &= ~electorate.bit(of: node) }
        return set
    }

    /// Marks a peer as disconnected. Returns whether it was connected until now.
    mutating func markDisconnected(_ node: NodeID) -> Bool {
        guard node != localNode, !disconnectedPeers.contains(node) else { return false }
        disconnectedPeers.append(node)
        disconnectedPeers.sort()
        return true
    }

    mutating func markConnected(_ node: NodeID) { disconnectedPeers.removeAll { $0 == node } }

    /// The rejection to return if too few members are reachable; `nil` if there are enough.
    func quorumRejection(isWrite: Bool) -> OperationRejection? {
        let reachable = disconnectedPeers.isEmpty ? electorate.allNodes : reachable
        if isWrite, !electorate.isWriteQuorum(reachable) {
            return .noQuorum(reachable: electorate.memberCount(reachable), required: electorate.writeQuorumSize)
        }
        guard electorate.isReadQuorum(reachable) else {
            return .noQuorum(reachable: electorate.memberCount(reachable), required: electorate.readQuorumSize)
        }
        return nil
    }

    /// Whether a write must be rejected for lack of disk space. The disks may have filled up since the write was
    /// admitted.
    func lacksSpace(for key: Key, value: [UInt8]?) -> Bool {
        guard !fullNodes.isEmpty, let value, !ReclaimNote.matches(key, value) else { return false }
        return fullNodes.contains(localNode) || !hasQuorumWithSpace
    }

    /// Whether a new leader must postpone storing an earlier leader's writes for lack of disk space. Those writes would
    /// block the journal, which all partitions share, and so would also block the deletes that could free space.
    func mustPostponeWrites(bytes: @autoclosure () -> Int, store: some ReplicaStore) -> Bool {
        fullNodes.contains(localNode) ? !store.canStoreOnFullDisk(bytes: bytes()) : store.awaitsFlush && bytes() > 0
    }

    /// Whether a leader must not store a record that it lacks, because a move is adding this node and has used up the
    /// space for new replicas. A follower drops copies under the same condition.
    func mustPostponeMove(bytes: Int, store: some ReplicaStore) -> Bool {
        state.membership.withoutFullAddedMembers([localNode]) != nil && !store.hasSpaceForMove(bytes: bytes)
    }

    var hasQuorumWithSpace: Bool { electorate.isWriteQuorum(membersWithSpace) }

    private var membersWithSpace: Electorate.Set { fullNodes.reduce(reachable) { $0 & ~electorate.bit(of: $1) } }

    /// The next round number for a request for recent versions, a page of a walk, or a page of copies.
    mutating func newSyncRound() -> UInt64 {
        lastSyncRound += 1
        return lastSyncRound
    }

    /// The next round number for a query of a single key.
    mutating func newQueryRound() -> UInt64 {
        lastQueryRound += 1
        return lastQueryRound
    }

    // MARK: - Attesting records

    mutating func attest(_ key: Key, is version: Version?, store: some ReplicaStore) -> Integrity.Attestation<Void> {
        integrity.attest(key, is: version, isSoleReplica: isSoleReplica, store: store)
    }

    /// The key's record; `.unreadable` unless `attest` shows that it is the record that this replica stored last.
    mutating func attestedRecord(of key: Key, store: some ReplicaStore) -> LookupResult<Record> {
        let found = store.record(of: key)
        guard found.isDefinite else { return found }
        guard case .intact = attest(key, is: found.value?.version, store: store) else { return .unreadable }
        return found
    }

    /// Whether this replica holds exactly this tombstone, and the key range that contains it matches its checksum. Also
    /// returns `false` if there is no time for the check now.
    ///
    /// The range must be checked because a corrupt backend may have been hiding an older record of the key when the
    /// tombstone was written. That record would still be included in the checksum, and would pass as intact if it
    /// reappeared after the purge.
    mutating func mayPurge(_ key: Key, _ tombstone: Version, store: some ReplicaStore) -> Bool {
        guard store.hasTimeInTurn, integrity.isCached(key) || store.hasTimeForScans else { return false }
        guard store.hasTombstone(key, tombstone), case .intact = attest(key, is: tombstone, store: store) else {
            return false
        }
        return true
    }

    /// Whether this replica confirms a leader's claim. If the digests agree but the versions differ, one of the two
    /// backends is wrong, so this replica attests its own records.
    mutating func confirms(_ claim: VersionClaim, store: some ReplicaStore) -> Bool {
        guard !integrity.isQuarantined else { return false }
        let localClaim = VersionClaim(claim.keys, store: store)
        guard localClaim.buckets == claim.buckets else { return false }
        guard localClaim.versions != claim.versions else { return true }
        claimMismatchCount += 1
        for key in claim.keys.prefix(256) { _ = attestedRecord(of: key, store: store) }
        return false
    }

    // MARK: - Messages

    /// The header of this node's messages, both as a follower and as the leader. A leader's ballot is always its own
    /// promise.
    var header: Header {
        Header(epoch: state.membership.epoch, ballot: state.promised, purgeEpoch: state.purgeEpoch)
    }

    func send(_ message: Message, to node: NodeID, in turn: inout Turn<some ReplicaStore>) {
        turn.send(message, to: node, header)
    }

    /// Sends a message to the reachable members of `set`, except this node.
    @inline(__always)  // The compiler then knows the kind of message, and copies and checks it more cheaply.
    func sendToOthers(
        _ message: Message, among set: Electorate.Set = .max, header: Header? = nil,
        in turn: inout Turn<some ReplicaStore>
    ) {
        let header = header ?? self.header
        for (index, node) in electorate.nodes.enumerated()
        where set & Electorate.bit(at: index) != 0 && node != localNode && !disconnectedPeers.contains(node) {
            turn.send(message, to: node, header)
        }
    }

    func reject(
        _ reason: Rejection.Reason, to node: NodeID, _ header: Header, in turn: inout Turn<some ReplicaStore>
    ) {
        let rejection = Rejection(
            reason: reason, promised: state.promised, epoch: state.membership.epoch, purgeEpoch: state.purgeEpoch)
        turn.send(.rejected(rejection), to: node, header)
    }
}
