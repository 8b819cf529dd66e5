import KVProtocols

/// Rule 4: a read returns only after a read quorum (R members) of each member set has confirmed that it still accepts
/// this leader's ballot, in a round sent after the read arrived.
extension Leadership {
    func isConfirmed(_ waiting: WaitingOperation) -> Bool {
        waiting.round.map { confirmation.confirmedRound >= $0 } ?? false
    }

    /// Sends the next confirmation round if it has been requested. One round covers every operation that waits for a
    /// confirmation.
    mutating func sendConfirmIfRequested(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard confirmation.isRoundRequested else { return }
        let leader = replica.electorate.index(of: replica.localNode)
        if successorPoll?.round == confirmation.nextRound
            || confirmation.isHeartbeatDue(now: turn.now, interval: replica.settings.heartbeatInterval)
        {
            routing.resetFastFollowers(from: confirmation.nextRound)
        }
        let soleRecipient = leader.flatMap { routing.recipient(leader: $0, electorate: replica.electorate) }
        let round = confirmation.beginRound(leader: leader, now: turn.now, isHeartbeat: soleRecipient == nil)
        let claim = replica.claims.takeClaim(in: round, store: turn.store)
        replica.sendToOthers(Self.message(of: round, claim), among: soleRecipient ?? .max, in: &turn)
        if let soleRecipient {
            routing.withhold(.init(round: round, claim: claim, recipient: soleRecipient, sentAt: turn.now))
        }
        if replica.electorate.isReadQuorum(ownBit) {
            // The leader alone is a read quorum here, and its promise was durable before it was elected. Its own
            // confirmation does not wait for the disk, because a full disk must not prevent reads.
            replica.send(.confirmed(round: round), to: replica.localNode, in: &turn)
        }
    }

    /// Sends the withheld rounds to the remaining followers. A round is withheld if it was sent to only one follower
    /// and is not confirmed yet.
    mutating func sendWithheldRounds(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        routing.resetFastFollowers(from: confirmation.nextRound)
        for entry in routing.takeWithheld() {
            replica.sendToOthers(Self.message(of: entry.round, entry.claim), among: ~entry.recipient, in: &turn)
        }
    }

    private static func message(of round: UInt64, _ claim: VersionClaim?) -> Message {
        claim.map { .verify(round: round, $0) } ?? .confirm(round: round)
    }

    /// Handles a member's confirmation that it still accepted this ballot in that round.
    /// - Parameter isVerified: whether the member also confirmed the round's `VersionClaim`.
    mutating func handleConfirmation(
        _ round: UInt64, isVerified: Bool, by index: Int, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        let confirmedBefore: UInt64 = confirmation.confirmedRound
        guard confirmation.recordResponse(round, by: index, electorate: replica.electorate, now: turn.now) else {
            return
        }
        if confirmation.confirmedRound != confirmedBefore {
            turn.require(confirmation.hasQuorum(in: replica.electorate), else: .confirmedWithoutQuorum)
        }
        if !routing.recordResponse(round, isVerified: isVerified, by: index, now: turn.now) {
            sendWithheldRounds(of: &replica, in: &turn)
        }
        if replica.claims.firstOpenRound != nil {
            let responded = lastRoundWithAllResponses(of: replica)
            replica.claims.closeRounds(abandoningUpTo: responded)
        }
        resumeConfirmedOperations(of: &replica, in: &turn)
        respondToUnblockedReads(in: &turn)
    }

    /// Resumes the operations whose round is confirmed, unless a claim of that or an earlier round is still awaited.
    mutating func resumeConfirmedOperations(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        let completedRound = min(confirmation.confirmedRound, (replica.claims.firstOpenRound ?? .max) - 1)
        while let waiting = waiters.takeConfirmed(upTo: completedRound) { proceed(waiting, of: &replica, in: &turn) }
    }

    /// Responds to each read and barrier for which all proposals that preceded it are chosen.
    mutating func respondToUnblockedReads(in turn: inout Turn<some ReplicaStore>) {
        while let read = waiters.takePendingRead(before: proposals.firstUnchosen) {
            turn.respond(read.id, read.outcome)
        }
        guard knowsAllKeys, waiters.hasBarriers else { return }
        for id in waiters.takeBarriers(confirmedUpTo: confirmation.confirmedRound, before: proposals.firstUnchosen) {
            turn.respond(id, .barrierPassed)
        }
    }
}
