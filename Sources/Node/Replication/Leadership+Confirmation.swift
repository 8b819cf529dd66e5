import KVProtocols

/// Rule 4: a read is answered only when R members of each set have confirmed that they still accept this leader's
/// ballot, in a round sent after the read arrived.
extension Leadership {
    func isConfirmed(_ waiting: Waiting) -> Bool { waiting.round.map { confirmation.confirmedRound >= $0 } ?? false }

    /// One message to each member covers every operation that waits for a confirmation.
    mutating func sendConfirmIfWanted(of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        guard confirmation.isWanted else { return }
        let round = confirmation.begin(leader: replica.electorate.index(of: replica.me), now: turn.now)
        let claim = replica.claims.send(in: round, store: turn.store)
        replica.sendToOthers(claim.map { .verify(round: round, $0) } ?? .confirm(round: round), in: &turn)
        if replica.electorate.isReadQuorum(mine) {
            // The leader's own promise is a read quorum by itself here, and was durable before it led: a full disk must
            // not prevent reads.
            replica.send(.confirmed(round: round), to: replica.me, in: &turn)
        }
    }

    /// A member still accepted this ballot when it was asked in that round.
    mutating func confirmed(
        _ round: UInt64, by index: Int, of replica: inout Replica, in turn: inout Turn<some ReplicaStore>
    ) {
        guard confirmation.record(round, by: index, electorate: replica.electorate, now: turn.now) else { return }
        if replica.claims.firstOpenRound != nil {
            let answered = roundAnsweredByAll(of: replica)
            replica.claims.close(abandoningUpTo: answered)
        }
        releaseConfirmed(of: &replica, in: &turn)
        releaseReads(in: &turn)
    }

    mutating func releaseConfirmed(of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        let reached = min(confirmation.confirmedRound, (replica.claims.firstOpenRound ?? .max) - 1)
        while let waiting = waiters.takeConfirmed(upTo: reached) { proceed(waiting, of: &replica, in: &turn) }
    }

    /// Answers the reads and barriers whose earlier proposals are all chosen.
    mutating func releaseReads(in turn: inout Turn<some ReplicaStore>) {
        while let read = waiters.takeRead(before: proposals.firstUnchosen) { turn.answer(read.id, read.outcome) }
        guard isComplete, waiters.hasBarriers else { return }
        for id in waiters.takeBarriers(confirmedUpTo: confirmation.confirmedRound, before: proposals.firstUnchosen) {
            turn.answer(id, .passed)
        }
    }
}
