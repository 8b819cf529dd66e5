import KVProtocols

/// Orderly leadership transfer, either to the preferred leader or because this node cannot continue to lead.
extension PartitionMachine {
    /// Periodically requests a leadership transfer if this node is the preferred leader and another member is a working
    /// leader.
    mutating func requestLeadershipIfPreferred(in turn: inout Turn<some ReplicaStore>) {
        guard !replica.avoidsLeading, replica.state.membership.members.first == replica.localNode,
            let leader, leader != replica.localNode, !replica.disconnectedPeers.contains(leader),
            turn.now >= leadershipRequestedAt + 2 * replica.settings.electionTimeout
        else { return }
        leadershipRequestedAt = turn.now
        replica.send(.leadershipRequest, to: leader, in: &turn)
    }

    /// Handles the preferred leader's request for a leadership transfer. The leader agrees only if that member is in
    /// sync and no move is in progress.
    mutating func handleLeadershipRequest(_ header: Header, from: NodeID, in turn: inout Turn<some ReplicaStore>) {
        let membership = replica.state.membership
        guard header.epoch == membership.epoch, !membership.isJoint, membership.members.first == from,
            !replica.stoppingNodes.contains(from), let index = replica.electorate.index(of: from),
            let leadership, leadership.knowsAllKeys, leadership.isInSync(index), leadership.plannedStepDown == nil
        else { return }
        scheduleStepDown(.transfer(from), in: &turn)
    }

    /// Begins a leadership transfer to `node`, which a later tick completes. Does nothing unless this node is the
    /// leader and `node` is in sync.
    package mutating func transferLeadership(to node: NodeID, now: UInt64) {
        guard node != replica.localNode, replica.state.membership.members.contains(node),
            !replica.stoppingNodes.contains(node),
            let index = replica.electorate.index(of: node), leadership?.isInSync(index) == true
        else { return }
        let deadline = now + replica.settings.proposalDrainTimeout
        _ = leadership?.scheduleStepDown(.transfer(node), deadline: deadline)
    }

    /// Whether this node is the leader and plans to step down.
    public var isSteppingDown: Bool { leadership?.plannedStepDown != nil }

    /// Delays a planned step-down: while `isDelayed` is set, the leader does not step down before the deadline of the
    /// plan. No safety rule depends on this delay.
    package mutating func delayStepDown(_ isDelayed: Bool) { leadership?.isStepDownDelayed = isDelayed }

    /// Whether this node became the leader at or after `time`, and no other leader has committed anything since the
    /// earlier leadership `predecessor` ended. The result is `nil` while it depends on replicas that have not responded
    /// yet.
    package func directlyFollows(_ predecessor: EndedLeadership, since time: UInt64) -> Bool? {
        guard let leadership, leadership.electedAt >= time else { return false }
        return replica.logTransfer.directlyFollows(
            predecessor, in: replica.state.membership, replica.electorate, disconnected: replica.disconnectedPeers)
    }

    mutating func handleLeadershipOffer(_ header: Header, from: NodeID, in turn: inout Turn<some ReplicaStore>) {
        // A delayed offer, sent before another member became the leader, would only cause disruption.
        guard header.epoch == replica.state.membership.epoch, header.ballot.node == from,
            header.ballot >= replica.state.promised, leadership == nil, candidacy == nil, !isQuarantined
        else { return }
        prepare(isForced: true, in: &turn)
    }
}

extension Leadership {
    /// Schedules the end of this leadership. If an end is already scheduled, its deadline is kept, and only a
    /// membership change can replace its reason: a new membership takes precedence over other reasons, and a newer
    /// membership over an older one. Returns whether `reason` is now the reason for stepping down.
    mutating func scheduleStepDown(_ reason: PlannedStepDown.Reason, deadline: UInt64) -> Bool {
        guard let plannedStepDown else {
            self.plannedStepDown = PlannedStepDown(reason: reason, deadline: deadline)
            return true
        }
        guard case .membershipChange(let newer) = reason else { return false }
        if case .membershipChange(let older) = plannedStepDown.reason, older.epoch >= newer.epoch { return false }
        self.plannedStepDown?.reason = reason
        return true
    }

    /// Transfers leadership to the first other member that is in sync, if this node has a full disk, is stopping or is
    /// quarantined. A leader with a full disk has to reject writes that a quorum of other members could store, and a
    /// stopping leader will be gone soon.
    ///
    /// The other members must form a quorum without this node, and be reachable now. Without such a quorum, no member
    /// could be elected, and not even reads would be served.
    mutating func transferLeadershipIfUnfit(of replica: inout ReplicaState, now: UInt64) {
        let settings = replica.settings
        let isStopping = replica.stoppingNodes.contains(replica.localNode)
        let isCorrupt = replica.integrity.isQuarantined && now >= replica.nextTransferAllowedAt
        guard plannedStepDown == nil, isStopping || isCorrupt || mayTransferForFullDisk(of: &replica, now: now) else {
            return
        }
        // A stopping node has the time to wait for members that are busy.
        let timeout = isStopping ? 2 * settings.electionTimeout : 2 * settings.heartbeatInterval
        guard let poll = successorPoll, now < poll.at + timeout else {
            successorPoll = (confirmation.requestRound(), at: now)
            return
        }
        let electorate = replica.electorate
        var others: Electorate.Set = 0
        for (index, node) in electorate.nodes.enumerated()
        where confirmation.lastRound(respondedBy: index) >= poll.round && !replica.stoppingNodes.contains(node) {
            others |= Electorate.bit(at: index)
        }
        others &= ~ownBit
        // A quarantined replica still counts towards quorums, because its journal can store promises and new writes.
        let voters = isCorrupt && !isStopping ? others | ownBit : others
        guard electorate.isReadQuorum(voters), electorate.isWriteQuorum(voters) else { return }
        let successors = electorate.nodes.indices.filter { index in
            others & Electorate.bit(at: index) != 0
                && replica.state.membership.members.contains(electorate.nodes[index])
        }
        // A lagging member can also lead, but it first fetches the missing records from the other members, so clients
        // wait a little longer. A member with a full disk is a poor successor: it would have to store the in-flight
        // writes again, and could not serve more requests than this node.
        let inSync: [Int] = successors.filter(isInSync)
        let successor: Int? =
            inSync.first { !replica.fullNodes.contains(electorate.nodes[$0]) }
            ?? (isStopping || isCorrupt ? inSync.first ?? successors.first : nil)
        guard let successor else { return }
        if !isStopping { replica.nextTransferAllowedAt = now + (isCorrupt ? 4 : 16) * settings.electionTimeout }
        // A stopping node waits until its proposals in flight are chosen, so that no client gets an unknown outcome.
        plannedStepDown = PlannedStepDown(
            reason: .transfer(electorate.nodes[successor]),
            deadline: now + (isStopping ? 8 : 1) * settings.proposalDrainTimeout)
    }

    /// Whether to transfer leadership now because the disk is full. The transfer is repeated only periodically, because
    /// the other members' disks may be full too.
    private func mayTransferForFullDisk(of replica: inout ReplicaState, now: UInt64) -> Bool {
        replica.diskIsFull && now >= replica.nextTransferAllowedAt && !replica.state.membership.isJoint && knowsAllKeys
    }
}
