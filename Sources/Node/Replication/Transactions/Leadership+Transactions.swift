import KVProtocols

/// Rule 12: a transaction is chosen together with the transaction record that lists it, and only then are its writes
/// proposed. Until then its keys are locked against reads and writes.
extension Leadership {
    func isLocked(_ key: Key) -> Bool { transactions.isLocked(key) }

    /// Advances a transaction as far as possible.
    ///
    /// The transaction waits for in-flight writes, and for keys whose chosen record the leader does not know, one at a
    /// time. It holds no locks while it waits. It need not wait for other transactions: it may depend on their writes,
    /// because the transaction record lists it after them.
    mutating func proceed(
        _ waiting: Waiting, _ transaction: Transaction, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard let first = transaction.keys.first else { return finish(waiting, .transacted(true, []), in: &turn) }
        let hasReserved = reservation.owner == waiting.id
        if hasReserved { reservation.release() }
        // A new transaction record would replace the inherited one, which this leader has not resolved yet.
        guard transactions.isDecided else { return waiters.park(waiting, on: first) }
        guard !transactions.isFull || !transaction.isWrite else { return waiters.park(waiting, on: .register) }
        var waiting = waiting
        guard !awaitsClaim(&waiting, transaction.inputKeys, of: &replica) else { return }
        let isWrite = transaction.isWrite
        for key in transaction.keys {
            // Queue behind the operations that already wait for the key. They would otherwise starve.
            guard !isWrite || hasReserved || !isLockedByTransaction(key) || !waiters.hasParked(on: key) else {
                return waiters.park(waiting, on: key)
            }
            guard transactions.held[key] == nil else { continue }
            if isWrite, let sequence = proposals.newestInFlight(key), proposals[sequence].part != .released {
                reservation.reserve(transaction.keys, for: waiting.id)
                return waiters.park(waiting, on: key)
            }
            guard isKnown(key) else {
                let unknown: [Key] = transaction.keys.filter { !isKnown($0) && transactions.held[$0] == nil }
                // Wait for the last key, because responses arrive in order. Waiting for the first key would repeat this
                // loop for each response.
                waiters.park(waiting, on: unknown.last ?? key)
                // Query all unknown keys in one round trip.
                for key in unknown { query(key, of: &replica, in: &turn) }
                return
            }
        }
        var records: [Key: Record] = [:]
        var loader = TransactionLoader(transaction, wall: waiting.wall)
        var unchosen: Key?
        // A key that is only overwritten is not read, and its expected version stays `.zero`. An unverified expected
        // version could make the next leader discard the transaction after it was acknowledged.
        for key in transaction.inputKeys where !loader.isOverLimit {
            let held = transactions.held[key]
            if held != nil || proposals.isUncommitted(key) { unchosen = key }
            let found = held.map { .verified($0) } ?? lookUp(key, for: waiting, of: &replica, in: &turn)
            guard case .verified(let record) = found else { return }
            if let record { records[key] = loader.load(record, of: key) }
        }
        guard !loader.isOverLimit else { return finish(waiting, .refused(.tooLarge), in: &turn) }
        let expired = records.filter { !$1.isTombstone && !$1.isLive(at: waiting.wall) }.sorted { $0.key < $1.key }
        guard expired.isEmpty else { return expire(expired, waiting, of: &replica, in: &turn) }
        decide(waiting, transaction, records, unchosen: unchosen, of: &replica, in: &turn)
    }

    /// Whether an unchosen transaction includes the key.
    private func isLockedByTransaction(_ key: Key) -> Bool { transactions.locks[key] != nil }

    /// Writes tombstones for a transaction's expired keys. A key that the transaction treats as absent must stay
    /// absent, regardless of another leader's clock.
    private mutating func expire(
        _ expired: [(key: Key, value: Record)], _ waiting: Waiting, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard closing == nil, replica.quorumRejection(isWrite: true) == nil else {
            return finish(waiting, .refused(.electing), in: &turn)
        }
        // Several keys are deleted together, so that they share a disk sync. The deletes count as waiting operations,
        // so they must leave capacity for other clients.
        let capacity = max((replica.settings.maximumWaiting / 2 - waiters.count - proposals.unchosen) / 2, 1)
        let idle = expired.filter { !isLocked($0.key) && !proposals.isInFlight($0.key) }.prefix(capacity)
        waiters.park(waiting, on: (idle.last ?? expired[expired.count - 1]).key)
        for (key, record) in idle { proposeExpiry(of: key, at: record.expiresAt, of: &replica, in: &turn) }
    }

    private mutating func decide(
        _ waiting: Waiting, _ transaction: Transaction, _ records: [Key: Record], unchosen: Key?,
        of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        let holds = transaction.tests.allSatisfy { test in
            test.holds(for: records[test.key].flatMap { $0.isTombstone ? nil : $0 })
        }
        let operations: [Operation] = holds ? transaction.then : transaction.otherwise
        var outcomes: [Outcome] = []
        var writes: [KeyRecord] = []
        outcomes.reserveCapacity(operations.count)
        for operation in operations {
            guard let key = operation.key else { continue }
            switch Decision(operation, current: records[key], wall: waiting.wall) {
            case .write(let value, let expiresAt, let number):
                let version = Version(ballot: ballot, sequence: proposals.next + UInt64(writes.count))
                let record = Record(key: key, version: version, value: value, expiresAt: expiresAt)
                if writes.isEmpty { writes.reserveCapacity(operations.count) }
                writes.append(KeyRecord(key: key, record: record))
                outcomes.append(.written(version, acks: 0, required: 0, value: number))
            case .response(.notANumber(let current)):
                return respondWhenConfirmed(.notANumber(current: current), to: waiting, unchosen: unchosen, in: &turn)
            case .response(let outcome): outcomes.append(outcome)
            }
        }
        let outcome = Outcome.transacted(holds, outcomes)
        guard !writes.isEmpty else { return respondWhenConfirmed(outcome, to: waiting, unchosen: unchosen, in: &turn) }
        if let refusal = closing != nil ? .electing : replica.quorumRejection(isWrite: true) {
            return finish(waiting, .refused(refusal), in: &turn)
        }
        guard
            transaction.isRemoval
                || !writes.contains(where: { replica.lacksSpace(for: $0.key, value: $0.record.value) })
        else {
            return finish(waiting, .refused(.full), in: &turn)
        }
        let expected = transaction.keys.map { key in
            // A tombstone may be purged at any time, so the key is expected to be absent. The exception is a tombstone
            // from an unchosen transaction on which this one depends.
            let expectsAbsent = records[key].map { $0.isTombstone && transactions.held[key] == nil } ?? true
            return Register.Expectation(key: key, version: expectsAbsent ? .zero : records[key]?.version ?? .zero)
        }
        begin(
            Register.Entry(expected: expected, writes: writes), outcome, operation: waiting.id, of: &replica, in: &turn)
    }

    // MARK: - Committing

    /// Starts a transaction: locks its keys, withholds its writes from the members and lists it in the next transaction
    /// record.
    /// - Parameter entry: the transaction. Its writes must have the next sequence numbers, in order.
    mutating func begin(
        _ entry: Register.Entry, _ outcome: Outcome, operation: UInt64?, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        let first = proposals.next
        for (index, write) in entry.writes.enumerated() {
            proposals.append(
                Proposals.Proposal(
                    key: write.key, record: write.record, acks: 0, operation: nil, number: nil,
                    bytes: write.record.value?.count ?? 0, part: .held,
                    groupSize: UInt16(clamping: entry.writes.count - index), sentAt: turn.now))
            transactions.held[write.key] = write.record
        }
        transactions.lock(entry.expected.map(\.key))
        transactions.add(
            Transactions.Open(entry: entry, operation: operation, outcome: outcome, writes: first..<proposals.next))
        writeRegister(of: &replica, in: &turn)
    }

    /// Proposes a transaction record that lists all open transactions. Only one transaction record is in flight at a
    /// time, so transactions that begin during that time are batched into the next record.
    mutating func writeRegister(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard !transactions.isInFlight else { return }
        transactions.isInFlight = true
        transactions.outdated = 0
        transactions.listAll()
        // A member that lacks the previous transaction record gets this one instead.
        if let former = transactions.register?.version.sequence, proposals.retained.contains(former) {
            proposals.acknowledge(former, by: replica.electorate.everyone)
        }
        let register = Register(
            version: Version(ballot: ballot, sequence: proposals.next), entries: transactions.open.map(\.entry))
        transactions.register = register
        proposals.append(
            Proposals.Proposal(
                key: .register, record: nil, acks: 0, operation: nil, number: nil, bytes: transactions.bytes,
                sentAt: turn.now))
        replica.sendToOthers(.register(register), in: &turn)
        replica.save(register, store: &turn.store)
        turn.sendWhenDurable(.accepted(sequence: register.version.sequence), to: replica.me, replica.header)
    }

    /// Releases the writes and locks of the transactions that the newest transaction record lists, and responds to
    /// their clients. Called when that record is on a write quorum, which makes these transactions chosen.
    mutating func registerChosen(
        acks: Electorate.Set, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        transactions.isInFlight = false
        transactions.lastChosen = transactions.register
        transactions.inherited = .settled
        transactions.idleSince = turn.now
        turn.output.statusChanged = true
        var free: [Key] = []
        var released: [Range<UInt64>] = []
        for index in transactions.open.indices
        where transactions.open[index].isListed && !transactions.open[index].isChosen {
            let open = transactions.open[index]
            transactions.choose(index)
            for sequence in open.writes { release(sequence, of: &replica, in: &turn) }
            if let last = released.last, last.upperBound == open.writes.lowerBound {
                released[released.count - 1] = last.lowerBound..<open.writes.upperBound
            } else {
                released.append(open.writes)
            }
            if let operation = open.operation {
                turn.respond(operation, open.outcome.stored(on: acks, replica.electorate))
            }
            free += transactions.unlock(open.entry.expected.map(\.key))
        }
        if replica.sendsApply { sendApply(for: released, of: replica, in: &turn) }
        if transactions.open.contains(where: { !$0.isListed }) { writeRegister(of: &replica, in: &turn) }
        wake(free, of: &replica, in: &turn)
    }

    /// Proposes a write of a chosen transaction.
    private mutating func release(
        _ sequence: UInt64, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard let record = proposals[sequence].record else { return }
        let key = proposals[sequence].key
        if transactions.held[key]?.version == record.version { transactions.held[key] = nil }
        proposals.release(sequence, now: turn.now)
        guard replica.sendsApply else { return sendOut(key, record, .written, of: &replica, in: &turn) }
        proposals.markInFlight(key, sequence)
        replica.put(key, record, replacing: turn.store.version(of: key), store: &turn.store)
    }

    /// Sends `apply` for these writes. A member that lacks the transaction record does not respond, and gets the writes
    /// when they are resent.
    private func sendApply(
        for writes: [Range<UInt64>], of replica: ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        // The disk sync is not delayed if watchers wait for the writes. Nor is it delayed if the writes are large,
        // because each transaction record repeats them until they are chosen, which would cost more than a sync.
        let mayWait: Bool = log == nil && closing == nil && transactions.bytes <= Self.delayedSyncLimitBytes
        for sequences in writes {
            replica.sendToOthers(.apply(sequences, mayWait: mayWait), in: &turn)
            turn.sendWhenDurable(.applied(sequences), to: replica.me, replica.header)
        }
        turn.output.mayWait = mayWait
    }

    private static let delayedSyncLimitBytes: Int = 96 << 10

    mutating func wake(_ keys: [Key], of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        for key in keys where !isLocked(key) {
            if knownKeys.isCorrupt(key), !proposals.isInFlight(key) { query(key, of: &replica, in: &turn) }
            wake(key, of: &replica, in: &turn)
        }
    }

    /// Handles a transaction's write that has been chosen. After its last write, the transaction is finished, and the
    /// next transaction record omits it.
    mutating func written(
        _ sequence: UInt64, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard transactions.finishWrite(sequence) else { return }
        transactions.idleSince = turn.now
        // Other transactions may be waiting for space in the transaction record. Wake only as many as fit.
        guard !transactions.isFull, var queue = waiters.takeParked(on: .register) else { return }
        var woken = 0
        while woken < queue.count, !transactions.isFull {
            proceed(queue[woken], of: &replica, in: &turn)
            woken += 1
        }
        queue.removeFirst(woken)
        waiters.restore(queue, on: .register)
    }

    /// Writes an empty transaction record after an idle period. This allows purging the tombstones of the keys in the
    /// previous record, and saves the next leader from querying those keys.
    mutating func tickTransactions(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        decideIfFound(of: &replica, in: &turn)
        guard transactions.isSettled, transactions.open.isEmpty,
            transactions.outdated != 0 || transactions.register?.entries.isEmpty == false,
            turn.now >= transactions.idleSince + Self.idleMilliseconds, closing == nil
        else { return }
        writeRegister(of: &replica, in: &turn)
    }

    private static let idleMilliseconds: UInt64 = 1_000

    // MARK: - Ending the leadership

    /// Whether an empty transaction record should precede a leadership transfer. Otherwise the successor would roll the
    /// finished transactions forward again, which needs too much space on a full disk and too much time on a slow link.
    var hasLargeFinishedRegister: Bool {
        transactions.isSettled && transactions.open.isEmpty && transactions.register?.isLarge == true
    }

    /// Whether the only unchosen proposal is an empty transaction record. No client waits for that record, so a
    /// leadership transfer is not cancelled if a slow disk delays the record.
    var awaitsOnlyEmptyRegister: Bool {
        proposals.unchosen == 1 && transactions.isInFlight && transactions.open.isEmpty
    }

    /// Responds to the clients of unchosen transactions when the leadership ends. A transaction that no transaction
    /// record lists is rejected, because no other node has seen it. The outcome of the others is unknown.
    func endTransactions(_ refusal: Refusal, electorate: Electorate, in turn: inout Turn<some ReplicaStore>) {
        for open in transactions.open where !open.isChosen {
            guard let operation = open.operation else { continue }
            turn.respond(
                operation, open.isListed ? .unknown(acked: 0, required: electorate.writeQuorum) : .refused(refusal))
        }
    }
}

extension Outcome {
    /// Returns this outcome with each write's acknowledgement count set to the number of members that have the
    /// transaction record.
    fileprivate func stored(on acks: Electorate.Set, _ electorate: Electorate) -> Outcome {
        guard case .transacted(let holds, let outcomes) = self else { return self }
        return .transacted(
            holds,
            outcomes.map { outcome in
                guard case .written(let version, _, _, let value) = outcome else { return outcome }
                return .written(
                    version, acks: electorate.count(acks), required: electorate.writeQuorum, value: value)
            })
    }
}
