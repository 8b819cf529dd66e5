import KVProtocols

/// Decides when the leader's `TombstonePurger` may work (rule 9 of docs/maintainers/protocol.md).
extension Leadership {
    mutating func queueForPurge(_ key: Key, _ version: Version, of replica: borrowing ReplicaState, now: UInt64) {
        tombstones.add(key, version, mayPurge: mayPurgeTombstones(of: replica), of: replica, now: now)
    }

    mutating func tickTombstones(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard mayPurgeTombstones(of: replica) else { return }
        if repair == nil { tombstones.continueSearch(of: replica, in: &turn) }
        tombstones.purgeDue(proposals: proposals, transactions: transactions, of: &replica, in: &turn)
    }

    /// Whether tombstones may be purged now. All members must be reachable, and the membership must not be changing.
    private func mayPurgeTombstones(of replica: borrowing ReplicaState) -> Bool {
        guard knowsAllKeys, plannedStepDown == nil, transactions.isTakeoverComplete, !replica.state.membership.isJoint,
            !replica.integrity.isQuarantined
        else { return false }
        return replica.reachable == replica.electorate.allNodes
    }
}
