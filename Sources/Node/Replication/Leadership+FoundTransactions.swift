import KVProtocols

/// Rule 12: what earlier leaders left in the register. This leader finds out which transactions may have been chosen,
/// and carries them out; until then nobody reads or writes their keys.
extension Leadership {
    /// A member showed its register with its promise. Members that can't read theirs don't count, unless nobody else is
    /// left who could know more: then the partition goes on without what only they knew, as it does after the loss of
    /// too many disks.
    mutating func shown(
        _ register: Found<Register>, by index: Int, of replica: inout Replica, in turn: inout Turn<some ReplicaStore>
    ) {
        if !register.isTold { transactions.outdated |= Electorate.bit(at: index) }
        guard case .unread(var shown) = transactions.legacy else {
            // What a late member lists may never have been chosen. It would take effect after any later election in
            // which this member takes part, however long its client has given up.
            if register.value?.entries.isEmpty == false { transactions.outdated |= Electorate.bit(at: index) }
            return
        }
        if register.isTold { shown.updateValue(register.value, forKey: index) }
        transactions.legacy = .unread(shown)
        let members = shown.keys.reduce(0) { $0 | Electorate.bit(at: $1) }
        guard
            replica.electorate.meetsEveryWrite(members)
                || members | transactions.outdated == replica.electorate.everyone
        else { return }
        let newest = shown.values.compactMap { $0 }.max { $0.version < $1.version }
        guard let newest else {
            transactions.legacy = .settled
            return wake(waiters.parkedKeys, of: &replica, in: &turn)
        }
        replica.recent.forget(upTo: newest.version)
        let holders = shown.filter { $0.value?.version == newest.version }.keys.reduce(0) {
            $0 | Electorate.bit(at: $1)
        }
        let keys = Set(newest.entries.flatMap { $0.expected.map(\.key) }).sorted()
        if keys.isEmpty {
            transactions.legacy = replica.electorate.isWriteQuorum(holders) ? .settled : .decided
            if !transactions.isSettled { writeRegister(of: &replica, in: &turn) }
        } else {
            transactions.legacy = .undecided(newest)
            transactions.missing = Set(keys)
            transactions.lock(keys)
            decideIfFound(of: &replica, in: &turn)
        }
        wake(waiters.parkedKeys, of: &replica, in: &turn)
    }

    /// A read quorum told what it holds of a locked key.
    mutating func found(
        _ record: Record?, of key: Key, replica: inout Replica, in turn: inout Turn<some ReplicaStore>
    ) {
        guard transactions.missing.remove(key) != nil else { return }
        transactions.found[key] = record
        if transactions.missing.isEmpty { decideIfFound(of: &replica, in: &turn) }
    }

    /// Asks for the locked keys that are not found; decides once all are.
    mutating func decideIfFound(of replica: inout Replica, in turn: inout Turn<some ReplicaStore>) {
        guard case .undecided(let register) = transactions.legacy, closing == nil else { return }
        for key in transactions.missing.filter({ queries[$0] == nil }).sorted() { query(key, of: &replica, in: &turn) }
        guard transactions.missing.isEmpty else { return }
        if replica.mustPostpone(bytes: 2 * register.entries.reduce(0) { $0 + $1.valueBytes }, store: turn.store) {
            return lacksSpaceToSync = true
        }
        let keys = Set(register.entries.flatMap { $0.expected.map(\.key) })
        let found = transactions.found
        transactions.found = [:]
        transactions.legacy = .decided
        carryOut(register, found, of: &replica, in: &turn)
        _ = transactions.unlock(keys.sorted())
        wake(waiters.parkedKeys, of: &replica, in: &turn)
    }

    /// Each listed transaction may have been chosen, unless a key of it was written by a leader that came later, or
    /// lacks what was expected: who wrote that had seen every chosen register. Those that may have been are carried out
    /// as one.
    private mutating func carryOut(
        _ register: Register, _ found: [Key: Record], of replica: inout Replica,
        in turn: inout Turn<some ReplicaStore>
    ) {
        var held = found
        var expected: [Key: Version] = [:]
        var written: Set<Key> = []
        for entry in register.entries {
            let isOutdone = entry.expected.contains { expectation in
                let version = held[expectation.key]?.version ?? .zero
                return version.ballot > register.version.ballot || version < expectation.version
            }
            guard !isOutdone else { continue }
            for expectation in entry.expected where expected[expectation.key] == nil {
                expected[expectation.key] = expectation.version
            }
            for write in entry.writes {
                if held[write.key]?.version ?? .zero < write.record.version { held[write.key] = write.record }
                written.insert(write.key)
            }
        }
        guard !written.isEmpty else { return writeRegister(of: &replica, in: &turn) }
        let writes = written.sorted().enumerated().map { offset, key in
            let version = Version(ballot: ballot, sequence: proposals.next + UInt64(offset))
            // What was written after the transaction goes along.
            return KeyRecord(
                key: key,
                record: Record(
                    key: key, version: version, value: held[key]?.value, expiresAt: held[key]?.expiresAt ?? 0))
        }
        let entry = Register.Entry(
            expected: expected.sorted { $0.key < $1.key }.map { Register.Expectation(key: $0.key, version: $0.value) },
            writes: writes)
        begin(entry, .passed, operation: nil, of: &replica, in: &turn)
    }
}
