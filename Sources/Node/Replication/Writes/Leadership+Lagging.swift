import KVProtocols

/// How long the oldest proposal that is not yet durable on this node has been waiting for the local disk.
struct LocalDiskWait: Sendable {
    var sequence: UInt64 = 0
    var startedAt: UInt64 = 0
    /// The waiting time in milliseconds, as of the last tick.
    var elapsed: UInt64 = 0
}

/// Tracks which members lack acknowledged writes. The result is for operators, and for components that rely on the
/// other members. The state machine never bases a decision on it.
extension Leadership {
    /// Returns the members that have promised this leader's ballot, need no repair, and have no overdue acknowledgement
    /// of a chosen proposal.
    func upToDateMembers(allMembers: Electorate.Set, timeout: UInt64) -> Electorate.Set {
        let overdueMembers = overdueMembers(allMembers: allMembers, timeout: timeout)
        return peers.indices.filter(isInSync).reduce(0) { $0 | Electorate.bit(at: $1) } & ~overdueMembers
    }

    /// Returns the members that have not acknowledged a chosen proposal and are not responding. This node is treated as
    /// not responding once a proposal has waited `timeout` milliseconds for its disk.
    private func overdueMembers(allMembers: Electorate.Set, timeout: UInt64) -> Electorate.Set {
        var silent: Electorate.Set = localDiskWait.elapsed >= timeout ? ownBit : 0
        for index in peers.indices where peers[index].resendWindow.isSilent { silent |= Electorate.bit(at: index) }
        silent &= allMembers
        var overdueMembers: Electorate.Set = 0
        for sequence in proposals.retained where proposals.isChosen(sequence) {
            guard overdueMembers != silent else { break }
            overdueMembers |= silent & ~proposals.acks(of: sequence)
        }
        return overdueMembers
    }

    /// Records how long the same proposal has been the oldest one that is not durable on this node. The leader resends
    /// nothing to itself, so resends cannot reveal that its own disk is slow. O(1) per proposal.
    mutating func measureLocalDiskWait(now: UInt64) {
        var sequence = max(proposals.retained.lowerBound, localDiskWait.sequence)
        while sequence < proposals.nextSequence, proposals.acks(of: sequence) & ownBit != 0 { sequence += 1 }
        if sequence != localDiskWait.sequence || sequence == proposals.nextSequence {
            localDiskWait.startedAt = now
            localDiskWait.sequence = sequence
        }
        localDiskWait.elapsed = now - localDiskWait.startedAt
    }
}
