import KVProtocols

/// An attempt to become leader.
struct Candidacy: Sendable {
    enum Phase: Sendable { case preVoting, preparing }

    var phase: Phase
    var ballot: Ballot
    /// Whether the previous leader has agreed to this election, so that members vote despite recent contact with it.
    var isForced: Bool
    /// The members that granted a pre-vote.
    var preVotes: Electorate.Set = 0
    /// The members that have promised.
    var promises: Electorate.Set = 0
    /// The digest of each member in `promises` at the time of its promise, by member index.
    var digests: [Int: PartitionDigest] = [:]
    /// The transaction records that came with the promises, by member index.
    var transactionRecords: [Int: LookupResult<Register>] = [:]
    var sentAt: UInt64
    var timesOutAt: UInt64
}

/// Rule 1 of the replication protocol: becoming the leader. A member without contact with a leader first requests
/// pre-votes, which change no state. Once a read quorum (R members of each member set) has granted them, the member
/// durably raises its ballot and requests promises.
extension PartitionMachine {
    /// Schedules the next request for pre-votes.
    /// - Parameter isFirstAttempt: whether this is the first attempt, for example after a leader has failed. The
    ///   members then try in order of preference, a short time apart, so that competing candidates are rare. Later
    ///   attempts follow after a random fraction of the election timeout.
    mutating func scheduleElection(now: UInt64, isFirstAttempt: Bool) {
        if isFirstAttempt {
            let reachable = replica.electorate.nodes.filter { !replica.disconnectedPeers.contains($0) }
            let rank = UInt64(reachable.firstIndex(of: replica.localNode) ?? reachable.count)
            nextElectionAt = now + rank * 40 + random.below(10)
        } else {
            nextElectionAt = now + 50 + random.below(replica.settings.electionTimeout / 2)
        }
    }

    mutating func tickElection(in turn: inout Turn<some ReplicaStore>) {
        guard leadership == nil, replica.isMember else { return }
        if let candidacy {
            if turn.now >= candidacy.timesOutAt {
                self.candidacy = nil
                if candidacy.phase == .preparing { timedOutCandidacyCount += 1 }
                scheduleElection(now: turn.now, isFirstAttempt: false)
            } else if turn.now >= candidacy.sentAt + replica.settings.retransmitTimeout / 2 {
                self.candidacy?.sentAt = turn.now
                resendElectionRequests(candidacy, in: &turn)
                prepareIfPreVoteWon(in: &turn)
            }
        } else if turn.now >= nextElectionAt + (replica.defersElection ? 2 * replica.settings.electionTimeout : 0) {
            requestPreVotes(isForced: false, in: &turn)
        } else {
            requestLeadershipIfPreferred(in: &turn)
        }
    }

    /// The header of a candidate's messages. It contains the ballot that the candidate proposes, which may be higher
    /// than its promise.
    private var candidateHeader: Header {
        Header(
            epoch: replica.state.membership.epoch, ballot: candidacy?.ballot ?? replica.state.promised,
            purgeEpoch: replica.state.purgeEpoch)
    }

    private mutating func requestPreVotes(isForced: Bool, in turn: inout Turn<some ReplicaStore>) {
        if leader != nil {
            leader = nil
            turn.output.statusChanged = true
        }
        candidacy = Candidacy(
            phase: .preVoting, ballot: nextBallot, isForced: isForced, preVotes: replica.ownBit, sentAt: turn.now,
            timesOutAt: turn.now + replica.settings.electionTimeout)
        replica.sendToOthers(.preVote(replica.state.membership, isForced: isForced), header: candidateHeader, in: &turn)
        prepareIfPreVoteWon(in: &turn)
    }

    private var nextBallot: Ballot {
        Ballot(counter: max(highestSeenCounter, replica.state.promised.counter) + 1, node: replica.localNode)
    }

    /// How long a candidate waits for promises. The timeout doubles with each candidacy that timed out, so that
    /// elections also complete on slow disks and links.
    private var promiseTimeout: UInt64 { replica.settings.electionTimeout << min(timedOutCandidacyCount, 5) }

    private mutating func prepareIfPreVoteWon(in turn: inout Turn<some ReplicaStore>) {
        guard let candidacy, candidacy.phase == .preVoting,
            replica.electorate.isReadQuorum(candidacy.preVotes)
        else { return }
        // If the read quorum is small, other members may still be in contact with a leader, so they get a short time to
        // reject the pre-vote.
        let hasWaitedForRejections =
            turn.now + replica.settings.electionTimeout >= candidacy.timesOutAt + replica.settings.retransmitTimeout
        let reachable = replica.reachable
        guard
            hasWaitedForRejections || replica.electorate.isMajority(candidacy.preVotes)
                || candidacy.preVotes & reachable == reachable
        else { return }
        prepare(isForced: candidacy.isForced, in: &turn)
    }

    /// Raises the ballot and requests promises. The candidate's own promise is durable before any other node sees the
    /// ballot, so a restarted process cannot reuse it.
    mutating func prepare(isForced: Bool, in turn: inout Turn<some ReplicaStore>) {
        guard replica.isMember else { return }
        let ballot = nextBallot
        highestSeenCounter = ballot.counter
        replica.logTransfer.beginElection(ballot, under: replica.state.membership)
        replica.promise(ballot, store: turn.store)
        turn.store.save(replica.state)
        candidacy = Candidacy(
            phase: .preparing, ballot: ballot, isForced: isForced, sentAt: turn.now,
            timesOutAt: turn.now + promiseTimeout)
        for node in replica.electorate.nodes
        where !replica.disconnectedPeers.contains(node) || node == replica.localNode {
            let message: Message =
                node == replica.localNode
                ? .promised(turn.store.digest, turn.store.register)
                : .prepare(replica.state.membership, isForced: isForced)
            turn.sendWhenDurable(message, to: node, replica.header)
        }
    }

    private func resendElectionRequests(_ candidacy: Candidacy, in turn: inout Turn<some ReplicaStore>) {
        let membership = replica.state.membership
        switch candidacy.phase {
        case .preVoting:
            replica.sendToOthers(
                .preVote(membership, isForced: candidacy.isForced), among: ~candidacy.preVotes, header: candidateHeader,
                in: &turn)
        case .preparing:
            // The candidate's own promise must be durable before any other node sees the ballot. The `promised` message
            // that it sends to itself proves that, because the message is delivered only once the promise is on disk.
            guard candidacy.promises & replica.ownBit != 0 else { return }
            replica.sendToOthers(
                .prepare(membership, isForced: candidacy.isForced), among: ~candidacy.promises, in: &turn)
        }
    }

    // MARK: - Responses

    mutating func handlePreVoteGrant(by from: NodeID, _ header: Header, in turn: inout Turn<some ReplicaStore>) {
        guard let current = candidacy, current.ballot == header.ballot else { return }
        guard current.phase == .preVoting else {
            // The member's promise is still in transit: either this grant is late, or the member sent it to announce a
            // promise that is slow to transmit because it carries a large transaction record. Keep waiting, because a
            // new ballot would only restart the transmission.
            let deadline = turn.now + promiseTimeout
            candidacy?.timesOutAt = max(current.timesOutAt, deadline)
            return
        }
        candidacy?.preVotes |= replica.electorate.bit(of: from)
        prepareIfPreVoteWon(in: &turn)
    }

    mutating func handlePromise(
        _ digest: PartitionDigest, _ register: LookupResult<Register>, by index: Int, _ header: Header,
        in turn: inout Turn<some ReplicaStore>
    ) {
        if leadership?.ballot == header.ballot {
            leadership?.handleTransactionRecord(register, by: index, of: &replica, in: &turn)
            leadership?.handleLatePromise(digest, by: index, of: &replica, in: &turn)
            return
        }
        guard candidacy?.phase == .preparing, candidacy?.ballot == header.ballot,
            replica.state.promised == header.ballot
        else { return }
        candidacy?.promises |= Electorate.bit(at: index)
        candidacy?.digests[index] = digest
        candidacy?.transactionRecords[index] = register
        // The candidate's own promise is required. Otherwise its own digest would be missing from the comparison of
        // digests.
        guard let candidacy, replica.electorate.isReadQuorum(candidacy.promises),
            candidacy.promises & replica.ownBit != 0
        else { return }
        becomeLeader(candidacy, in: &turn)
    }

    private mutating func becomeLeader(_ candidacy: Candidacy, in turn: inout Turn<some ReplicaStore>) {
        (self.candidacy, timedOutCandidacyCount) = (nil, 0)
        replica.monitor.checkElection(candidacy, of: replica.localNode, in: replica.electorate, &turn)
        leadership = Leadership(candidacy, of: replica, in: turn)
        leadership?.beginProvisionalChangeLog(of: &replica)
        leader = replica.localNode
        // A move that only removes members copies nothing, so only an integrity check can prove that an intact replica
        // remains.
        if replica.state.membership.isShrinking { replica.integrity.beginIntegrityCheck(isUrgent: true) }
        turn.output.statusChanged = true
        for (index, register) in candidacy.transactionRecords.sorted(by: { $0.key < $1.key }) {
            leadership?.handleTransactionRecord(register, by: index, of: &replica, in: &turn)
        }
        leadership?.confirmation.requestRound()
        leadership?.sendConfirmIfRequested(of: &replica, in: &turn)
        leadership?.startSyncIfPossible(of: &replica, in: &turn)
    }

    /// Handles a member's rejection of a message that this node sent as a candidate or leader.
    mutating func handleRejection(
        _ rejection: Rejection, by from: NodeID, _ header: Header, in turn: inout Turn<some ReplicaStore>
    ) {
        highestSeenCounter = max(highestSeenCounter, rejection.promised.counter)
        guard header.epoch == replica.state.membership.epoch else { return }
        switch rejection.reason {
        case .membership:
            turn.send(.install(replica.state.membership), to: from, self.candidateHeader)
        case .purgeEpoch:
            if rejection.purgeEpoch > replica.state.purgeEpoch {
                replica.state.purgeEpoch = rejection.purgeEpoch
                turn.store.save(replica.state)
            }
            leadership?.resendSoon()
        case .ballot:
            // A member rejects a delayed pre-vote request if it has since promised the ballot in that request. Ignore
            // such a rejection.
            guard rejection.promised > header.ballot || candidacy?.phase == .preVoting else { break }
            if let candidacy, candidacy.ballot == header.ballot {
                self.candidacy = nil
                scheduleElection(now: turn.now, isFirstAttempt: false)
            } else if leadership?.ballot == header.ballot {
                // One member promised a higher ballot. This leader may still have a quorum, but that member accepts its
                // messages again only after a re-election with an even higher ballot.
                scheduleStepDown(.reelection, in: &turn)
            }
        case .leaderAlive:
            if candidacy?.ballot == header.ballot {
                self.candidacy = nil
                let timeout = replica.settings.electionTimeout
                nextElectionAt = turn.now + timeout / 2 + random.below(timeout)
            }
        case .storage:
            guard leadership?.ballot == header.ballot, let index = replica.electorate.index(of: from) else { break }
            leadership?.handleAbstention(index, of: &replica, in: &turn)
        }
    }
}
