import KVProtocols

/// Rule 8: adopting memberships, and giving up the lead in an orderly way.
extension PartitionMachine {
    /// Considers a membership from the cluster map or a peer. A leader first lets its own writes end, so that a planned
    /// change makes no outcome unknown. A message that needs the newer membership at once is handled elsewhere.
    ///
    /// A member with a live leader makes sure that the leader knows the new membership, and stays in the current one
    /// until the leader asks it to promise in the new one: without its members' answers the leader's writes could not
    /// end.
    mutating func consider(_ membership: Membership, in turn: inout Turn<some ReplicaStore>) {
        let epoch = replica.state.membership.epoch
        guard membership.epoch > epoch, membership.epoch >= fence else { return }
        if leadership != nil {
            close(.membership(membership), in: &turn)
        } else if membership.epoch == epoch + 1, replica.isMember, let leader,
            hasLiveLeader(besides: replica.me, now: turn.now)
        {
            guard announced == nil else { return }
            announced = (membership, until: turn.now + replica.settings.drain + 2 * replica.settings.beacon)
            replica.send(.install(membership), to: leader, in: &turn)
        } else {
            adoptIfNewer(membership, in: &turn)
        }
    }

    /// Adopts the announced membership when the leader was lost, or has not introduced it in time.
    mutating func adoptAnnounced(in turn: inout Turn<some ReplicaStore>) {
        guard let announced,
            leadership != nil || turn.now >= announced.until || !hasLiveLeader(besides: replica.me, now: turn.now)
        else { return }
        self.announced = nil
        if leadership == nil {
            adoptIfNewer(announced.membership, in: &turn)
        } else {
            consider(announced.membership, in: &turn)
        }
    }

    mutating func adoptIfNewer(_ membership: Membership, in turn: inout Turn<some ReplicaStore>) {
        let old = replica.state.membership
        guard membership.epoch > old.epoch, membership.epoch >= fence else { return }
        if let announced, announced.membership.epoch <= membership.epoch { self.announced = nil }
        let led = leadership != nil
        // The other members wait for this node to introduce the membership, as a leader that is no member any more
        // can't do it later.
        if led, !membership.contains(replica.me) { replica.sendToOthers(.install(membership), in: &turn) }
        stepDown(in: &turn)
        if isStale(under: membership, knowing: old.epoch, digest: turn.store.digest) {
            replica.wipe(store: &turn.store)
        }
        replica.state.membership = membership
        beginRecovery(wasMember: old.contains(replica.me), store: &turn.store)
        turn.store.save(replica.state)
        replica.electorate = Electorate(membership, policy: replica.policy)
        turn.output.statusChanged = true
        leader = nil
        heardAt = turn.now
        if led, replica.isMember {
            prepare(polite: true, in: &turn)
        } else {
            scheduleElection(now: turn.now, first: true)
            // The previous leader tries first: it drops no waiting operations.
            electionAt += replica.settings.beacon
        }
    }

    /// Whether this node's records must be wiped: it joins again, and its old records predate what was chosen without
    /// it; or it left, and the move away from it is final.
    private func isStale(under membership: Membership, knowing epoch: UInt64, digest: PartitionDigest) -> Bool {
        if let joinEpoch = membership.joinEpoch(of: replica.me), membership.contains(replica.me) {
            return joinEpoch > epoch
        }
        return !membership.isJoint && (digest != PartitionDigest() || isQuarantined)
    }

    // MARK: - Leaving the lead

    /// Stops proposing. Once nothing is in flight, or at the deadline, does what the reason requires.
    mutating func close(_ reason: Leadership.Closing.Reason, in turn: inout Turn<some ReplicaStore>) {
        let counts = leadership?.close(reason, deadline: turn.now + replica.settings.drain)
        if counts == true { closeIfDrained(in: &turn) }
    }

    mutating func closeIfDrained(in turn: inout Turn<some ReplicaStore>) {
        guard let leadership, let closing = leadership.closing,
            leadership.isDrained && !leadership.isClosingDelayed || turn.now >= closing.deadline
        else { return }
        switch closing.reason {
        case .membership(let membership):
            let successor = successor(under: membership)
            adoptIfNewer(membership, in: &turn)
            if let successor { replica.send(.handOver, to: successor, in: &turn) }
        case .ballot:
            stepDown(in: &turn)
            // Members that follow another leader must be free to decline. Two leaders without a link between them
            // would otherwise depose each other indefinitely.
            prepare(polite: false, in: &turn)
        case .handOver where !leadership.isDrained && !leadership.awaitsOnlyEmptyRegister:
            // The successor must not lead so early that proposals in flight get an unknown outcome.
            self.leadership?.closing = nil
        case .handOver where turn.now < closing.deadline && leadership.leavesLargeRegister:
            self.leadership?.writeRegister(of: &replica, in: &turn)
        case .handOver(let successor):
            replica.send(.handOver, to: successor, in: &turn)
            stepDown(in: &turn)
            heardAt = turn.now
            electionAt = turn.now + replica.settings.electionTimeout
        }
    }

    /// The successor of a leader that is no member any more: the first member that holds everything. Without a named
    /// successor the other members would wait for this node, and clients for them.
    private func successor(under membership: Membership) -> NodeID? {
        guard let leadership, !membership.contains(replica.me) else { return nil }
        return membership.members.first { member in
            !replica.lost.contains(member)
                && replica.electorate.index(of: member).map { leadership.isInSync($0) } == true
        }
    }

    // MARK: - Recovery

    /// Rule 11: from now on rejects memberships of a lower epoch, whatever their source. What this member reported
    /// about itself stays true until the recovery's own membership arrives; it continues in the one that it has.
    mutating func raiseFence(to epoch: UInt64) {
        fence = max(fence, epoch)
        if let announced, announced.membership.epoch < fence { self.announced = nil }
        if case .membership(let next)? = leadership?.closing?.reason, next.epoch < fence {
            leadership?.closing = nil
        }
    }

    /// Called with the newly adopted membership, before it is saved. Ballots continue above all that were ever issued,
    /// including those that the members have forgotten, so that no version is issued twice.
    private mutating func beginRecovery(wasMember: Bool, store: inout some ReplicaStore) {
        let membership = replica.state.membership
        let isRecoveryMove = membership.previousQuorum == .recovery
        // A partition that lost all replicas is recovered without a move. Only a recovery adds members at epoch 0.
        guard isRecoveryMove || !wasMember && membership.joinEpoch(of: replica.me) == 0 else { return }
        replica.state.promised = max(replica.state.promised, Ballot(counter: membership.epoch, node: NodeID(0)))
        highestSeen = max(highestSeen, replica.state.promised.counter)
        // The folders date from different moments: nobody can tell what happened between them.
        guard isRecoveryMove, membership.joined.allSatisfy({ $0.epoch == 0 }) else { return }
        replica.recent = RecentChanges(capacity: replica.settings.recentChanges)
        // An operator has accepted a loss, so whatever is left in a corrupt replica is the best data there is.
        guard isQuarantined, membership.previous?.contains(replica.me) == true else { return }
        store.acceptLoss()
        replica.endQuarantine(store: &store)
    }
}
