import KVProtocols

/// A transaction is chosen together with the transaction record that lists it, and only then are its writes proposed.
/// Until then its keys are locked against reads and writes. This is rule 12 (Transact) in docs/maintainers/protocol.md.
extension Leadership {
    func isLocked(_ key: Key) -> Bool { transactions.isLocked(key) }

    /// Advances a transaction as far as possible.
    ///
    /// The transaction waits for one key at a time, if the key has a write in flight or the leader does not know its
    /// chosen record. It holds no locks while it waits. It need not wait for other transactions: it may depend on their
    /// writes, because the transaction record lists it after them.
    mutating func proceed(
        _ waiting: WaitingOperation, _ transaction: Transaction, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard let firstKey = transaction.keys.first else { return finish(waiting, .transacted(true, []), in: &turn) }
        let hasReserved = keyReservation.owner == waiting.id
        if hasReserved { keyReservation.release() }
        // A new transaction record would replace the inherited one, which this leader has not resolved yet.
        guard transactions.areInheritedResolved else { return waiters.park(waiting, on: firstKey) }
        guard !transactions.isFull || !transaction.isWrite else { return waiters.park(waiting, on: .transactionRecord) }
        var waiting = waiting
        guard !deferForVersionClaim(&waiting, transaction.inputKeys, of: &replica) else { return }
        let isWrite = transaction.isWrite
        for key in transaction.keys {
            // Queue behind the operations that already wait for the key. They would otherwise starve.
            guard !isWrite || hasReserved || !isLockedByTransaction(key) || !waiters.hasParked(on: key) else {
                return waiters.park(waiting, on: key)
            }
            guard transactions.withheldWrites[key] == nil else { continue }
            if isWrite, let sequence = proposals.newestInFlight(key), proposals[sequence].transactionRole != .released {
                keyReservation.reserve(transaction.keys, for: waiting.id)
                return waiters.park(waiting, on: key)
            }
            guard isKnown(key) else {
                let unknown: [Key] = transaction.keys.filter { !isKnown($0) && transactions.withheldWrites[$0] == nil }
                // Wait for the last key, because responses arrive in order. Waiting for the first key would repeat this
                // loop for each response.
                waiters.park(waiting, on: unknown.last ?? key)
                // Query all unknown keys in one round trip.
                for key in unknown { query(key, of: &replica, in: &turn) }
                return
            }
        }
        var records: [Key: Record] = [:]
        var loader = TransactionLoader(transaction, wallMilliseconds: waiting.wallMilliseconds)
        var uncommittedKey: Key?
        // A key that is only overwritten is not read, and its expected version stays `.zero`. An unverified expected
        // version could make the next leader discard the transaction after it was acknowledged.
        for key in transaction.inputKeys where !loader.isOverLimit {
            let withheld = transactions.withheldWrites[key]
            if withheld != nil || proposals.isUncommitted(key) { uncommittedKey = key }
            let found = withheld.map { .verified($0) } ?? lookUp(key, for: waiting, of: &replica, in: &turn)
            guard case .verified(let record) = found else { return }
            if let record { records[key] = loader.load(record, of: key) }
        }
        guard !loader.isOverLimit else { return finish(waiting, .rejected(.tooLarge), in: &turn) }
        let expired = records.filter { !$1.isTombstone && !$1.isLive(at: waiting.wallMilliseconds) }.sorted {
            $0.key < $1.key
        }
        guard expired.isEmpty else { return expire(expired, waiting, of: &replica, in: &turn) }
        evaluateTransaction(waiting, transaction, records, uncommittedKey: uncommittedKey, of: &replica, in: &turn)
    }

    /// Whether an unchosen or unresolved transaction includes the key. Unlike `isLocked`, this does not count every key
    /// as locked while the leader waits for the members' transaction records.
    private func isLockedByTransaction(_ key: Key) -> Bool { transactions.locks[key] != nil }

    /// Writes tombstones for a transaction's expired keys. A key that the transaction treats as absent must stay
    /// absent, regardless of another leader's clock.
    private mutating func expire(
        _ expired: [(key: Key, value: Record)], _ waiting: WaitingOperation, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard plannedStepDown == nil, replica.quorumRejection(isWrite: true) == nil else {
            return finish(waiting, .rejected(.electing), in: &turn)
        }
        // Several keys are deleted together, so that they share a disk sync. The deletes count as waiting operations,
        // so they must leave capacity for other clients.
        let capacity = max((replica.settings.maximumWaiting / 2 - waiters.count - proposals.unchosenCount) / 2, 1)
        let expirable = expired.filter { !isLocked($0.key) && !proposals.isInFlight($0.key) }.prefix(capacity)
        waiters.park(waiting, on: (expirable.last ?? expired[expired.count - 1]).key)
        for (key, record) in expirable { proposeExpiry(of: key, at: record.expiresAt, of: &replica, in: &turn) }
    }

    private mutating func evaluateTransaction(
        _ waiting: WaitingOperation, _ transaction: Transaction, _ records: [Key: Record], uncommittedKey: Key?,
        of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        let testsHold = transaction.tests.allSatisfy { test in
            test.holds(for: records[test.key].flatMap { $0.isTombstone ? nil : $0 })
        }
        let operations: [Operation] = testsHold ? transaction.then : transaction.otherwise
        var outcomes: [Outcome] = []
        var writes: [KeyRecord] = []
        outcomes.reserveCapacity(operations.count)
        for operation in operations {
            guard let key = operation.key else { continue }
            switch Decision(operation, current: records[key], wallMilliseconds: waiting.wallMilliseconds) {
            case .write(let value, let expiresAt, let number):
                let version = Version(ballot: ballot, sequence: proposals.nextSequence + UInt64(writes.count))
                let record = Record(key: key, version: version, value: value, expiresAt: expiresAt)
                if writes.isEmpty { writes.reserveCapacity(operations.count) }
                writes.append(KeyRecord(key: key, record: record))
                outcomes.append(.written(version, acks: 0, required: 0, value: number))
            case .respond(.notANumber(let current)):
                return respondWhenConfirmed(
                    .notANumber(current: current), to: waiting, unchosenKey: uncommittedKey, in: &turn)
            case .respond(let outcome): outcomes.append(outcome)
            }
        }
        let outcome = Outcome.transacted(testsHold, outcomes)
        guard !writes.isEmpty else {
            return respondWhenConfirmed(outcome, to: waiting, unchosenKey: uncommittedKey, in: &turn)
        }
        if let rejection = plannedStepDown != nil ? .electing : replica.quorumRejection(isWrite: true) {
            return finish(waiting, .rejected(rejection), in: &turn)
        }
        guard
            transaction.putsOnlyRemoveData
                || !writes.contains(where: { replica.lacksSpace(for: $0.key, value: $0.record.value) })
        else {
            return finish(waiting, .rejected(.full), in: &turn)
        }
        let expected = transaction.keys.map { key in
            // A tombstone may be purged at any time, so a deleted key is expected to be absent. The exception is a
            // tombstone from an unchosen transaction on which this one depends.
            let expectsAbsent = records[key].map { $0.isTombstone && transactions.withheldWrites[key] == nil } ?? true
            return Register.Expectation(key: key, version: expectsAbsent ? .zero : records[key]?.version ?? .zero)
        }
        beginTransaction(
            Register.Entry(expected: expected, writes: writes), outcome, operation: waiting.id, of: &replica, in: &turn)
    }

    // MARK: - Committing

    /// Starts a transaction: locks its keys, withholds its writes from the members and lists it in the next transaction
    /// record.
    /// - Parameter entry: the transaction. Its writes must have the next sequence numbers, in order.
    mutating func beginTransaction(
        _ entry: Register.Entry, _ outcome: Outcome, operation: UInt64?, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        let first = proposals.nextSequence
        for (index, write) in entry.writes.enumerated() {
            replica.monitor.checkProposal(write.record.version, in: &turn)
            proposals.append(
                Proposals.Proposal(
                    key: write.key, record: write.record, acks: 0, operation: nil, counterValue: nil,
                    bytes: write.record.value?.count ?? 0, transactionRole: .withheld,
                    groupSize: UInt16(clamping: entry.writes.count - index), sentAt: turn.now))
            transactions.withheldWrites[write.key] = write.record
        }
        transactions.lock(entry.expected.map(\.key))
        transactions.add(
            Transactions.OpenTransaction(
                entry: entry, operation: operation, outcome: outcome, writes: first..<proposals.nextSequence))
        proposeTransactionRecord(of: &replica, in: &turn)
    }

    /// Proposes a transaction record that lists all open transactions. Only one transaction record is in flight at a
    /// time, so transactions that begin during that time are batched into the next record.
    mutating func proposeTransactionRecord(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard !transactions.isRecordInFlight else { return }
        transactions.isRecordInFlight = true
        transactions.outdatedMembers = 0
        transactions.markAllListed()
        // A member that lacks the previous transaction record gets this one instead.
        if let previous = transactions.newestTransactionRecord?.version.sequence, proposals.retained.contains(previous)
        {
            proposals.acknowledge(previous, by: replica.electorate.allNodes)
        }
        let register = Register(
            version: Version(ballot: ballot, sequence: proposals.nextSequence), entries: transactions.open.map(\.entry))
        replica.monitor.checkProposal(register.version, in: &turn)
        transactions.newestTransactionRecord = register
        proposals.append(
            Proposals.Proposal(
                key: .transactionRecord, record: nil, acks: 0, operation: nil, counterValue: nil,
                bytes: transactions.bytes,
                sentAt: turn.now))
        replica.sendToOthers(.register(register), in: &turn)
        replica.save(register, store: &turn.store)
        turn.sendWhenDurable(.accepted(sequence: register.version.sequence), to: replica.localNode, replica.header)
    }

    /// Releases the writes and locks of the transactions that the newest transaction record lists, and responds to
    /// their clients. Called when that record is on a write quorum, which makes these transactions chosen.
    mutating func handleChosenTransactionRecord(
        acks: Electorate.Set, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        transactions.isRecordInFlight = false
        transactions.chosenTransactionRecord = transactions.newestTransactionRecord
        transactions.takeover = .complete
        transactions.idleSince = turn.now
        turn.output.statusChanged = true
        var unlockedKeys: [Key] = []
        var released: [Range<UInt64>] = []
        for index in transactions.open.indices
        where transactions.open[index].isListed && !transactions.open[index].isChosen {
            let open = transactions.open[index]
            transactions.markChosen(index)
            for sequence in open.writes { releaseWrite(sequence, of: &replica, in: &turn) }
            if let last = released.last, last.upperBound == open.writes.lowerBound {
                released[released.count - 1] = last.lowerBound..<open.writes.upperBound
            } else {
                released.append(open.writes)
            }
            if let operation = open.operation {
                turn.respond(operation, open.outcome.withAcknowledgements(from: acks, replica.electorate))
            }
            unlockedKeys += transactions.unlock(open.entry.expected.map(\.key))
        }
        sendApply(for: released, of: replica, in: &turn)
        if transactions.open.contains(where: { !$0.isListed }) { proposeTransactionRecord(of: &replica, in: &turn) }
        wake(unlockedKeys, of: &replica, in: &turn)
    }

    /// Proposes a write of a chosen transaction.
    private mutating func releaseWrite(
        _ sequence: UInt64, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard let record = proposals[sequence].record else { return }
        let key = proposals[sequence].key
        if transactions.withheldWrites[key]?.version == record.version { transactions.withheldWrites[key] = nil }
        proposals.release(sequence, now: turn.now)
        proposals.markInFlight(key, sequence)
        replica.put(key, record, replacing: turn.store.version(of: key), store: &turn.store)
    }

    /// Sends `apply` for these writes. A member that lacks the transaction record does not respond, and gets the writes
    /// when they are resent.
    private func sendApply(
        for writes: [Range<UInt64>], of replica: ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        // The members may delay the disk sync for these writes, unless watchers wait for the writes, the leader plans
        // to step down, or the writes are large. Each transaction record repeats the writes until they are chosen,
        // which for large writes would cost more than a disk sync.
        let mayWait: Bool =
            changeLog == nil && plannedStepDown == nil && transactions.bytes <= Self.delayedSyncLimitBytes
        for sequences in writes {
            replica.sendToOthers(.apply(sequences, mayWait: mayWait), in: &turn)
            turn.sendWhenDurable(.applied(sequences), to: replica.localNode, replica.header)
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
    mutating func handleChosenTransactionWrite(
        _ sequence: UInt64, of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard transactions.finishWrite(sequence) else { return }
        transactions.idleSince = turn.now
        // Other transactions may be waiting for space in the transaction record. Wake only as many as fit.
        guard !transactions.isFull, var queue = waiters.takeParked(on: .transactionRecord) else { return }
        var woken = 0
        while woken < queue.count, !transactions.isFull {
            proceed(queue[woken], of: &replica, in: &turn)
            woken += 1
        }
        queue.removeFirst(woken)
        waiters.restore(queue, on: .transactionRecord)
    }

    /// Writes an empty transaction record after an idle period. This allows purging the tombstones of the keys in the
    /// previous record, and saves the next leader from querying those keys.
    mutating func tickTransactions(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        resolveInheritedTransactions(of: &replica, in: &turn)
        guard transactions.isTakeoverComplete, transactions.open.isEmpty,
            transactions.outdatedMembers != 0 || transactions.newestTransactionRecord?.entries.isEmpty == false,
            turn.now >= transactions.idleSince + Self.emptyRecordDelayMilliseconds, plannedStepDown == nil
        else { return }
        proposeTransactionRecord(of: &replica, in: &turn)
    }

    private static let emptyRecordDelayMilliseconds: UInt64 = 1_000

    // MARK: - Ending the leadership

    /// Whether an empty transaction record should precede a leadership transfer. Otherwise the successor would roll the
    /// finished transactions forward again, which needs too much space on a full disk and too much time on a slow link.
    var hasLargeFinishedTransactionRecord: Bool {
        transactions.isTakeoverComplete && transactions.open.isEmpty
            && transactions.newestTransactionRecord?.isLarge == true
    }

    /// Whether the only unchosen proposal is an empty transaction record. No client waits for that record, so a
    /// leadership transfer is not cancelled if a slow disk delays the record.
    var awaitsOnlyEmptyTransactionRecord: Bool {
        proposals.unchosenCount == 1 && transactions.isRecordInFlight && transactions.open.isEmpty
    }

    /// Responds to the clients of unchosen transactions when the leadership ends. A transaction that no transaction
    /// record lists is rejected, because no other node has seen it. The outcome of the others is unknown.
    func failPendingTransactions(
        _ rejection: OperationRejection, electorate: Electorate, in turn: inout Turn<some ReplicaStore>
    ) {
        for open in transactions.open where !open.isChosen {
            guard let operation = open.operation else { continue }
            turn.respond(
                operation,
                open.isListed ? .unknown(acked: 0, required: electorate.writeQuorumSize) : .rejected(rejection))
        }
    }
}

extension Outcome {
    /// Returns this outcome with each write's acknowledgement count set to the number of members that have the
    /// transaction record.
    fileprivate func withAcknowledgements(from acks: Electorate.Set, _ electorate: Electorate) -> Outcome {
        guard case .transacted(let testsHold, let outcomes) = self else { return self }
        return .transacted(
            testsHold,
            outcomes.map { outcome in
                guard case .written(let version, _, _, let value) = outcome else { return outcome }
                return .written(
                    version, acks: electorate.memberCount(acks), required: electorate.writeQuorumSize, value: value)
            })
    }
}
