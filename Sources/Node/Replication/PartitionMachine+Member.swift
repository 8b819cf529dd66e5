import KVProtocols

/// How a member handles messages: the fences, which are the checks of a message's epoch, ballot and purge epoch, and
/// the member's side of the numbered rules. Both are defined in docs/maintainers/protocol.md.
extension PartitionMachine {
    /// The amount by which one message can raise `counterCeiling`.
    private static let counterCeilingStep: UInt64 = 1 << 20

    /// Whether the message's ballot counter and epochs are low enough to accept. Accepting a counter just below
    /// `CounterRange.limit` would leave no next value, so counters are limited by `counterCeiling`. A message above the
    /// ceiling raises the ceiling by one step even if the message is rejected. If the peers really are that far ahead,
    /// their resent messages are therefore accepted eventually.
    ///
    /// The codec cannot check this, because it does not know the replica's state, and because it also carries arbitrary
    /// versions from clients.
    private mutating func isPlausible(_ header: Header, _ message: Message) -> Bool {
        var largest = max(header.ballot.counter, header.purgeEpoch, header.epoch)
        switch message {
        case .rejected(let rejection):
            largest = max(largest, rejection.promised.counter, rejection.purgeEpoch, rejection.epoch)
        case .preVote(let membership, _), .prepare(let membership, _), .install(let membership):
            guard membership.isInRange else { return false }
            largest = max(largest, membership.highestEpoch)
        default: break
        }
        guard largest > counterCeiling else { return true }
        guard largest < CounterRange.limit else { return false }
        let highestSeen = max(highestSeenCounter, replica.state.membership.epoch, replica.state.purgeEpoch)
        counterCeiling = min(max(counterCeiling, highestSeen) + Self.counterCeilingStep, CounterRange.limit - 1)
        return largest <= counterCeiling
    }

    mutating func receive(
        _ message: Message, _ header: Header, from: NodeID, in turn: inout Turn<some ReplicaStore>
    ) {
        guard isPlausible(header, message) else { return }
        highestSeenCounter = max(highestSeenCounter, header.ballot.counter)
        switch message {
        // Messages from a candidate.
        case .preVote(let membership, let isForced):
            handlePreVoteRequest(membership, header, from: from, isForced: isForced, in: &turn)
        case .prepare(let membership, let isForced):
            handlePromiseRequest(membership, header, from: from, isForced: isForced, in: &turn)
        // Messages from a leader.
        case .accept, .register, .apply, .copy, .copyAll, .confirm, .verify, .query, .digest, .walk, .recentVersions,
            .tombstone, .purge:
            guard passesFences(header, from: from, in: &turn) else { return }
            replica.logTransfer.follow(header.ballot)
            recordContact(leader: from, in: &turn)
            handleLeaderRequest(message, header, in: &turn)
        case .handOver:
            handleLeadershipOffer(header, from: from, in: &turn)
        case .resigned:
            if leader == from, leadership == nil, header.ballot >= replica.state.promised {
                leader = nil
                turn.output.statusChanged = true
                scheduleElection(now: turn.now, isFirstAttempt: true)
            }
        // Messages from any node.
        case .leadershipRequest:
            handleLeadershipRequest(header, from: from, in: &turn)
        case .install(let membership):
            if leadership == nil, from == leader || header.ballot > replica.state.promised {
                // The leader has already adopted this membership.
                adoptIfNewer(membership, in: &turn)
            } else {
                handleMembership(membership, in: &turn)
            }
        // Responses to a candidate or a leader.
        case .preVoteGranted:
            handlePreVoteGrant(by: from, header, in: &turn)
        case .predecessor(let lastLeaderBallot, let history):
            guard header.epoch == replica.state.membership.epoch else { return }
            replica.logTransfer.receive(lastLeaderBallot, history, from: from, for: header.ballot)
            leadership?.inheritLog(of: &replica)
        case .rejected(let rejection):
            handleRejection(rejection, by: from, header, in: &turn)
        case .promised, .accepted, .applied, .copied, .copiedAll, .confirmed, .verified, .queryResult, .digested,
            .walked,
            .recentVersionsFound,
            .tombstoneHeld:
            guard header.epoch == replica.state.membership.epoch, let index = replica.electorate.index(of: from) else {
                return
            }
            if case .promised(let digest, let register) = message {
                return handlePromise(digest, register, by: index, header, in: &turn)
            }
            guard leadership?.ballot == header.ballot else { return }
            leadership?.handleResponse(message, by: index, of: &replica, in: &turn)
            if leadership?.isDrainedForStepDown == true { stepDownIfDrained(in: &turn) }
        }
    }

    /// Whether the message passes this member's fences. A message with the wrong epoch, or with a lower ballot or purge
    /// epoch, gets a response with this member's state. A higher ballot or purge epoch is saved, and the caller's
    /// response must wait until that is durable.
    private mutating func passesFences(
        _ header: Header, from: NodeID, in turn: inout Turn<some ReplicaStore>
    ) -> Bool {
        // A ballot contains its owner's node ID, and no other node may use the ballot.
        guard header.ballot.node == from else { return false }
        guard header.epoch == replica.state.membership.epoch else {
            if header.epoch < replica.state.membership.epoch {
                turn.send(.install(replica.state.membership), to: from, header)
            } else {
                replica.reject(.membership, to: from, header, in: &turn)
            }
            return false
        }
        guard replica.isMember, replica.electorate.index(of: from) != nil else { return false }
        guard header.ballot >= replica.state.promised else {
            replica.reject(.ballot, to: from, header, in: &turn)
            return false
        }
        guard header.purgeEpoch >= replica.state.purgeEpoch else {
            replica.reject(.purgeEpoch, to: from, header, in: &turn)
            return false
        }
        guard header.ballot > replica.state.promised || header.purgeEpoch > replica.state.purgeEpoch else {
            return true
        }
        if header.ballot > replica.state.promised {
            if from != replica.localNode { stepDown(in: &turn) }
            replica.promise(header.ballot, store: turn.store)
        }
        replica.state.purgeEpoch = header.purgeEpoch
        turn.store.save(replica.state)
        return true
    }

    private mutating func recordContact(leader from: NodeID, in turn: inout Turn<some ReplicaStore>) {
        guard from != replica.localNode else { return }
        (lastLeaderContactAt, timedOutCandidacyCount) = (turn.now, 0)
        if candidacy?.phase == .preVoting { candidacy = nil }
        let timeout = replica.settings.electionTimeout
        nextElectionAt = turn.now + timeout + random.below(timeout / 2)
        if leader != from {
            leader = from
            leadershipRequestedAt = turn.now
            turn.output.statusChanged = true
        }
    }

    /// Carries out a leader's request: the member's side of rules 2 to 4 and 7 to 9.
    private mutating func handleLeaderRequest(
        _ message: Message, _ header: Header, in turn: inout Turn<some ReplicaStore>
    ) {
        let leader = header.ballot.node
        switch message {
        case .accept(let key, let record):
            // A proposed record's version must contain the header's ballot. Otherwise the order of versions would
            // break.
            guard record.version.ballot == header.ballot,
                replica.storeIfNewer(key, record, store: &turn.store)
            else { return }
            turn.sendWhenDurable(.accepted(sequence: record.version.sequence), to: leader, header)
        case .register(let register):
            guard register.version.ballot == header.ballot else { return }
            switch turn.store.register {
            case .unreadable: return
            case .found(let stored) where stored.version >= register.version: break
            case .found, .absent, .corrupt: replica.save(register, store: &turn.store)
            }
            turn.sendWhenDurable(.accepted(sequence: register.version.sequence), to: leader, header)
        case .apply(let sequences, let mayWait):
            guard replica.apply(sequences, of: header.ballot, store: &turn.store) else { return }
            turn.sendWhenDurable(.applied(sequences), to: leader, header)
            turn.output.mayWait = mayWait
        case .copy(let key, let record):
            guard replica.storeIfNewer(key, record, store: &turn.store) else { return }
            turn.sendWhenDurable(.copied(key, record.version), to: leader, header)
        case .copyAll(let round, let records):
            var hasStoredAll = true
            for entry in records where !replica.storeIfNewer(entry.key, entry.record, store: &turn.store) {
                hasStoredAll = false
            }
            if hasStoredAll { turn.sendWhenDurable(.copiedAll(round: round), to: leader, header) }
        case .confirm(let round):
            sendConfirmation(.confirmed(round: round), header, in: &turn)
        case .verify(let round, let claim):
            let agrees = replica.confirms(claim, store: turn.store)
            sendConfirmation(agrees ? .verified(round: round) : .confirmed(round: round), header, in: &turn)
        case .query(let round, let key):
            switch replica.attestedRecord(of: key, store: turn.store) {
            case .found(let record): turn.sendWhenDurable(.queryResult(round: round, key, record), to: leader, header)
            case .absent: turn.sendWhenDurable(.queryResult(round: round, key, nil), to: leader, header)
            case .corrupt, .unreadable: break  // neither present nor absent: no vote
            }
        case .digest(let round):
            turn.sendWhenDurable(.digested(round: round, turn.store.digest), to: leader, header)
        case .walk(let round, let buckets, let after):
            switch replica.integrity.walk(buckets: buckets, after: after, store: turn.store) {
            case .intact(let page): turn.sendWhenDurable(.walked(round: round, page), to: leader, header)
            case .corrupt: replica.reject(.storage, to: leader, header, in: &turn)
            case .pending: break
            }
        case .recentVersions(let round, let buckets, let asOfPromise, let keys):
            let response = replica.recentVersions(
                buckets: buckets, keys: keys, asOf: asOfPromise ? header.ballot : nil, store: turn.store)
            turn.sendWhenDurable(.recentVersionsFound(round: round, response), to: leader, header)
        case .tombstone(let key, let version):
            let holds = replica.mayPurge(key, version, store: turn.store)
            turn.sendWhenDurable(.tombstoneHeld(key, version, holds: holds), to: leader, header)
        case .purge(let key, let version):
            if turn.store.hasTombstone(key, version) { replica.purge(key, replacing: version, store: &turn.store) }
        default:
            break
        }
    }

    /// Sends a confirmation. A confirmation is not a vote for any record, so it waits only until the member's promise
    /// is durable.
    private func sendConfirmation(_ response: Message, _ header: Header, in turn: inout Turn<some ReplicaStore>) {
        if turn.store.isStateDurable {
            turn.send(response, to: header.ballot.node, header)
        } else {
            turn.sendWhenDurable(response, to: header.ballot.node, header)
        }
    }

    // MARK: - Responding to candidates

    private mutating func handlePreVoteRequest(
        _ membership: Membership, _ header: Header, from: NodeID, isForced: Bool,
        in turn: inout Turn<some ReplicaStore>
    ) {
        handleMembership(membership, in: &turn)
        let state = replica.state
        guard header.epoch <= state.membership.epoch else { return }
        guard header.epoch == state.membership.epoch else {
            return turn.send(.install(state.membership), to: from, header)
        }
        guard replica.electorate.index(of: from) != nil, replica.isMember else { return }
        guard header.ballot > state.promised else { return replica.reject(.ballot, to: from, header, in: &turn) }
        guard isForced || !hasLiveLeader(besides: from, now: turn.now) else {
            return replica.reject(.leaderAlive, to: from, header, in: &turn)
        }
        turn.send(.preVoteGranted, to: from, header)
    }

    private mutating func handlePromiseRequest(
        _ membership: Membership, _ header: Header, from: NodeID, isForced: Bool,
        in turn: inout Turn<some ReplicaStore>
    ) {
        adoptIfNewer(membership, in: &turn)
        if header.ballot > replica.state.promised, !isForced, hasLiveLeader(besides: from, now: turn.now) {
            return replica.reject(.leaderAlive, to: from, header, in: &turn)
        }
        guard passesFences(header, from: from, in: &turn) else { return }
        // The sender may already be the leader: a leader requests promises for its current ballot from the members that
        // missed the election.
        let timeout = replica.settings.electionTimeout
        nextElectionAt = max(nextElectionAt, turn.now + timeout / 2 + random.below(timeout / 2))
        turn.sendWhenDurable(
            .promised(replica.digestAtPromise(store: turn.store), turn.store.register), to: from, header)
        if let register = turn.store.register.value, register.isLarge {
            // The promise contains a large transaction record, so it may be slow to arrive. This small message
            // overtakes it, and makes the candidate keep waiting.
            turn.send(.preVoteGranted, to: from, header)
        }
        turn.sendWhenDurable(replica.logTransfer.predecessorMessage(under: replica.state.membership), to: from, header)
    }

    /// Whether there was recent contact with a leader other than the candidate, and the connection to that leader is
    /// still open.
    func hasLiveLeader(besides candidate: NodeID, now: UInt64) -> Bool {
        let timeout = replica.settings.electionTimeout / 2
        if let leadership { return now < leadership.confirmation.confirmedAt + timeout }
        guard let leader, leader != candidate, !replica.disconnectedPeers.contains(leader) else { return false }
        return now < lastLeaderContactAt + timeout
    }
}
