public import KVProtocols

/// The replication protocol for one partition on one node, as a pure state machine. It implements the rules in
/// docs/maintainers/protocol.md.
///
/// All durable state is in the store, so discarding the machine loses only its role and its waiting operations. Time,
/// randomness and completions are inputs, so the same inputs give the same outputs. Not safe for concurrent use: one
/// thread steps it.
public struct PartitionMachine: Sendable {
    var replica: ReplicaState
    /// The presumed leader, possibly this node. It is used for routing, never for safety.
    public internal(set) var leader: NodeID?
    /// The leader's state, while this node leads.
    var leadership: Leadership?
    /// The state of the candidacy, while this node tries to become leader.
    var candidacy: Candidacy?
    /// How many of this node's candidacies have timed out waiting for promises since it last knew a leader.
    var timedOutCandidacyCount: Int = 0
    /// The lowest membership epoch that this machine accepts; see `Input.fence`.
    public var fence: UInt64 = 0
    /// A newer membership that this follower has received but not adopted, and the time until which the follower waits
    /// for its leader to switch to that membership.
    var pendingMembership: (membership: Membership, until: UInt64)?

    var random: SplitMix64
    /// The time of the last contact with a live leader.
    var lastLeaderContactAt: UInt64
    /// When to request pre-votes, unless there is contact with a leader before then.
    var nextElectionAt: UInt64
    /// The highest ballot counter in any message so far.
    var highestSeenCounter: UInt64
    /// The highest ballot or epoch that is accepted from a peer.
    var counterCeiling: UInt64 = CounterRange.plausibleLimit
    /// The later of two times: when this node last asked the leader to transfer leadership to it, and when it last
    /// learned of a new leader.
    var leadershipRequestedAt: UInt64
    /// This node's most recently ended leadership; `nil` if there is none, or if that leadership left the tombstone of
    /// an expired key uncommitted.
    package private(set) var lastEndedLeadership: EndedLeadership?

    /// Whether this node, when it leads, has a second replica confirm the versions of the records that it reads.
    public var verifiesReads: Bool {
        get { replica.verifiesReads }
        set { replica.verifiesReads = newValue }
    }

    /// The nodes whose disks are full. A leader does not transfer leadership to them. The leader rejects queued writes
    /// that store a value if its own disk is full, or if a write quorum would need one of these nodes. No safety rule
    /// depends on this list.
    package var fullNodes: [NodeID] {
        get { replica.fullNodes }
        set { replica.fullNodes = newValue }
    }

    /// Creates a machine from the state in `store`.
    /// - Parameter seed: must differ per node and partition, so that their back-offs differ.
    public init(
        node: NodeID, policy: ReplicationPolicy, settings: MachineSettings, seed: UInt64, now: UInt64,
        store: some ReplicaStore
    ) {
        replica = ReplicaState(node: node, policy: policy, settings: settings, store: store)
        random = SplitMix64(seed: seed)
        lastLeaderContactAt = now
        nextElectionAt = now
        highestSeenCounter = replica.state.promised.counter
        leadershipRequestedAt = now
        scheduleElection(now: now, isFirstAttempt: true)
    }

    /// Applies the protocol's rules to one input. Cost: O(1) and a few lookups in the store, except for `.tick`
    /// (bounded by the pending work) and inputs that process one page of a key-by-key comparison of replicas (bounded
    /// by the page size).
    public mutating func step(_ input: Input, in turn: inout Turn<some ReplicaStore>) {
        let firstVote: Int = turn.output.afterPersist.count
        apply(input, in: &turn)
        if !replica.monitor.isRoutine(replica.header, firstVote: firstVote, in: turn.output) {
            replica.monitor.checkStep(replica.header, leading: leadingBallot, firstVote: firstVote, in: &turn)
        }
        guard let violation = turn.output.violation else { return }
        turn.output.removeAll()
        turn.output.violation = violation
    }

    @inline(__always)
    private mutating func apply(_ input: Input, in turn: inout Turn<some ReplicaStore>) {
        switch input {
        case .message(let from, let header, let message):
            receive(message, header, from: from, in: &turn)
        case .operation(let id, let operation, let wallTime):
            if leadership == nil {
                let rejection: OperationRejection =
                    candidacy?.phase == .preparing ? .electing : .notLeader(leader: leader)
                turn.respond(id, .rejected(rejection))
            }
            leadership?.submit(id, operation, wallMilliseconds: wallTime, of: &replica, in: &turn)
        case .cancelAll(let ids):
            leadership?.cancel(ids, electorate: replica.electorate, in: &turn)
        case .membership(let membership):
            handleMembership(membership, in: &turn)
        case .fence(let epoch):
            raiseFence(to: epoch)
        case .versionFloor(let counter):
            raiseBallot(to: counter, in: &turn)
        case .policy(let policy):
            adopt(policy: policy, in: &turn)
        case .peerLost(let node):
            handlePeerDisconnect(node, in: &turn)
        case .peerBack(let node):
            replica.markConnected(node)
            if replica.electorate.index(of: node) != nil { leadership?.resendSoon() }
        case .corruptRecord(let key):
            // A leader restores the key's record from its peers immediately, as if a client had requested the key. A
            // follower need not do anything, because its digest differs and its leader compares digests. A sole replica
            // has no peer to query.
            guard leadership != nil, replica.electorate.nodes.count > 1,
                case .corrupt = turn.store.record(of: key)
            else { return }
            leadership?.handleCorruptRecord(key, of: &replica, in: &turn)
        case .corrupt:
            replica.integrity.markCorrupt(store: turn.store)
        case .beginIntegrityCheck(let isUrgent):
            replica.integrity.beginIntegrityCheck(isUrgent: isUrgent)
        case .continueIntegrityCheck:
            replica.integrity.step(store: turn.store)
        case .prefetched:
            leadership?.resumeReads(of: &replica, in: &turn)
        case .disk(let isFull):
            replica.diskIsFull = isFull
        case .leaving(let nodes):
            replica.stoppingNodes = nodes
        case .repair(let isAllowed, let hasNoClientLoad):
            replica.mayBeginRepair = isAllowed
            replica.hasNoClientLoad = hasNoClientLoad
        case .tick:
            tick(in: &turn)
        case .turnEnd:
            // `awaitsTurnEnd` must cover everything that is done here.
            leadership?.wakeOperationsOnReleasedKeys(of: &replica, in: &turn)
            leadership?.sendConfirmIfRequested(of: &replica, in: &turn)
        case .releaseCommits:
            leadership?.releaseCommits(of: &replica, in: &turn)
            if leadership?.isDrainedForStepDown == true { stepDownIfDrained(in: &turn) }
        case .resign:
            resign(in: &turn)
        }
        if replica.integrity.saveQuarantineIfChanged(in: &turn.store) {
            replica.nextTransferAllowedAt = 0
            turn.output.statusChanged = true
        }
    }

    private mutating func tick(in turn: inout Turn<some ReplicaStore>) {
        replica.resolveReplacedVersions(store: &turn.store)
        replica.integrity.dropCache()
        replica.backups.dropIdle(now: turn.now)
        if isQuarantined, !isMember, !replica.state.membership.isJoint, replica.state != .empty {
            // Records have reappeared in a partition that this node has left. They are wiped here, because no rebuild
            // would remove them.
            replica.wipe(store: &turn.store)
            turn.output.statusChanged = true
        }
        adoptPendingMembership(in: &turn)
        tickElection(in: &turn)
        guard let confirmedAt = leadership?.confirmation.confirmedAt else { return }
        if turn.now >= confirmedAt + 2 * replica.settings.electionTimeout {
            // No quorum follows this leader. It resigns, so that clients get a response and a better connected member
            // can run for election.
            return resign(in: &turn)
        }
        // This leader could transfer leadership only after its sync, but has no disk space for the records that the
        // sync must store. It resigns, so that a member with free space is elected.
        if leadership?.lacksDiskSpaceForSync == true, fullNodes.contains(replica.localNode), replica.hasQuorumWithSpace
        {
            return resign(in: &turn)
        }
        // Every quorum of a move includes a previous member, which can lead without storing a new replica.
        if leadership?.lacksSpaceForMove == true {
            replica.epochWithoutSpaceForMove = replica.state.membership.epoch
            return resign(in: &turn)
        }
        leadership?.lacksDiskSpaceForSync = false
        leadership?.tick(of: &replica, in: &turn)
        stepDownIfDrained(in: &turn)
    }

    /// Adopts a new replication policy. A leader that used the old policy's quorum sizes resigns, because records that
    /// it considered chosen may not be chosen under the new sizes.
    private mutating func adopt(policy: ReplicationPolicy, in turn: inout Turn<some ReplicaStore>) {
        guard policy != replica.policy else { return }
        replica.policy = policy
        guard replica.state.membership.quorum == nil else { return }
        resign(in: &turn)
        replica.electorate = Electorate(replica.state.membership, policy: policy)
    }

    private mutating func handlePeerDisconnect(_ node: NodeID, in turn: inout Turn<some ReplicaStore>) {
        guard replica.markDisconnected(node), replica.electorate.index(of: node) != nil else { return }
        if leadership != nil {
            leadership?.handleDisconnect(node, of: &replica, in: &turn)
        } else if leader == node {
            leader = nil
            turn.output.statusChanged = true
            scheduleElection(now: turn.now, isFirstAttempt: true)
            adoptPendingMembership(in: &turn)
        }
    }

    // MARK: - Stepping down

    /// Ends this node's leadership or candidacy. Writes that were proposed but not chosen get the outcome `unknown`,
    /// and all other operations are rejected.
    mutating func stepDown(in turn: inout Turn<some ReplicaStore>) {
        candidacy = nil
        guard let leadership else { return }
        self.leadership = nil
        let end = EndedLeadership(ballot: leadership.ballot, epoch: replica.state.membership.epoch)
        lastEndedLeadership = leadership.expirations.isEmpty ? end : nil
        leadership.saveLogForNextLeader(of: &replica)
        replica.claims = VersionClaims()
        replica.backups = BackupScans()
        if leader == replica.localNode { leader = nil }
        turn.output.statusChanged = true
        leadership.failPendingOperations(.notLeader(leader: leader), electorate: replica.electorate, in: &turn)
    }

    /// Steps down and notifies the other members, so that they need not wait for a timeout.
    mutating func resign(in turn: inout Turn<some ReplicaStore>) {
        // Held writes have their quorum, so their clients need not get an unknown outcome.
        leadership?.holds.intact = []
        leadership?.releaseCommits(of: &replica, in: &turn)
        if leadership != nil { replica.sendToOthers(.resigned, in: &turn) }
        stepDown(in: &turn)
        let timeout = replica.settings.electionTimeout
        nextElectionAt = turn.now + timeout + random.below(timeout)
    }
}
