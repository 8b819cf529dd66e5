import KVProtocols

/// Implements rules 3 to 6 of docs/maintainers/protocol.md: when a client's operation may be evaluated, and when the
/// leader may respond.
///
/// The leader *knows* a key once it has established that the key's chosen record is in its store. A *claim* is a
/// checksum of the leader's versions of some keys, which another replica verifies. The *takeover* of transactions
/// resolves the transaction record that earlier leaders left.
extension Leadership {
    mutating func submit(
        _ id: UInt64, _ operation: Operation, wallMilliseconds: UInt64, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        if let rejection = rejection(of: operation, replica: &replica) { return turn.respond(id, .rejected(rejection)) }
        switch operation {
        case .put(let key, let value, let expiresAt, .none)
        where expiresAt != Operation.keptExpiry && !mustWriteWait(key) && !replica.claims.delaysWrites(of: key):
            propose(key, value: value, expiresAt: expiresAt, operation: id, of: &replica, in: &turn)
        case .delete(let key, .none) where !mustWriteWait(key) && !replica.claims.delaysWrites(of: key):
            propose(key, value: nil, expiresAt: 0, operation: id, of: &replica, in: &turn)
        case .barrier:
            // Until every key is known, the store may return records that other members replaced long ago.
            guard knowsAllKeys, transactions.isTakeoverComplete else { return turn.respond(id, .rejected(.electing)) }
            guard !replica.integrity.isQuarantined else {
                return turn.respond(id, .rejected(replica.isSoleReplica ? .failed : .electing))
            }
            waiters.addBarrier(
                WaitingOperation(
                    id: id, operation: operation, wallMilliseconds: wallMilliseconds,
                    round: confirmation.requestRound(), lastSequence: proposals.nextSequence - 1))
        case .get, .put, .delete, .increment, .transaction:
            var waiting = WaitingOperation(id: id, operation: operation, wallMilliseconds: wallMilliseconds)
            if case .get = operation { waiting.round = confirmation.requestRound() }
            proceed(waiting, of: &replica, in: &turn)
        }
    }

    private func rejection(of operation: Operation, replica: inout ReplicaState) -> OperationRejection? {
        if plannedStepDown != nil { return .electing }
        // Until it knows every key, a leader needs a write quorum for reads too, to prove that their records are
        // committed.
        if let rejection = replica.quorumRejection(isWrite: operation.isWrite || !knowsAllKeys) { return rejection }
        return waiters.count + proposals.unchosenCount >= replica.settings.maximumWaiting ? .overloaded : nil
    }

    /// Advances a waiting operation as far as possible. The operation is evaluated, or queued until its key is ready or
    /// a read quorum has confirmed this leader.
    mutating func proceed(
        _ taken: consuming WaitingOperation, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        var waiting: WaitingOperation = taken
        if case .transaction(let transaction) = waiting.operation {
            return proceed(waiting, transaction, of: &replica, in: &turn)
        }
        guard let key = waiting.operation.key else { return }
        let isWrite = waiting.operation.isWrite
        guard isWrite ? !mustWriteWait(key) : !isLocked(key) || transactions.isTakeoverComplete && isKnown(key) else {
            return waiters.park(waiting, on: key)
        }
        if let blindWrite = Decision(unconditional: waiting.operation) {
            if replica.claims.delaysWrites(of: key), deferForVersionClaim(&waiting, CollectionOfOne(key), of: &replica)
            {
                return
            }
            return apply(blindWrite, to: waiting, key, current: nil, of: &replica, in: &turn)
        }
        guard isKnown(key) else {
            waiters.park(waiting, on: key)
            return query(key, of: &replica, in: &turn)
        }
        guard !deferForVersionClaim(&waiting, CollectionOfOne(key), of: &replica) else { return }
        guard isWrite || isConfirmed(waiting) else { return waiters.awaitConfirmation(waiting) }
        let found =
            transactions.withheldWrites[key].map { .verified($0) } ?? lookUp(key, for: waiting, of: &replica, in: &turn)
        guard case .verified(let current) = found else { return }
        let decision = Decision(waiting.operation, current: current, wallMilliseconds: waiting.wallMilliseconds)
        apply(decision, to: waiting, key, current: current, of: &replica, in: &turn)
    }

    /// Whether a single-key write has to wait. It waits if a transaction has locked or reserved the key, or if earlier
    /// operations are already waiting for the key's in-flight writes to finish.
    private func mustWriteWait(_ key: Key) -> Bool {
        isLocked(key) || keyReservation.contains(key) || waiters.hasParked(on: key) && proposals.isInFlight(key)
    }

    private mutating func apply(
        _ decision: Decision, to waiting: WaitingOperation, _ key: Key, current: Record?,
        of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        switch decision {
        case .write(let value, let expiresAt, let number):
            if let rejection = plannedStepDown != nil ? .electing : replica.quorumRejection(isWrite: true) {
                return finish(waiting, .rejected(rejection), in: &turn)
            }
            guard !replica.lacksSpace(for: key, value: value) else {
                return finish(waiting, .rejected(.full), in: &turn)
            }
            propose(
                key, value: value, expiresAt: expiresAt, operation: waiting.id, counterValue: number, of: &replica,
                in: &turn)
            if case .put(_, _, _, .renewal) = waiting.operation, value == current?.value {
                proposals.markLastAsRenewal()
            }
        case .respond(let outcome):
            if isConfirmed(waiting), deleteIfExpired(waiting, key, current, of: &replica, in: &turn) { return }
            // A failed condition reveals the value as a read does, so it needs the same confirmation.
            let isUnchosen = proposals.isUncommitted(key) || transactions.withheldWrites[key] != nil
            respondWhenConfirmed(outcome, to: waiting, unchosenKey: isUnchosen ? key : nil, in: &turn)
        }
    }

    /// Responds to an operation that reveals values but writes nothing. The response waits until a read quorum has
    /// confirmed this leader, and those values are chosen.
    /// - Parameter unchosenKey: a key whose value is not chosen yet.
    mutating func respondWhenConfirmed(
        _ outcome: Outcome, to waiting: WaitingOperation, unchosenKey: Key?, in turn: inout Turn<some ReplicaStore>
    ) {
        var waiting = waiting
        if waiting.round == nil { waiting.round = confirmation.requestRound() }
        guard isConfirmed(waiting) else { return waiters.awaitConfirmation(waiting) }
        turn.require(waiting.round ?? .max <= confirmation.confirmedRound, else: .readUnconfirmed)
        guard let unchosenKey else { return finish(waiting, outcome, in: &turn) }
        if !waiters.addPendingRead(
            .init(id: waiting.id, outcome: outcome, lastAwaitedSequence: proposals.nextSequence - 1))
        {
            waiters.park(waiting, on: unchosenKey)
        }
    }

    /// Writes a tombstone if the key's record has expired. Expiry is a write, because a key that has been reported as
    /// absent must stay absent regardless of another leader's clock.
    /// - Returns: `true` if the response has to wait for that write.
    private mutating func deleteIfExpired(
        _ waiting: WaitingOperation, _ key: Key, _ current: Record?, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) -> Bool {
        guard let current, !current.isTombstone, !current.isLive(at: waiting.wallMilliseconds) else { return false }
        if plannedStepDown != nil || replica.quorumRejection(isWrite: true) != nil {
            finish(waiting, .rejected(.electing), in: &turn)
        } else {
            waiters.park(waiting, on: key)
            guard !isLocked(key), !proposals.isInFlight(key) else { return true }
            proposeExpiry(of: key, at: current.expiresAt, of: &replica, in: &turn)
        }
        return true
    }

    func finish(_ waiting: WaitingOperation, _ outcome: Outcome, in turn: inout Turn<some ReplicaStore>) {
        turn.respond(waiting.id, outcome)
    }

    /// Resumes the operations that waited for this key.
    mutating func wake(_ key: Key, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard let parked = waiters.takeParked(on: key) else { return }
        // Transactions and single-key writes block each other, so they take turns in groups. If they ran in order of
        // arrival, each switch between the two kinds would cost a disk sync. Transactions go first if the key is idle,
        // and single-key writes go first otherwise. Reads are always in the first group.
        let isIdle = !proposals.isInFlight(key) && !isLocked(key)
        var secondGroup: [WaitingOperation] = []
        for waiting in parked {
            let isTransaction = if case .transaction = waiting.operation { true } else { false }
            if !waiting.operation.isWrite || isTransaction == isIdle {
                proceed(waiting, of: &replica, in: &turn)
            } else {
                secondGroup.append(waiting)
            }
        }
        for waiting in secondGroup { proceed(waiting, of: &replica, in: &turn) }
    }

    mutating func wakeOperationsOnReleasedKeys(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        while case let keys = keyReservation.takeReleasedKeys(), !keys.isEmpty { wake(keys, of: &replica, in: &turn) }
    }

    // MARK: - Rejecting and cancelling

    /// Immediately rejects all waiting operations, because too few members are reachable to serve them. Proposed writes
    /// stay undecided until their timeout, because a disconnected member may return.
    mutating func rejectWaiting(_ rejection: OperationRejection, in turn: inout Turn<some ReplicaStore>) {
        for id in waiters.ids { turn.respond(id, .rejected(rejection)) }
        waiters = WaitingOperations()
        keyReservation = KeyReservation()
    }

    /// Responds to the operations that have timed out. Proposals and transactions continue without their clients.
    mutating func cancel(_ ids: Set<UInt64>, electorate: Electorate, in turn: inout Turn<some ReplicaStore>) {
        for (id, acks) in proposals.detachOperations(ids) {
            turn.respond(id, .unknown(acked: electorate.memberCount(acks), required: electorate.writeQuorumSize))
        }
        for id in transactions.abandon(ids) {
            turn.respond(id, .unknown(acked: 0, required: electorate.writeQuorumSize))
        }
        if let owner = keyReservation.owner, ids.contains(owner) { keyReservation.release() }
        for (id, key) in waiters.remove(ids) {
            let isCorrupt = key.map { knownKeys.isCorrupt($0) } ?? false
            turn.respond(id, .rejected(isCorrupt ? .failed : .timeout))
            if let key, !waiters.hasParked(on: key) { dropQuery(key) }
        }
    }

    /// Drops the query for a key that no longer has waiting operations. Otherwise a member that cannot respond would be
    /// queried forever.
    private mutating func dropQuery(_ key: Key) {
        guard !knownKeys.isCorrupt(key), sync?.unresolvedKeys.contains(key) != true else { return }
        queries[key] = nil
    }
}
