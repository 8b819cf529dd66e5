import KVProtocols

/// Implements protocol rules 3 to 6: when a client's operation may be evaluated, and when the leader may respond. The
/// leader *knows* a key once it has established that the key's chosen record is in its store.
extension Leadership {
    mutating func submit(
        _ id: UInt64, _ operation: Operation, wall: UInt64, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        if let refusal = refusal(of: operation, replica: &replica) { return turn.respond(id, .refused(refusal)) }
        switch operation {
        case .put(let key, let value, let expiresAt, .none)
        where expiresAt != Operation.keptExpiry && !mustYield(key) && !replica.claims.delaysWrites(of: key):
            propose(key, value: value, expiresAt: expiresAt, operation: id, of: &replica, in: &turn)
        case .delete(let key, .none) where !mustYield(key) && !replica.claims.delaysWrites(of: key):
            propose(key, value: nil, expiresAt: 0, operation: id, of: &replica, in: &turn)
        case .barrier:
            // Until every key is known, the store may return records that other members replaced long ago.
            guard isComplete, transactions.isSettled else { return turn.respond(id, .refused(.electing)) }
            guard !replica.integrity.isQuarantined else {
                return turn.respond(id, .refused(replica.isAlone ? .failed : .electing))
            }
            waiters.addBarrier(
                Waiting(
                    id: id, operation: operation, wall: wall, round: confirmation.request(), upTo: proposals.next - 1))
        case .get, .put, .delete, .increment, .transaction:
            var waiting = Waiting(id: id, operation: operation, wall: wall)
            if case .get = operation { waiting.round = confirmation.request() }
            proceed(waiting, of: &replica, in: &turn)
        }
    }

    private func refusal(of operation: Operation, replica: inout ReplicaState) -> Refusal? {
        if closing != nil { return .electing }
        // Until it knows every key, a leader needs a write quorum for reads too, to prove that their records are
        // committed.
        if let refusal = replica.quorumRejection(isWrite: operation.isWrite || !isComplete) { return refusal }
        return waiters.count + proposals.unchosen >= replica.settings.maximumWaiting ? .overloaded : nil
    }

    /// Advances a waiting operation as far as possible. The operation is evaluated, or queued until its key is ready or
    /// a read quorum has confirmed this leader.
    mutating func proceed(
        _ taken: consuming Waiting, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        var waiting: Waiting = taken
        if case .transaction(let transaction) = waiting.operation {
            return proceed(waiting, transaction, of: &replica, in: &turn)
        }
        guard let key = waiting.operation.key else { return }
        let isWrite = waiting.operation.isWrite
        guard isWrite ? !mustYield(key) : !isLocked(key) || transactions.isSettled && isKnown(key) else {
            return waiters.park(waiting, on: key)
        }
        if let blind = Decision(unconditional: waiting.operation) {
            if replica.claims.delaysWrites(of: key), awaitsClaim(&waiting, CollectionOfOne(key), of: &replica) {
                return
            }
            return apply(blind, to: waiting, key, current: nil, of: &replica, in: &turn)
        }
        guard isKnown(key) else {
            waiters.park(waiting, on: key)
            return query(key, of: &replica, in: &turn)
        }
        guard !awaitsClaim(&waiting, CollectionOfOne(key), of: &replica) else { return }
        guard isWrite || isConfirmed(waiting) else { return waiters.awaitConfirmation(waiting) }
        let found = transactions.held[key].map { .verified($0) } ?? lookUp(key, for: waiting, of: &replica, in: &turn)
        guard case .verified(let current) = found else { return }
        let decision = Decision(waiting.operation, current: current, wall: waiting.wall)
        apply(decision, to: waiting, key, current: current, of: &replica, in: &turn)
    }

    /// Whether a single-key write has to wait, either for a transaction or behind operations that are waiting for the
    /// key's writes in flight to finish.
    private func mustYield(_ key: Key) -> Bool {
        isLocked(key) || reservation.contains(key) || waiters.hasParked(on: key) && proposals.isInFlight(key)
    }

    private mutating func apply(
        _ decision: Decision, to waiting: Waiting, _ key: Key, current: Record?, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        switch decision {
        case .write(let value, let expiresAt, let number):
            if let refusal = closing != nil ? .electing : replica.quorumRejection(isWrite: true) {
                return finish(waiting, .refused(refusal), in: &turn)
            }
            guard !replica.lacksSpace(for: key, value: value) else {
                return finish(waiting, .refused(.full), in: &turn)
            }
            propose(
                key, value: value, expiresAt: expiresAt, operation: waiting.id, number: number, of: &replica, in: &turn)
            if case .put(_, _, _, .renewal) = waiting.operation, value == current?.value { proposals.silenceLast() }
        case .response(let outcome):
            if isConfirmed(waiting), expireIfDue(waiting, key, current, of: &replica, in: &turn) { return }
            // A failed condition reveals the value as a read does, so it needs the same confirmation.
            let isUnchosen = proposals.isUncommitted(key) || transactions.held[key] != nil
            respondWhenConfirmed(outcome, to: waiting, unchosen: isUnchosen ? key : nil, in: &turn)
        }
    }

    /// Responds to an operation that reveals values but writes nothing. The response waits until a read quorum has
    /// confirmed this leader, and those values are chosen.
    /// - Parameter unchosen: a key whose value is not chosen yet.
    mutating func respondWhenConfirmed(
        _ outcome: Outcome, to waiting: Waiting, unchosen: Key?, in turn: inout Turn<some ReplicaStore>
    ) {
        var waiting = waiting
        if waiting.round == nil { waiting.round = confirmation.request() }
        guard isConfirmed(waiting) else { return waiters.awaitConfirmation(waiting) }
        guard let unchosen else { return finish(waiting, outcome, in: &turn) }
        if !waiters.addRead(.init(id: waiting.id, outcome: outcome, upTo: proposals.next - 1)) {
            waiters.park(waiting, on: unchosen)
        }
    }

    /// Writes a tombstone if the key's record has expired. Expiry is a write, because a key that has been reported as
    /// absent must stay absent regardless of another leader's clock.
    /// - Returns: `true` if the response has to wait for that write.
    private mutating func expireIfDue(
        _ waiting: Waiting, _ key: Key, _ current: Record?, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) -> Bool {
        guard let current, !current.isTombstone, !current.isLive(at: waiting.wall) else { return false }
        if closing != nil || replica.quorumRejection(isWrite: true) != nil {
            finish(waiting, .refused(.electing), in: &turn)
        } else {
            waiters.park(waiting, on: key)
            guard !isLocked(key), !proposals.isInFlight(key) else { return true }
            proposeExpiry(of: key, at: current.expiresAt, of: &replica, in: &turn)
        }
        return true
    }

    func finish(_ waiting: Waiting, _ outcome: Outcome, in turn: inout Turn<some ReplicaStore>) {
        turn.respond(waiting.id, outcome)
    }

    /// Resumes the operations that waited for this key.
    mutating func wake(_ key: Key, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard let parked = waiters.takeParked(on: key) else { return }
        // Transactions and single-key writes block each other, so they take turns in groups. If they ran in order of
        // arrival, each switch between the two kinds would cost a disk sync.
        let isIdle = !proposals.isInFlight(key) && !isLocked(key)
        var second: [Waiting] = []
        for waiting in parked {
            let isTransaction = if case .transaction = waiting.operation { true } else { false }
            if !waiting.operation.isWrite || isTransaction == isIdle {
                proceed(waiting, of: &replica, in: &turn)
            } else {
                second.append(waiting)
            }
        }
        for waiting in second { proceed(waiting, of: &replica, in: &turn) }
    }

    mutating func wakeUnreserved(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        while case let keys = reservation.takeReleased(), !keys.isEmpty { wake(keys, of: &replica, in: &turn) }
    }

    // MARK: - Rejecting and cancelling

    /// Immediately rejects all waiting operations, because too few members are reachable to serve them. Proposed writes
    /// stay undecided until their timeout, because a disconnected member may return.
    mutating func rejectWaiting(_ refusal: Refusal, in turn: inout Turn<some ReplicaStore>) {
        for id in waiters.ids { turn.respond(id, .refused(refusal)) }
        waiters = WaitingOperations()
        reservation = KeyReservation()
    }

    /// Responds to the operations that have timed out. Proposals and transactions continue without their clients.
    mutating func cancel(_ ids: Set<UInt64>, electorate: Electorate, in turn: inout Turn<some ReplicaStore>) {
        for (id, acks) in proposals.abandon(ids) {
            turn.respond(id, .unknown(acked: electorate.count(acks), required: electorate.writeQuorum))
        }
        for id in transactions.abandon(ids) { turn.respond(id, .unknown(acked: 0, required: electorate.writeQuorum)) }
        if let owner = reservation.owner, ids.contains(owner) { reservation.release() }
        for (id, key) in waiters.remove(ids) {
            let isCorrupt = key.map { knownKeys.isCorrupt($0) } ?? false
            turn.respond(id, .refused(isCorrupt ? .failed : .timeout))
            if let key, !waiters.hasParked(on: key) { forgetQuery(key) }
        }
    }

    /// Drops the query for a key that no longer has waiting operations. Otherwise a member that cannot respond would be
    /// queried forever.
    private mutating func forgetQuery(_ key: Key) {
        guard !knownKeys.isCorrupt(key), sync?.unsettled.contains(key) != true else { return }
        queries[key] = nil
    }
}
