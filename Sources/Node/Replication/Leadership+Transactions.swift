import KVProtocols

/// Rule 12: a transaction is chosen with the register that lists it, and its writes are proposed only then. Until then
/// nobody reads or writes the keys that it names.
extension Leadership {
    func isLocked(_ key: Key) -> Bool { transactions.isLocked(key) }

    /// Takes a transaction as far as it can go: it waits for writes in flight and for keys that are not known, one
    /// after the other, and locks nothing meanwhile. It need not wait for other transactions: it builds on what they
    /// write, as the register lists it behind them.
    mutating func proceed(
        _ waiting: Waiting, _ transaction: Transaction, of replica: inout Replica,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard let first = transaction.keys.first else { return finish(waiting, .transacted(true, []), in: &turn) }
        let hasReserved = reservation.owner == waiting.id
        if hasReserved { reservation.release() }
        // Its register would replace the one that this leader has not decided about.
        guard transactions.isDecided else { return waiters.park(waiting, on: first) }
        guard !transactions.isFull || !transaction.isWrite else { return waiters.park(waiting, on: .register) }
        var waiting = waiting
        guard !awaitsClaim(&waiting, transaction.inputKeys, of: &replica) else { return }
        let isWrite = transaction.isWrite
        for key in transaction.keys {
            // Others that have waited longer would never have their turn.
            guard !isWrite || hasReserved || !isBuiltOn(key) || !waiters.hasParked(on: key) else {
                return waiters.park(waiting, on: key)
            }
            guard transactions.held[key] == nil else { continue }
            if isWrite, let sequence = proposals.newestInFlight(key), proposals[sequence].part != .released {
                reservation.reserve(transaction.keys, for: waiting.id)
                return waiters.park(waiting, on: key)
            }
            guard isKnown(key) else {
                let unknown: [Key] = transaction.keys.filter { !isKnown($0) && transactions.held[$0] == nil }
                // Responses arrive in order. Waiting for the first key would repeat this loop for each of them.
                waiters.park(waiting, on: unknown.last ?? key)
                // One round trip learns all keys.
                for key in unknown { query(key, of: &replica, in: &turn) }
                return
            }
        }
        var records: [Key: Record] = [:]
        var loader = TransactionLoader(transaction, wall: waiting.wall)
        var unchosen: Key?
        // A key that is only overwritten is not read. Its expectation stays `.zero`, because an unverified version
        // there could make the next leader discard the transaction after it was acknowledged.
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

    /// A transaction that is not chosen names the key.
    private func isBuiltOn(_ key: Key) -> Bool { transactions.locks[key] != nil }

    /// What the transaction takes for absent must stay so, whatever another leader's clock shows.
    private mutating func expire(
        _ expired: [(key: Key, value: Record)], _ waiting: Waiting, of replica: inout Replica,
        in turn: inout Turn<some ReplicaStore>
    ) {
        guard closing == nil, replica.quorumRefusal(isWrite: true) == nil else {
            return finish(waiting, .refused(.electing), in: &turn)
        }
        // The deletes share a sync. They count as waiting operations, so they must leave room for other clients.
        let room = max((replica.settings.maximumWaiting / 2 - waiters.count - proposals.unchosen) / 2, 1)
        let idle = expired.filter { !isLocked($0.key) && !proposals.isInFlight($0.key) }.prefix(room)
        waiters.park(waiting, on: (idle.last ?? expired[expired.count - 1]).key)
        for (key, record) in idle { proposeExpiry(of: key, at: record.expiresAt, of: &replica, in: &turn) }
    }

    private mutating func decide(
        _ waiting: Waiting, _ transaction: Transaction, _ records: [Key: Record], unchosen: Key?,
        of replica: inout Replica, in turn: inout Turn<some ReplicaStore>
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
            case .answer(.notANumber(let current)):
                return show(.notANumber(current: current), to: waiting, unchosen: unchosen, in: &turn)
            case .answer(let outcome): outcomes.append(outcome)
            }
        }
        let outcome = Outcome.transacted(holds, outcomes)
        guard !writes.isEmpty else { return show(outcome, to: waiting, unchosen: unchosen, in: &turn) }
        if let refusal = closing != nil ? .electing : replica.quorumRefusal(isWrite: true) {
            return finish(waiting, .refused(refusal), in: &turn)
        }
        guard
            transaction.isRemoval
                || !writes.contains(where: { replica.lacksSpace(for: $0.key, value: $0.record.value) })
        else {
            return finish(waiting, .refused(.full), in: &turn)
        }
        let expected = transaction.keys.map { key in
            // A tombstone may be forgotten at any time, so it is expected as nothing: unless it is that of a
            // transaction that is not chosen, on which this one builds.
            let isNothing = records[key].map { $0.isTombstone && transactions.held[key] == nil } ?? true
            return Register.Expectation(key: key, version: isNothing ? .zero : records[key]?.version ?? .zero)
        }
        begin(
            Register.Entry(expected: expected, writes: writes), outcome, operation: waiting.id, of: &replica, in: &turn)
    }

    // MARK: - Carrying out

    /// - Parameter entry: its writes have the next numbers, in order.
    mutating func begin(
        _ entry: Register.Entry, _ outcome: Outcome, operation: UInt64?, of replica: inout Replica,
        in turn: inout Turn<some ReplicaStore>
    ) {
        let first = proposals.next
        for (index, write) in entry.writes.enumerated() {
            proposals.append(
                Proposals.Flight(
                    key: write.key, record: write.record, acks: 0, operation: nil, number: nil,
                    bytes: write.record.value?.count ?? 0, part: .held,
                    together: UInt16(clamping: entry.writes.count - index), sentAt: turn.now))
            transactions.held[write.key] = write.record
        }
        transactions.lock(entry.expected.map(\.key))
        transactions.add(
            Transactions.Open(entry: entry, operation: operation, outcome: outcome, writes: first..<proposals.next))
        writeRegister(of: &replica, in: &turn)
    }

    /// One register is in flight at a time; transactions that begin meanwhile leave together with the next.
    mutating func writeRegister(of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        guard !transactions.isInFlight else { return }
        transactions.isInFlight = true
        transactions.outdated = 0
        transactions.listAll()
        // Who lacks the one before gets this one.
        if let former = transactions.register?.version.sequence, proposals.retained.contains(former) {
            proposals.acknowledge(former, by: replica.electorate.everyone)
        }
        let register = Register(
            version: Version(ballot: ballot, sequence: proposals.next), entries: transactions.open.map(\.entry))
        transactions.register = register
        proposals.append(
            Proposals.Flight(
                key: .register, record: nil, acks: 0, operation: nil, number: nil, bytes: transactions.bytes,
                sentAt: turn.now))
        replica.sendToOthers(.register(register), in: &turn)
        replica.save(register, store: &turn.store)
        turn.sendWhenDurable(.accepted(sequence: register.version.sequence), to: replica.me, replica.header)
    }

    /// The newest register is on a write quorum, and everything that it lists is chosen.
    mutating func registerChosen(
        acks: Electorate.Set, of replica: inout Replica, in turn: inout Turn<some ReplicaStore>
    ) {
        transactions.isInFlight = false
        transactions.lastChosen = transactions.register
        transactions.legacy = .settled
        transactions.restedAt = turn.now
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
                turn.answer(operation, open.outcome.stored(on: acks, replica.electorate))
            }
            free += transactions.unlock(open.entry.expected.map(\.key))
        }
        if replica.sendsMarkers { sendMarkers(for: released, of: replica, in: &turn) }
        if transactions.open.contains(where: { !$0.isListed }) { writeRegister(of: &replica, in: &turn) }
        wake(free, of: &replica, in: &turn)
    }

    /// Proposes a write of a chosen transaction.
    private mutating func release(_ sequence: UInt64, of replica: inout Replica, in turn: inout Turn<some ReplicaStore>)
    {
        guard let record = proposals[sequence].record else { return }
        let key = proposals[sequence].key
        if transactions.held[key]?.version == record.version { transactions.held[key] = nil }
        proposals.release(sequence, now: turn.now)
        guard replica.sendsMarkers else { return sendOut(key, record, .written, of: &replica, in: &turn) }
        proposals.markInFlight(key, sequence)
        replica.put(key, record, replacing: turn.store.version(of: key), store: &turn.store)
    }

    /// A member that lacks the register does not respond, and gets the writes when they are resent.
    private func sendMarkers(for writes: [Range<UInt64>], of replica: Replica, in turn: inout Turn<some ReplicaStore>) {
        // Watchers wait for the writes. And the next register lists them again until they are chosen, which for many
        // costs more than a sync.
        let mayWait: Bool = log == nil && closing == nil && transactions.bytes <= Self.patientBytes
        for sequences in writes {
            replica.sendToOthers(.apply(sequences, mayWait: mayWait), in: &turn)
            turn.sendWhenDurable(.applied(sequences), to: replica.me, replica.header)
        }
        turn.output.mayWait = mayWait
    }

    private static let patientBytes: Int = 96 << 10

    mutating func wake(_ keys: [Key], of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        for key in keys where !isLocked(key) {
            if knownKeys.isDamaged(key), !proposals.isInFlight(key) { query(key, of: &replica, in: &turn) }
            wake(key, of: &replica, in: &turn)
        }
    }

    /// A write of a transaction is chosen: with the last one the transaction ends, and the next register lacks it.
    mutating func written(
        _ sequence: UInt64, of replica: inout Replica, in turn: inout Turn<some ReplicaStore>
    ) {
        guard transactions.finishWrite(sequence) else { return }
        transactions.restedAt = turn.now
        // Others wait for room in the register. Only as many are woken as fit.
        guard !transactions.isFull, var queue = waiters.takeParked(on: .register) else { return }
        var woken = 0
        while woken < queue.count, !transactions.isFull {
            proceed(queue[woken], of: &replica, in: &turn)
            woken += 1
        }
        queue.removeFirst(woken)
        waiters.restore(queue, on: .register)
    }

    /// An empty register frees the tombstones that the last one names, and spares the next leader its questions.
    mutating func tickTransactions(of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        decideIfFound(of: &replica, in: &turn)
        guard transactions.isSettled, transactions.open.isEmpty,
            transactions.outdated != 0 || transactions.register?.entries.isEmpty == false,
            turn.now >= transactions.restedAt + Self.restMilliseconds, closing == nil
        else { return }
        writeRegister(of: &replica, in: &turn)
    }

    private static let restMilliseconds: UInt64 = 1_000

    // MARK: - Letting go

    /// Whether an empty register should precede a handover. The successor would carry out the finished transactions
    /// again, for which a full disk has no space and a slow link no time.
    var leavesLargeRegister: Bool {
        transactions.isSettled && transactions.open.isEmpty && transactions.register?.isLong == true
    }

    /// No client waits for that register, so a slow disk does not cancel a handover because of it.
    var awaitsOnlyEmptyRegister: Bool {
        proposals.unchosen == 1 && transactions.isInFlight && transactions.open.isEmpty
    }

    /// Answers the clients of transactions that are not chosen: nobody else has heard of those that no register lists.
    func endTransactions(_ refusal: Refusal, electorate: Electorate, in turn: inout Turn<some ReplicaStore>) {
        for open in transactions.open where !open.isChosen {
            guard let operation = open.operation else { continue }
            turn.answer(
                operation, open.isListed ? .unknown(acked: 0, required: electorate.writeQuorum) : .refused(refusal))
        }
    }
}

extension Outcome {
    /// The answer, with the number of members that have the register.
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
