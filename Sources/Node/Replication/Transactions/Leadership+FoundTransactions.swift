import KVProtocols

/// Resolves the inherited transactions: those in the transaction record that earlier leaders left (rule 12 in
/// docs/maintainers/protocol.md). The leader determines which of them may have been chosen, and rolls those forward.
/// Their keys are neither read nor written until it has done so.
extension Leadership {
    /// Handles the transaction record that came with a member's promise.
    ///
    /// The leader waits for the transaction records of enough members to intersect every write quorum. A member that
    /// cannot read its transaction record does not count towards that number. If all members have responded and too few
    /// records are readable, the partition continues without the transactions that only the unreadable records listed,
    /// as it does after the loss of too many disks.
    mutating func handleTransactionRecord(
        _ register: LookupResult<Register>, by index: Int, of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        if !register.isDefinite { transactions.outdatedMembers |= Electorate.bit(at: index) }
        guard case .awaitingReports(var reports) = transactions.takeover else {
            // This promise arrived after the leader had enough reports. The transactions in the member's record may
            // never have been chosen. Unless that record is replaced, they would take effect after any later election
            // in which this member takes part, even long after their clients have given up.
            if register.value?.entries.isEmpty == false { transactions.outdatedMembers |= Electorate.bit(at: index) }
            return
        }
        if register.isDefinite { reports.updateValue(register.value, forKey: index) }
        transactions.takeover = .awaitingReports(reports)
        let members = reports.keys.reduce(0) { $0 | Electorate.bit(at: $1) }
        guard
            replica.electorate.intersectsEveryWriteQuorum(members)
                || members | transactions.outdatedMembers == replica.electorate.allNodes
        else { return }
        let newest = reports.values.compactMap { $0 }.max { $0.version < $1.version }
        guard let newest else {
            transactions.takeover = .complete
            return wake(waiters.parkedKeys, of: &replica, in: &turn)
        }
        replica.recentChanges.markIncomplete(upTo: newest.version)
        let holders = reports.filter { $0.value?.version == newest.version }.keys.reduce(0) {
            $0 | Electorate.bit(at: $1)
        }
        let keys = Set(newest.entries.flatMap { $0.expected.map(\.key) }).sorted()
        if keys.isEmpty {
            transactions.takeover = replica.electorate.isWriteQuorum(holders) ? .complete : .resolved
            if !transactions.isTakeoverComplete { proposeTransactionRecord(of: &replica, in: &turn) }
        } else {
            transactions.takeover = .resolving(newest)
            transactions.unreportedKeys = Set(keys)
            transactions.lock(keys)
            resolveInheritedTransactions(of: &replica, in: &turn)
        }
        wake(waiters.parkedKeys, of: &replica, in: &turn)
    }

    /// Handles the newest record that a read quorum reported for a locked key.
    mutating func handleLockedKeyRecord(
        _ record: Record?, of key: Key, replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>
    ) {
        guard transactions.unreportedKeys.remove(key) != nil else { return }
        transactions.reportedRecords[key] = record
        if transactions.unreportedKeys.isEmpty { resolveInheritedTransactions(of: &replica, in: &turn) }
    }

    /// Queries the locked keys whose records are still missing, and resolves the transactions once none is missing.
    mutating func resolveInheritedTransactions(of replica: inout ReplicaState, in turn: inout Turn<some ReplicaStore>) {
        guard case .resolving(let register) = transactions.takeover, plannedStepDown == nil else { return }
        for key in transactions.unreportedKeys.filter({ queries[$0] == nil }).sorted() {
            query(key, of: &replica, in: &turn)
        }
        guard transactions.unreportedKeys.isEmpty else { return }
        if replica.mustPostponeWrites(bytes: 2 * register.entries.reduce(0) { $0 + $1.valueBytes }, store: turn.store) {
            return lacksDiskSpaceForSync = true
        }
        let keys = Set(register.entries.flatMap { $0.expected.map(\.key) })
        let records = transactions.reportedRecords
        transactions.reportedRecords = [:]
        transactions.takeover = .resolved
        rollForward(register, records, of: &replica, in: &turn)
        _ = transactions.unlock(keys.sorted())
        wake(waiters.parkedKeys, of: &replica, in: &turn)
    }

    /// Rolls forward the listed transactions that may have been chosen, as a single transaction.
    ///
    /// A transaction cannot have been chosen if one of its keys lacks the expected version, or was written by a later
    /// leader than the transaction record was. Such a leader had seen every chosen transaction record, and would have
    /// applied the transaction before writing the key.
    private mutating func rollForward(
        _ register: Register, _ records: [Key: Record], of replica: inout ReplicaState,
        in turn: inout Turn<some ReplicaStore>
    ) {
        var currentRecords = records
        var expected: [Key: Version] = [:]
        var written: Set<Key> = []
        for entry in register.entries {
            let isSuperseded = entry.expected.contains { expectation in
                let version = currentRecords[expectation.key]?.version ?? .zero
                return version.ballot > register.version.ballot || version < expectation.version
            }
            guard !isSuperseded else { continue }
            for expectation in entry.expected where expected[expectation.key] == nil {
                expected[expectation.key] = expectation.version
            }
            for write in entry.writes {
                if currentRecords[write.key]?.version ?? .zero < write.record.version {
                    currentRecords[write.key] = write.record
                }
                written.insert(write.key)
            }
        }
        guard !written.isEmpty else { return proposeTransactionRecord(of: &replica, in: &turn) }
        let writes = written.sorted().enumerated().map { offset, key in
            let version = Version(ballot: ballot, sequence: proposals.nextSequence + UInt64(offset))
            // A key that was overwritten after the transaction keeps the later value.
            return KeyRecord(
                key: key,
                record: Record(
                    key: key, version: version, value: currentRecords[key]?.value,
                    expiresAt: currentRecords[key]?.expiresAt ?? 0))
        }
        let entry = Register.Entry(
            expected: expected.sorted { $0.key < $1.key }.map { Register.Expectation(key: $0.key, version: $0.value) },
            writes: writes)
        beginTransaction(entry, .barrierPassed, operation: nil, of: &replica, in: &turn)
    }
}
