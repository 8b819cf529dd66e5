import KVProtocols

/// Rule 4: a read is answered only when R members of each set have confirmed that they still accept this leader's
/// ballot, in a round sent after the read arrived.
extension Leadership {
    /// The next round to be sent: it starts after everything that has arrived up to now.
    mutating func roundToCome() -> UInt64 {
        wantsConfirm = true
        return round + 1
    }

    func isConfirmed(_ waiting: Waiting) -> Bool { waiting.round.map { confirmedRound >= $0 } ?? false }

    /// One message to each member covers every operation that waits for a confirmation.
    mutating func sendConfirmIfWanted(of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        guard wantsConfirm else { return }
        wantsConfirm = false
        round += 1
        beaconAt = turn.now
        if let index = replica.electorate.index(of: replica.me) { answeredRounds[index] = round }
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
        guard round <= self.round else { return }
        answeredRounds[index] = max(answeredRounds[index], round)
        var set: Electorate.Set = 0
        for (index, answered) in answeredRounds.enumerated() where answered >= round {
            set |= Electorate.bit(at: index)
        }
        if round > confirmedRound, replica.electorate.isReadQuorum(set) {
            confirmedRound = round
            confirmedAt = turn.now
        }
        if replica.claims.firstOpenRound != nil {
            let answered = roundAnsweredByAll(of: replica)
            replica.claims.close(abandoningUpTo: answered)
        }
        releaseConfirmed(of: &replica, in: &turn)
        releaseReads(in: &turn)
    }

    mutating func releaseConfirmed(of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        let reached = min(confirmedRound, (replica.claims.firstOpenRound ?? .max) - 1)
        while confirmingHead < confirming.count, confirming[confirmingHead].round ?? 0 <= reached {
            let waiting = confirming[confirmingHead]
            confirmingHead += 1
            proceed(waiting, of: &replica, in: &turn)
        }
        if confirmingHead == confirming.count {
            confirming.removeAll(keepingCapacity: true)
            confirmingHead = 0
        } else if confirmingHead >= 1_024 {
            confirming.removeFirst(confirmingHead)
            confirmingHead = 0
        }
    }

    /// Answers the reads and barriers whose earlier proposals are all chosen.
    mutating func releaseReads(in turn: inout Turn<some ReplicaStore>) {
        while let read = pendingReads.take(before: firstUnchosen) {
            waitingCount -= 1
            turn.answer(read.id, read.outcome)
        }
        guard isComplete, !barriers.isEmpty else { return }
        let passed = barriers.prefix { isConfirmed($0) && $0.upTo < firstUnchosen }.count
        for index in 0..<passed { finish(barriers[index], .passed, in: &turn) }
        barriers.removeFirst(passed)
    }
}
