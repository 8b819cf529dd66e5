import KVProtocols

/// Orderly leadership transfer, either to the preferred leader or because this node cannot continue to lead.
extension PartitionMachine {
    /// While another member is a working leader, the preferred leader periodically requests a leadership transfer.
    mutating func requestLeadershipIfPreferred(in turn: inout Turn<some ReplicaStore>) {
        guard !replica.avoidsLeading, replica.state.membership.members.first == replica.me,
            let leader, leader != replica.me, !replica.lost.contains(leader),
            turn.now >= leadershipRequestedAt + 2 * replica.settings.electionTimeout
        else { return }
        leadershipRequestedAt = turn.now
        replica.send(.wishToLead, to: leader, in: &turn)
    }

    /// A leader transfers leadership on request only to a member that is in sync, and not during a move.
    mutating func leadershipRequested(_ header: Header, from: NodeID, in turn: inout Turn<some ReplicaStore>) {
        let membership = replica.state.membership
        guard header.epoch == membership.epoch, !membership.isJoint, membership.members.first == from,
            !replica.leavers.contains(from), let index = replica.electorate.index(of: from),
            let leadership, leadership.isComplete, leadership.isInSync(index), leadership.closing == nil
        else { return }
        close(.handOver(from), in: &turn)
    }

    /// Begins a transfer, which a later tick completes. Does nothing unless this node leads and the member is in sync.
    package mutating func transferLeadership(to node: NodeID, now: UInt64) {
        guard node != replica.me, replica.state.membership.members.contains(node), !replica.leavers.contains(node),
            let index = replica.electorate.index(of: node), leadership?.isInSync(index) == true
        else { return }
        let deadline = now + replica.settings.drain
        _ = leadership?.close(.handOver(node), deadline: deadline)
    }

    /// Whether this leader is about to end as planned.
    public var isClosing: Bool { leadership?.closing != nil }

    /// Keeps this leader from ending before its deadline. No safety rule depends on it.
    package mutating func delayClosing(_ isDelayed: Bool) { leadership?.isClosingDelayed = isDelayed }

    /// Whether this node has led since `time` at the earliest, and no other has committed anything since `end`. `nil`
    /// while replicas have yet to respond.
    package func directlyFollows(_ end: LeadershipEnd, since time: UInt64) -> Bool? {
        guard let leadership, leadership.since >= time else { return false }
        return replica.logTransfer.directlyFollows(
            end, in: replica.state.membership, replica.electorate, lost: replica.lost)
    }

    mutating func handedOver(_ header: Header, from: NodeID, in turn: inout Turn<some ReplicaStore>) {
        // A delayed offer, sent before another member became the leader, would only cause disruption.
        guard header.epoch == replica.state.membership.epoch, header.ballot.node == from,
            header.ballot >= replica.state.promised, leadership == nil, candidacy == nil, !isQuarantined
        else { return }
        prepare(polite: true, in: &turn)
    }
}

extension Leadership {
    /// Schedules the end of this leadership. A new membership takes precedence over other reasons, and a newer
    /// membership over an older one. The first deadline is kept. Returns whether this reason now applies.
    mutating func close(_ reason: Closing.Reason, deadline: UInt64) -> Bool {
        guard let closing else {
            self.closing = Closing(reason: reason, deadline: deadline)
            return true
        }
        guard case .membership(let newer) = reason else { return false }
        if case .membership(let older) = closing.reason, older.epoch >= newer.epoch { return false }
        self.closing?.reason = reason
        return true
    }

    /// Transfers leadership to the first other member that is in sync, if this node is full, stopping or quarantined. A
    /// leader with a full disk has to reject writes that a quorum of other members could store, and a stopping leader
    /// will be gone soon.
    ///
    /// The other members must form a quorum without this node, and be reachable now. With fewer, no member could lead,
    /// and not even reads would be served.
    mutating func handOverIfUnfit(of replica: inout ReplicaState, now: UInt64) {
        let settings = replica.settings
        let isLeaving = replica.leavers.contains(replica.me)
        let isCorrupt = replica.integrity.isQuarantined && now >= replica.keepsLeadUntil
        guard closing == nil, isLeaving || isCorrupt || mayHandOverAsFull(of: &replica, now: now) else { return }
        // A stopping node has the time to wait for members that are busy.
        let timeout = isLeaving ? 2 * settings.electionTimeout : 2 * settings.beacon
        guard let asked = succession, now < asked.at + timeout else {
            succession = (confirmation.request(), at: now)
            return
        }
        let electorate = replica.electorate
        var others: Electorate.Set = 0
        for (index, node) in electorate.nodes.enumerated()
        where confirmation.lastRound(respondedBy: index) >= asked.round && !replica.leavers.contains(node) {
            others |= Electorate.bit(at: index)
        }
        others &= ~mine
        // A quarantined replica can still make promises and new writes durable in its journal.
        let voters = isCorrupt && !isLeaving ? others | mine : others
        guard electorate.isReadQuorum(voters), electorate.isWriteQuorum(voters) else { return }
        let successors = electorate.nodes.indices.filter { index in
            others & Electorate.bit(at: index) != 0
                && replica.state.membership.members.contains(electorate.nodes[index])
        }
        // A lagging member can also lead. It learns the missing records from the other members while clients wait a
        // little longer. A member with a full disk would have to store the in-flight writes again, and could serve no
        // more than this node.
        let inSync: [Int] = successors.filter(isInSync)
        let successor: Int? =
            inSync.first { !replica.fullNodes.contains(electorate.nodes[$0]) }
            ?? (isLeaving || isCorrupt ? inSync.first ?? successors.first : nil)
        guard let successor else { return }
        if !isLeaving { replica.keepsLeadUntil = now + (isCorrupt ? 4 : 16) * settings.electionTimeout }
        // A stopping node waits until its proposals in flight are chosen, so that no client gets an unknown outcome.
        closing = Closing(
            reason: .handOver(electorate.nodes[successor]), deadline: now + (isLeaving ? 8 : 1) * settings.drain)
    }

    /// The transfer is repeated only periodically, because the other members' disks may be full too.
    private func mayHandOverAsFull(of replica: inout ReplicaState, now: UInt64) -> Bool {
        replica.diskIsFull && now >= replica.keepsLeadUntil && !replica.state.membership.isJoint && isComplete
    }
}
