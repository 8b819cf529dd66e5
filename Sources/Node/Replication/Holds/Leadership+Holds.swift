import KVProtocols

/// Implements protocol rule 16 at the leader. No client learns of a write until the leader marks it as chosen, so
/// delaying that step hides the write, while it replicates and syncs as usual.
extension Leadership {
    /// Returns whether a hold delays this proposal, which has a write quorum. If so, `releaseCommits` retries it.
    mutating func holdCommit(_ sequence: UInt64, now: UInt64) -> Bool {
        guard !proposals[sequence].isHeld else { return true }
        // A transaction's write became visible with its transaction record.
        guard proposals[sequence].transactionRole == .none else { return false }
        let (key, open) = (proposals[sequence].key, transactions.open)
        // Held writes would outlast the leadership, and their outcome would be unknown.
        let time: UInt64 = plannedStepDown == nil ? now : .max
        let mustWait: Bool = holds.delaysCommit(now: time) { hold in
            guard key.isTransactionRecord else { return sequence >= hold.cut && hold.range.contains(key) }
            return open.contains { transaction in
                transaction.isListed && !transaction.isChosen && transaction.writes.lowerBound >= hold.cut
                    && transaction.entry.writes.contains { hold.range.contains($0.key) }
            }
        }
        guard mustWait else { return false }
        proposals.setHeld(sequence, true)
        holds.heldSequences.append(sequence)
        return true
    }

    /// Commits the held proposals whose holds have ended or passed their time limits.
    mutating func releaseCommits(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard !holds.heldSequences.isEmpty else { return }
        let held: [UInt64] = holds.heldSequences.sorted()
        holds.heldSequences = []
        for sequence in held {
            proposals.setHeld(sequence, false)
            commitUnlessHeld(sequence, of: &replica, in: &turn)
        }
    }
}
