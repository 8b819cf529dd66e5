import KVProtocols
import KVReplication

/// The clients, and the checks that run at each response.
extension World {
    func client() {
        guard !isCalm else { return }
        guard operationsLeft > 0 else {
            queue.schedule(.calm, at: now + random.around(400_000))
            return
        }
        operationsLeft -= 1
        let burst = random.chance(profile.burstiness) ? 1 + random.below(profile.burst) : 1
        for _ in 0..<burst { invoke(randomOperation(), at: chooseNode()) }
        queue.schedule(.client, at: now + random.around(profile.operationInterval))
    }

    private func chooseNode() -> NodeID {
        let leaders = profile.nodes.filter { nodes[index($0)].isLeading }
        return leaders.isEmpty || random.chance(0.05) ? random.pick(profile.nodes) : random.pick(leaders)
    }

    func randomOperation() -> Operation {
        let key = random.pick(profile.keys)
        let id = UInt64(calls.count + 1)
        let value = Array((random.chance(0.85) ? "\(id * 1_000)" : "t\(id)").utf8)
        var condition = Condition.none
        switch random.pick(weights: profile.mix) {
        case 0: return .get(key)
        case 1: return .put(key, value: value, expiresAt: 0, random.chance(0.1) ? .present : .none)
        case 2:
            let versions = recentVersions[key] ?? []
            if random.chance(0.3) { condition = versions.isEmpty ? .present : .version([random.pick(versions)]) }
            return .delete(key, condition)
        case 3:
            let versions = recentVersions[key] ?? []
            condition = .version(random.chance(0.8) ? versions.suffix(1) : versions.suffix(3))
            return .put(key, value: value, expiresAt: 0, condition)
        case 4: return .put(key, value: value, expiresAt: 0, .absent)
        case 5: return .increment(key, by: Int64(1 + random.below(9)))
        case 6:
            let expiresAt = 1_000_000 + now / 1_000 + random.below(4_000 as UInt64)
            return .put(key, value: value, expiresAt: expiresAt, .none)
        case 8: return randomTransaction()
        case 9:
            let keys = random.shuffled(profile.keys).prefix(2).sorted()
            return .transaction(Transaction(tests: [], then: keys.map { .get($0) }, otherwise: []))
        default: return .barrier
        }
    }

    private func randomTransaction() -> Operation {
        let keys = random.shuffled(profile.keys).prefix(2 + random.below(2)).sorted()
        let tests = keys.filter { _ in random.chance(0.5) }.map { key in
            let version = recentVersions[key]?.last
            let likely = version.map { Transaction.Test.Expectation.version($0) } ?? .absent
            return Transaction.Test(key, random.chance(0.8) ? likely : random.pick([.present, .absent]))
        }
        let id = calls.count + 1
        let then = keys.enumerated().map { index, key -> KVReplication.Operation in
            switch random.below(10) {
            case 0, 1: .get(key)
            case 2, 3: .delete(key, .none)
            case 4: .increment(key, by: 1)
            default: .put(key, value: Array("\(id * 1_000 + 300 * index)".utf8), expiresAt: 0, .none)
            }
        }
        return .transaction(Transaction(tests: tests, then: then, otherwise: keys.map { .get($0) }))
    }

    @discardableResult
    func invoke(_ operation: Operation, at node: NodeID) -> UInt64 {
        let id = UInt64(calls.count + 1)
        report.metrics.operations += 1
        let wallTime = nodes[index(node)].wallTime(now)
        if case .put(_, let value, _, _) = operation { writers[value] = id }
        if case .transaction(let transaction) = operation {
            for case .put(_, let value, _, _) in transaction.then { writers[value] = id }
        }
        calls.append(Call(id: id, operation: operation, wallTime: wallTime, invoked: now))
        guard nodes[index(node)].process != nil, nodes[index(node)].pausedUntil <= now else {
            calls[calls.count - 1].outcome = .rejected(.failed)
            return id
        }
        if operation.isWrite, self.node(node).fullUntil > now {
            calls[calls.count - 1].outcome = .rejected(.full)
            return id
        }
        note("client asks \(node): #\(id) \(TraceFormat.text(operation))")
        let boot = nodes[index(node)].boot
        pending[id] = (node, boot)
        // Listings are not verified.
        if case .barrier = operation, self.node(node).isLeading, !self.node(node).turn.store.isCorrupt {
            let store = self.node(node).turn.store
            let entries: [(Key, Record?)] = profile.keys.compactMap { key in
                switch store.record(of: key) {
                case .absent: (key, nil)
                case .found(let record): (key, record)
                case .corrupt, .unreadable: nil
                }
            }
            listings[id] = entries
        }
        step(node, .operation(id: id, operation, wallMilliseconds: wallTime))
        if pending[id] != nil {
            let timeout = isCalm ? 5_000_000 : random.around(random.pick([100_000, 1_000_000, 3_000_000]))
            queue.schedule(.cancel(node, boot: boot, operation: id), at: now + timeout)
        }
        return id
    }

    /// `state` is the leader's state before the step, because the step may have moved it to another membership.
    func responded(_ reply: Output.Reply, by node: NodeID, under state: PartitionState) {
        hash.add(reply.id)
        hash.add(reply.outcome)
        note("\(node) answers #\(reply.id): \(TraceFormat.text(reply.outcome))")
        guard pending.removeValue(forKey: reply.id) != nil else {
            return violation(.outcomes, "#\(reply.id) was answered twice, or never asked")
        }
        let place = Int(reply.id) - 1
        calls[place].returned = now
        calls[place].outcome = reply.outcome
        let operation = calls[place].operation
        switch reply.outcome {
        case .rejected:
            report.metrics.rejected += 1
            if proposed.contains(reply.id) { violation(.outcomes, "#\(reply.id) was refused, but had been proposed") }
        case .unknown:
            report.metrics.unknown += 1
            if !operation.isWrite { violation(.outcomes, "#\(reply.id) is a read, and was answered with unknown") }
        case .written(let version, _, _, _):
            report.metrics.responded += 1
            remember(version, operation.key)
            checkDurable(version, operation.key, leader: node, state)
        case .value(let record):
            report.metrics.responded += 1
            remember(record.version, operation.key)
            checkDurable(record.version, operation.key, leader: node, state, countsRegisters: true)
            if let key = operation.key, !record.isIntact(for: key) {
                violation(.digests, "#\(reply.id) showed a damaged record of \(key)")
            }
        case .transacted(_, let outcomes):
            report.metrics.responded += 1
            for part in calls[place].parts {
                if case .written(let version, _, _, _) = part.outcome { remember(version, part.operation.key) }
            }
            // The transaction's writes are in flight, so this is the moment at which a crash could break its atomicity.
            if outcomes.contains(where: { if case .written = $0 { true } else { false } }), !isCalm, random.chance(0.05)
            {
                queue.schedule(.breakdown(node), at: now)
            }
        case .barrierPassed:
            report.metrics.responded += 1
            listed(reply.id, leader: node, state)
        default:
            report.metrics.responded += 1
        }
    }

    /// A listing shows the content of the leader's store when its barrier was requested. To clients, that is a read of
    /// every key.
    private func listed(_ id: UInt64, leader: NodeID, _ state: PartitionState) {
        guard let entries = listings.removeValue(forKey: id) else { return }
        let barrier = calls[Int(id) - 1]
        for (key, record) in entries {
            // Expired records are not checked, because a listing hides them, and their expiry may not have been
            // written.
            if let record, record.expiresAt != 0, record.expiresAt <= barrier.wallTime { continue }
            var call = barrier
            call.id = UInt64(calls.count + 1)
            call.operation = .get(key)
            call.returned = now
            call.outcome = record.flatMap { $0.isTombstone ? nil : .value($0) } ?? .absent
            calls.append(call)
            if let record, !record.isTombstone { checkDurable(record.version, key, leader: leader, state) }
        }
    }

    private func remember(_ version: Version, _ key: Key?) {
        guard let key else { return }
        recentVersions[key, default: []].append(version)
        if recentVersions[key, default: []].count > 4 { recentVersions[key]?.removeFirst() }
    }

    /// Checks that a record that was acknowledged or returned, or a newer one, is on the disks of a write quorum of
    /// every active member set. A member that knows more than the leader may have advanced further.
    /// - Parameter countsRegisters: a read may return the write of a chosen transaction, which a write quorum has on
    ///   disk in its transaction records.
    func checkDurable(
        _ version: Version, _ key: Key?, leader: NodeID, _ state: PartitionState, countsRegisters: Bool = false
    ) {
        guard let key else { return }
        // While a response waited, the key may have been deleted and purged. No member then has to hold the record.
        if let purged = node(leader).turn.store.purgedVersions[key], purged > version { return }
        func holds(_ node: NodeID) -> Bool {
            let member = self.node(node)
            if member.turn.store.disk.state.membership.epoch > state.membership.epoch || node == corruptNode
                || member.isGone
            {
                return true
            }
            let listed = countsRegisters ? member.turn.store.disk.register?.entries.flatMap(\.writes) ?? [] : []
            if listed.contains(where: { $0.key == key && $0.record.version >= version }) { return true }
            guard let held = member.turn.store.disk.slots[key]?.record.version else {
                return member.turn.store.disk.state.purgeEpoch > state.purgeEpoch
            }
            return held >= version
        }
        let membership = state.membership
        let sets = [
            (membership.members, membership.quorum), (membership.previous ?? [], membership.previousQuorum),
        ]
        for (set, quorum) in sets {
            let count = set.count { holds($0) }
            if count < (quorum ?? profile.policy.quorum).write(of: set.count) {
                violation(
                    .durability,
                    "\(key) @\(version) was acknowledged or shown by \(leader), but only \(count) of \(set) hold it")
            }
        }
    }

    /// Checks the changes that a machine has staged, which must never include a rejected write.
    func inspect(_ node: SimulatedNode, count: Int) {
        for change in node.turn.store.staged.suffix(count) {
            note("\(node.id) stages \(TraceFormat.text(change))")
            if case .quarantine(.some) = change, node.id != corruptNode {
                violation(.digests, "\(node.id) is quarantined although its backend is intact")
            }
            if case .purge = change { report.metrics.purges += 1 }
            guard case .put(_, let record) = change else { continue }
            hash.add(record.version)
            guard let value = record.value, let call = writers[value] else { continue }
            proposed.insert(call)
            if case .rejected = calls[Int(call) - 1].outcome {
                violation(.outcomes, "#\(call) was refused, but \(node.id) stores it")
            }
        }
        // Large states get the full check only occasionally.
        guard profile.keys.count <= 8 || report.metrics.events & 31 == 0 else { return }
        if node.turn.store.digest != node.turn.store.recomputedDigest, !node.turn.store.hasCorruptRecord,
            node.id != corruptNode
        {
            violation(
                .digests, "\(node.id)'s digest does not match what it holds")
        }
    }
}
