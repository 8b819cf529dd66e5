import KVProtocols

/// The state of a partition's leader, from its election until it steps down. This state is in memory only, and the next
/// leader can reconstruct all of it.
///
/// The leader's rules are in the files `Leadership+…`. `handleResponse` dispatches each response to its rule, and
/// `tick` does the work that depends on time.
struct Leadership: Sendable {
    let ballot: Ballot
    let electedAt: UInt64
    /// This node's bit in an `Electorate.Set`.
    let ownBit: Electorate.Set
    /// The plan to step down as soon as nothing is in flight; `nil` if there is no such plan.
    var plannedStepDown: PlannedStepDown?
    /// Whether the planned step-down is delayed until its deadline, even if nothing is in flight; see
    /// `PartitionMachine.delayStepDown`.
    var isStepDownDelayed = false
    /// Whether, since the last tick, the leader has had to postpone storing an earlier leader's writes or transactions
    /// for lack of disk space; see `ReplicaState.mustPostponeWrites`.
    var lacksDiskSpaceForSync = false
    /// Whether this leader could not store a record because of `ReplicaState.mustPostponeMove`.
    var lacksSpaceForMove = false
    /// The confirmation round whose responses show which members could take over from this node, and the time at which
    /// the round was requested.
    var successorPoll: (round: UInt64, at: UInt64)?

    var proposals = Proposals()
    var holds = CommitHolds()
    /// The expired records whose tombstones are not committed yet, by sequence number. No protocol decision depends on
    /// them.
    var expirations: [UInt64: Expiration] = [:]
    var waiters = WaitingOperations()
    var keyReservation = KeyReservation()
    var confirmation: ConfirmationRounds
    /// Selects the followers that get each confirmation round.
    var routing = RoundRouting()

    // The state for learning each key's chosen record.
    /// This node's digest at the time of its own promise, before any write under this ballot.
    let digestAtElection: PartitionDigest
    var knownKeys = KnownKeys()
    var queries: [Key: KeyQuery] = [:]
    /// The other members' responses to queries, by round.
    var queryResponses = ResponseProgress()
    /// The chosen records that are being copied to every member set during a move.
    var copiesForMove: [Key: KeyCopy] = [:]
    var sync: Sync?

    // The progress of the other members.
    var peers: [PeerProgress]
    var repair: Repair?
    var digestsComparedAt: UInt64
    var localDiskWait = LocalDiskWait()
    var commitDelay = CommitDelay()

    var transactions = Transactions()
    var tombstones: TombstonePurger

    /// The change log, which exists while the partition is being watched.
    var changeLog: ChangeLog?

    /// Creates a leader from the promises of a read quorum, each with that member's digest.
    init(_ candidacy: Candidacy, of replica: ReplicaState, in turn: Turn<some ReplicaStore>) {
        let memberCount = replica.electorate.nodes.count
        ballot = candidacy.ballot
        ownBit = replica.ownBit
        digestAtElection =
            replica.electorate.index(of: replica.localNode).flatMap { candidacy.digests[$0] } ?? turn.store.digest
        electedAt = turn.now
        confirmation = ConfirmationRounds(memberCount: memberCount, now: turn.now)
        peers = [PeerProgress](repeating: PeerProgress(), count: memberCount)
        tombstones = TombstonePurger(ballot: candidacy.ballot, now: turn.now)
        digestsComparedAt = turn.now
        transactions.maximumBytes = replica.settings.maximumTransactionBytes
        for (index, digest) in candidacy.digests {
            peers[index].recordPromise(digest, differing: digestAtElection.differing(from: digest))
        }
    }

    /// A planned end of this leadership, which takes effect as soon as nothing is in flight.
    struct PlannedStepDown: Sendable {
        enum Reason: Sendable {
            case membershipChange(Membership)
            case reelection
            case transfer(NodeID)
        }

        var reason: Reason
        let deadline: UInt64
    }

    /// Whether this leader plans to step down and all its proposals are chosen. A drained leader sends no further
    /// messages.
    var isDrainedForStepDown: Bool { plannedStepDown != nil && proposals.unchosenCount == 0 }

    var knowsAllKeys: Bool { knownKeys.isComplete }

    // MARK: - Events

    /// Handles a response from a member that accepts this leader's ballot.
    mutating func handleResponse(
        _ response: Message, by index: Int, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        switch response {
        case .accepted(let sequence):
            peers[index].ackProgress.recordResponse(sequence, now: turn.now)
            handleAccepted(sequence, by: index, of: &replica, in: &turn)
        case .applied(let sequences):
            for sequence in sequences.clamped(to: proposals.retained) {
                peers[index].ackProgress.recordResponse(sequence, now: turn.now)
                handleAccepted(sequence, by: index, of: &replica, in: &turn)
            }
        case .confirmed(let round):
            handleConfirmation(round, isVerified: false, by: index, of: &replica, in: &turn)
        case .verified(let round):
            replica.claims.confirm(round)
            handleConfirmation(round, isVerified: true, by: index, of: &replica, in: &turn)
        case .queryResult(let round, let key, let record):
            handleQueryResponse(round, key, record, by: index, of: &replica, in: &turn)
        case .copied(let key, let version):
            handleCopied(key, version, by: index, of: &replica, in: &turn)
            // If the copied record is a write of this leader, the acknowledgement also counts for the write's proposal,
            // which is still in flight to that member.
            if version.ballot == ballot { handleAccepted(version.sequence, by: index, of: &replica, in: &turn) }
        case .copiedAll(let round):
            peers[index].resendWindow.recordResponse()
            guard let copied = repair?.acknowledgeCopies(round, by: index, now: turn.now) else { return }
            for entry in copied where entry.version.ballot == ballot {
                handleAccepted(entry.version.sequence, by: index, of: &replica, in: &turn)
            }
            if !isDrainedForStepDown { continueRepair(of: &replica, in: &turn) }
        case .walked(let round, let page):
            if sync?.round == round {
                handleSyncPage(page, by: index, of: &replica, in: &turn)
            } else {
                handleRepairPage(round, page, by: index, of: &replica, in: &turn)
            }
        case .recentVersionsFound(let round, let response):
            if sync?.round == round {
                handleRecentVersions(response, by: index, of: &replica, in: &turn)
            } else {
                handleRepairVersions(round, response, by: index, of: &replica, in: &turn)
            }
        case .digested(let round, let digest):
            handleDigest(round, digest, by: index, store: turn.store)
        case .tombstoneHeld(let key, let version, let holds):
            if holds { tombstones.confirm(key, version, by: Electorate.bit(at: index)) }
        default:
            break
        }
    }

    /// Resends requests that have no response, and does a bounded amount of background work.
    mutating func tick(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        if confirmation.isHeartbeatDue(now: turn.now, interval: replica.settings.heartbeatInterval) {
            confirmation.requestRound()
            sendConfirmIfRequested(of: &replica, in: &turn)
        }
        releaseCommits(of: &replica, in: &turn)
        trimProposals(of: replica, now: turn.now)
        resendProposals(of: &replica, in: &turn)
        tickTransactions(of: &replica, in: &turn)
        tickVerification(of: &replica, in: &turn)
        guard !isDrainedForStepDown else { return }
        requestPromises(of: &replica, in: &turn)
        measureLocalDiskWait(now: turn.now)
        commitDelay.tick(firstUncommitted: proposals.firstUnchosen, nextSequence: proposals.nextSequence, now: turn.now)
        resendQueriesAndCopies(of: &replica, in: &turn)
        tickSync(of: &replica, in: &turn)
        startSyncIfPossible(of: &replica, in: &turn)
        tickRepair(of: &replica, in: &turn)
        tickTombstones(of: &replica, in: &turn)
        transferLeadershipIfUnfit(of: &replica, now: turn.now)
        tickChangeLog(now: turn.now)
    }

    /// Continues the work that waited for prefetched reads. The next tick would do the same, only later.
    mutating func resumeReads(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard plannedStepDown == nil else { return }
        wake(.nextTick, of: &replica, in: &turn)
        for key in queries.compactMap({ $0.value.hasOwnResponse ? nil : $0.key }).sorted().prefix(256) {
            respondToOwnQuery(key, of: &replica, in: &turn)
        }
        if sync?.isWalking == true, sync?.isWalkFinished == false {
            requestPages(among: ownBit, of: &replica, in: &turn)
        }
        continueRepair(of: &replica, in: &turn)
    }

    /// Handles the closing of the connection to a member.
    mutating func handleDisconnect(
        _ node: NodeID, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        if let rejection = replica.quorumRejection(isWrite: false) { rejectWaiting(rejection, in: &turn) }
        sendWithheldRounds(of: &replica, in: &turn)
        restartSync(without: node, of: &replica, in: &turn)
    }

    /// Responds to every unfinished operation: with `unknown` if anything was proposed for the operation, and otherwise
    /// with `rejection`.
    func failPendingOperations(
        _ rejection: OperationRejection, electorate: Electorate, in turn: inout Turn<some ReplicaStore>
    ) {
        for sequence in proposals.retained where !proposals.isChosen(sequence) {
            let proposal = proposals[sequence]
            guard let id = proposal.operation else { continue }
            turn.respond(
                id, .unknown(acked: electorate.memberCount(proposal.acks), required: electorate.writeQuorumSize))
        }
        failPendingTransactions(rejection, electorate: electorate, in: &turn)
        for id in waiters.ids { turn.respond(id, .rejected(rejection)) }
    }

    // MARK: - Invariants

    /// Checks each part, and then that the parts agree with each other.
    func checkInvariants(electorate: Electorate) -> [String] {
        let violations = proposals.checkInvariants(electorate: electorate)
        // The remaining checks index into the proposals.
        guard violations.isEmpty else { return violations }
        var check = Invariants()
        check.include(confirmation.checkInvariants(electorate: electorate))
        check.include(knownKeys.checkInvariants())
        check.include(transactions.checkInvariants(proposals: proposals))
        check.include(
            waiters.checkInvariants(
                confirmation: confirmation, unchosen: proposals.firstUnchosen..<proposals.nextSequence))
        check.require(
            holds.heldSequences.sorted()
                == (proposals.firstUnchosen..<proposals.nextSequence).filter { proposals[$0].isHeld },
            else: "the held proposals are not those that wait for their release")
        check.require(!knowsAllKeys || sync == nil, else: "a sync is running although every key is known")
        check.require(knowsAllKeys || repair == nil, else: "a repair is running before every key is known")
        if let owner = keyReservation.owner {
            check.require(waiters.ids.contains(owner), else: "operation \(owner) reserves keys but is not waiting")
        }
        if let next = changeLog?.nextSequence {
            check.require(next >= proposals.retained.lowerBound, else: "a proposal was trimmed before it was logged")
            check.require(next <= proposals.firstUnchosen, else: "the change log contains an unchosen proposal")
        }
        return check.violations
    }
}
