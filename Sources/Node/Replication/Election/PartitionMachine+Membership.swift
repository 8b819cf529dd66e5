import KVProtocols

/// Rule 8 of `docs/maintainers/protocol.md`: adopting memberships, and ending a leadership in an orderly way.
extension PartitionMachine {
    /// Handles a membership from the cluster map or a peer. A leader first lets its in-flight writes finish, so that a
    /// planned change leaves no write with an unknown outcome. A message that needs the newer membership immediately is
    /// handled with `adoptIfNewer` instead.
    ///
    /// A follower with a live leader notifies the leader of the new membership. The follower stays in the current
    /// membership until the leader requests the follower's promise in the new membership, because the leader's writes
    /// cannot finish without its followers' responses.
    mutating func handleMembership(_ membership: Membership, in turn: inout Turn<some ReplicaStore>) {
        let epoch = replica.state.membership.epoch
        guard membership.epoch > epoch, membership.epoch >= fence else { return }
        if leadership != nil {
            scheduleStepDown(.membershipChange(membership), in: &turn)
        } else if membership.epoch == epoch + 1, replica.isMember, let leader,
            hasLiveLeader(besides: replica.localNode, now: turn.now)
        {
            guard pendingMembership == nil else { return }
            pendingMembership = (
                membership,
                until: turn.now + replica.settings.proposalDrainTimeout + 2 * replica.settings.heartbeatInterval
            )
            replica.send(.install(membership), to: leader, in: &turn)
        } else {
            adoptIfNewer(membership, in: &turn)
        }
    }

    /// Adopts the pending membership if the leader has failed, or has not switched to that membership in time.
    mutating func adoptPendingMembership(in turn: inout Turn<some ReplicaStore>) {
        guard let pendingMembership,
            leadership != nil || turn.now >= pendingMembership.until
                || !hasLiveLeader(besides: replica.localNode, now: turn.now)
        else { return }
        self.pendingMembership = nil
        if leadership == nil {
            adoptIfNewer(pendingMembership.membership, in: &turn)
        } else {
            handleMembership(pendingMembership.membership, in: &turn)
        }
    }

    mutating func adoptIfNewer(_ membership: Membership, in turn: inout Turn<some ReplicaStore>) {
        let old = replica.state.membership
        guard membership.epoch > old.epoch, membership.epoch >= fence else { return }
        if let pendingMembership, pendingMembership.membership.epoch <= membership.epoch {
            self.pendingMembership = nil
        }
        let wasLeader = leadership != nil
        // The other members wait for the leader to introduce the membership. A leader that is no longer a member cannot
        // do so later, so it sends the membership now.
        if wasLeader, !membership.contains(replica.localNode) { replica.sendToOthers(.install(membership), in: &turn) }
        stepDown(in: &turn)
        if mustWipe(under: membership, lastEpoch: old.epoch, digest: turn.store.digest) {
            replica.wipe(store: &turn.store)
        }
        replica.state.membership = membership
        beginRecovery(wasMember: old.contains(replica.localNode), store: &turn.store)
        turn.store.save(replica.state)
        replica.electorate = Electorate(membership, policy: replica.policy)
        turn.output.statusChanged = true
        leader = nil
        lastLeaderContactAt = turn.now
        if wasLeader, replica.isMember {
            prepare(isForced: true, in: &turn)
        } else {
            scheduleElection(now: turn.now, isFirstAttempt: true)
            // The previous leader gets to try first, so that no waiting operations are dropped.
            nextElectionAt += replica.settings.heartbeatInterval
        }
    }

    /// Whether this node's records must be wiped when it adopts `membership`. That is the case if the node is
    /// rejoining, because its old records predate the records that were chosen without it, or if the move that removed
    /// the node is complete.
    /// - Parameter epoch: the epoch of the membership that this node has had so far.
    private func mustWipe(under membership: Membership, lastEpoch epoch: UInt64, digest: PartitionDigest) -> Bool {
        if let joinEpoch = membership.joinEpoch(of: replica.localNode), membership.contains(replica.localNode) {
            return joinEpoch > epoch
        }
        return !membership.isJoint && (digest != PartitionDigest() || isQuarantined)
    }

    // MARK: - Ending a leadership

    /// Stops proposing. Once nothing is in flight, or at the deadline, takes the action that `reason` specifies.
    mutating func scheduleStepDown(_ reason: Leadership.PlannedStepDown.Reason, in turn: inout Turn<some ReplicaStore>)
    {
        let isScheduled = leadership?.scheduleStepDown(
            reason, deadline: turn.now + replica.settings.proposalDrainTimeout)
        guard isScheduled == true else { return }
        leadership?.releaseCommits(of: &replica, in: &turn)
        stepDownIfDrained(in: &turn)
    }

    mutating func stepDownIfDrained(in turn: inout Turn<some ReplicaStore>) {
        guard let leadership, let plannedStepDown = leadership.plannedStepDown,
            leadership.isDrainedForStepDown && !leadership.isStepDownDelayed || turn.now >= plannedStepDown.deadline
        else { return }
        switch plannedStepDown.reason {
        case .membershipChange(let membership):
            let successor = successor(under: membership)
            adoptIfNewer(membership, in: &turn)
            if let successor { replica.send(.handOver, to: successor, in: &turn) }
        case .reelection:
            stepDown(in: &turn)
            // The election is not forced, so that members that follow another leader can reject it. Two leaders without
            // a link between them would otherwise depose each other indefinitely.
            prepare(isForced: false, in: &turn)
        case .transfer where !leadership.isDrainedForStepDown && !leadership.awaitsOnlyEmptyTransactionRecord:
            // The transfer is cancelled, because a successor elected now would leave in-flight proposals with an
            // unknown outcome.
            self.leadership?.plannedStepDown = nil
        case .transfer where turn.now < plannedStepDown.deadline && leadership.hasLargeFinishedTransactionRecord:
            self.leadership?.proposeTransactionRecord(of: &replica, in: &turn)
        case .transfer(let successor):
            replica.send(.handOver, to: successor, in: &turn)
            stepDown(in: &turn)
            lastLeaderContactAt = turn.now
            nextElectionAt = turn.now + replica.settings.electionTimeout
        }
    }

    /// The successor of a leader that is no longer a member: the first member that is in sync. Without a named
    /// successor, the other members would wait for this node, and clients would wait for them.
    private func successor(under membership: Membership) -> NodeID? {
        guard let leadership, !membership.contains(replica.localNode) else { return nil }
        return membership.members.first { member in
            !replica.disconnectedPeers.contains(member)
                && replica.electorate.index(of: member).map { leadership.isInSync($0) } == true
        }
    }

    // MARK: - Recovery

    /// Rule 11 of `docs/maintainers/protocol.md`: from now on, rejects memberships below `epoch`, regardless of their
    /// source. A recovery sets this fence, so that the state that this member reported to the controller stays valid
    /// until the recovery's new membership arrives. Meanwhile, the member continues in its current membership.
    mutating func raiseFence(to epoch: UInt64) {
        fence = max(fence, epoch)
        if let pendingMembership, pendingMembership.membership.epoch < fence { self.pendingMembership = nil }
        if case .membershipChange(let next)? = leadership?.plannedStepDown?.reason, next.epoch < fence {
            leadership?.plannedStepDown = nil
        }
    }

    /// Prepares this replica for a membership that a recovery has created; does nothing for other memberships. Must be
    /// called after a membership is adopted and before it is saved.
    ///
    /// Ballots continue above every ballot ever issued, including those that the members have forgotten, so that no
    /// version is issued twice.
    private mutating func beginRecovery(wasMember: Bool, store: inout some ReplicaStore) {
        let membership = replica.state.membership
        let isRecoveryMove = membership.previousQuorum == .recovery
        // A partition that lost all replicas is recovered without a move. Its new members are recognized by their join
        // epoch of 0, which only a recovery gives to added members.
        guard isRecoveryMove || !wasMember && membership.joinEpoch(of: replica.localNode) == 0 else { return }
        replica.state.promised = max(replica.state.promised, Ballot(counter: membership.epoch, node: NodeID(0)))
        highestSeenCounter = max(highestSeenCounter, replica.state.promised.counter)
        // The members' data directories may date from different times, and the changes between those times are unknown.
        // The list of recent changes is therefore reset, so that watches do not rely on it being complete.
        guard isRecoveryMove, membership.joined.allSatisfy({ $0.epoch == 0 }) else { return }
        replica.recentChanges = RecentChanges(capacity: replica.settings.recentChanges)
        // An operator has accepted data loss, so the records that remain in a corrupt replica are the best available.
        guard isQuarantined, membership.previous?.contains(replica.localNode) == true else { return }
        store.acceptLoss()
        replica.endQuarantine(store: &store)
    }
}
