import KVProtocols

/// Implements protocol rule 14: no operation is evaluated on the basis of the leader's backend alone.
///
/// A *claim* is a checksum of the leader's versions of the operation's keys. The leader sends the claim with the round
/// of messages that confirms its leadership (the confirmation round), and a second replica confirms the claim. If no
/// replica does, the leader *attests* the versions: it checks them against its own `RangeSums`.
extension Leadership {
    enum Lookup {
        case verified(Record?)
        /// The operation was queued or rejected.
        case deferred
    }

    /// Whether this leader has its peers verify versions. With a read quorum of one it cannot, because reads then
    /// exchange no message that could carry a claim.
    private func verifiesWithPeers(_ replica: borrowing ReplicaState) -> Bool {
        replica.verifiesReads && !replica.electorate.isReadQuorum(ownBit) && !replica.integrity.isQuarantined
    }

    /// Adds the operation's keys to the claim of the next round, each key only once. An operation with many keys is
    /// spread over several rounds, so that it does not block any replica's event loop for long. Returns whether the
    /// operation was queued to wait for the response to a claim.
    mutating func deferForVersionClaim(
        _ waiting: inout WaitingOperation, _ keys: some RandomAccessCollection<Key>, of replica: inout ReplicaState
    ) -> Bool {
        guard waiting.claimedKeyCount < keys.count, verifiesWithPeers(replica) else { return false }
        let round = confirmation.nextRound
        if waiting.firstClaimRound == 0 { waiting.firstClaimRound = round }
        let isWrite = waiting.operation.isWrite
        var (isVerified, remainingKeys): (Bool, Int) = (true, replica.settings.maximumKeysPerVerification)
        for key in keys.dropFirst(waiting.claimedKeyCount) {
            waiting.claimedKeyCount += 1
            let inFlightVersion = proposals.newestInFlight(key).map { Version(ballot: ballot, sequence: $0) }
            guard
                !replica.claims.addKeyAndCheckVerified(
                    key, in: round, inFlightVersion: inFlightVersion, isForWrite: isWrite)
            else {
                continue
            }
            (isVerified, remainingKeys) = (false, remainingKeys - 1)
            if remainingKeys <= 0 { break }
        }
        guard !isVerified else { return false }
        waiting.round = confirmation.requestRound()
        waiters.awaitConfirmation(waiting)
        return true
    }

    /// Reads and verifies the key's newest record for an operation.
    mutating func lookUp(
        _ key: Key, for waiting: WaitingOperation, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) -> Lookup {
        let found = turn.store.record(of: key)
        guard found.isDefinite else {
            waiters.park(waiting, on: key)
            handleCorruptRecord(key, of: &replica, in: &turn)
            return .deferred
        }
        let record = found.value
        if !replica.integrity.isQuarantined,
            !verifiesWithPeers(replica) || replica.claims.isVerified(key, version: record?.version)
        {
            return .verified(record)
        }
        switch replica.attest(key, is: record?.version, store: turn.store) {
        case .intact:
            return .verified(record)
        case .pending:
            var waiting = waiting
            (waiting.firstClaimRound, waiting.claimedKeyCount) = (0, 0)
            waiters.park(waiting, on: .nextTick)
        case .corrupt:
            // A request rejected with `electing` is retried, and reaches the replica that takes over.
            finish(waiting, .rejected(replica.isSoleReplica ? .failed : .electing), in: &turn)
        }
        return .deferred
    }

    /// The last round that has a response from every replica that could confirm a claim.
    func lastRoundWithAllResponses(of replica: borrowing ReplicaState) -> UInt64 {
        let others = replica.reachable & ~ownBit
        var lowest = confirmation.confirmedRound
        for index in peers.indices where others & Electorate.bit(at: index) != 0 && isInSync(index) {
            lowest = min(lowest, confirmation.lastRound(respondedBy: index))
        }
        return lowest
    }

    /// Stops waiting for slow replicas to confirm claims. Also retries the operations whose attestation was waiting for
    /// a scan of the key's range.
    mutating func tickVerification(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        replica.claims.closeRounds(
            abandoningUpTo: min(confirmation.confirmedRound, (routing.firstWithheldRound ?? .max) - 1))
        if routing.isOverdue(now: turn.now) { sendWithheldRounds(of: &replica, in: &turn) }
        resumeConfirmedOperations(of: &replica, in: &turn)
        wake(.nextTick, of: &replica, in: &turn)
        guard !replica.claims.isEmpty else { return }
        replica.claims.forget(before: waiters.oldestClaimRound ?? confirmation.nextRound)
    }
}
