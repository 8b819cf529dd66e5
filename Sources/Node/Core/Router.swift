import KVProtocols
import Logging
import KVStorage
import KVReplication
import KVTransport

/// Routes operations to leaders, here or elsewhere, and returns their outcomes. An operation that was refused before it
/// was proposed may be retried until its deadline; one that may have been proposed is never retried.
extension NodeCore {
    /// How long a leader without a quorum may wait for its members before clients are told.
    private static let quorumTimeoutMilliseconds: UInt64 = 1_000
    private static let graceMilliseconds: UInt64 = 250

    func begin(
        _ partition: PartitionID, _ operation: Operation, deadline: UInt64, from origin: PendingOperation.Origin
    ) {
        if operation.isWrite { counters.writes += 1 } else { counters.reads += 1 }
        servedAt = now
        if let refusal = admission(operation, partition) {
            counters.refused += 1
            if case .client = origin { traffic.refused += 1 }
            tell(origin, .refused(refusal), by: nil)
            return
        }
        route(
            newID(),
            PendingOperation(
                partition: partition, operation: operation, begunAt: now, deadline: deadline, origin: origin,
                stage: .atMachine))
    }

    private func tell(_ origin: PendingOperation.Origin, _ outcome: Outcome, by leader: NodeID?) {
        switch origin {
        case .client(let completion): completion(Answer(outcome: outcome, leader: name(of: leader)))
        case .peer(let node, let id), .detour(let node, let id):
            guard outcome.isLargeRead else { return post(.reply(id: id, .outcome(outcome)), to: node) }
            // Queued immediately, so that `isCongested` counts it for the next read of this turn.
            links.send([.reply(id: id, .outcome(outcome))], to: node)
        case .listing(let completion): completion(outcome)
        }
    }

    private func admission(_ operation: Operation, _ partition: PartitionID) -> Refusal? {
        if storage.failure != nil || isStopped || refusal != nil { return .failed }
        if departure.isFinishing { return .notLeader(leader: nil) }
        if operations.all.count >= settings.maximumOperations { return .overloaded }
        guard operation.isWrite, replicas[Int(partition.rawValue)]?.machine.isLeading == true else { return nil }
        if storage.isDamaged { return .failed }
        if refusesWrites, !(storage.isDiskLow && operation.freesSpace) { return .full }
        if lacksRoom(partition), !fullPeersAccept(operation) { return .full }
        return storage.isOverLimit ? .overloaded : nil
    }

    /// Sends an operation to the leader of its partition, as far as this node knows it.
    private func route(_ id: UInt64, _ operation: consuming PendingOperation) {
        let index = Int(operation.partition.rawValue)
        if operation.origin.isForLeader || replicas[index]?.machine.isLeading == true {
            operation.stage = .atMachine
            operations.all[id] = operation
            guard replicas[index] != nil else { return finish(id, .refused(.notLeader(leader: nil))) }
            step(operation.partition, .operation(id: id, operation.operation, wallMilliseconds: wall))
            return
        }
        if !detours.isEmpty, let node = knownDetour(for: operation) { return sendOver(node, id, operation) }
        guard let leader = leader(of: operation.partition), leader != identity.node, connected.contains(leader) else {
            if let node = detour(for: operation) { return sendOver(node, id, operation) }
            operation.waitingSince = operation.waitingSince ?? now
            operations.all[id] = operation
            return operations.wait(id, now: now)
        }
        operation.stage = .forwarded(leader)
        operations.all[id] = operation
        counters.forwarded += 1
        let left = UInt32(min(max(operation.deadline, now + 1) - now, 3_600_000))
        post(
            .request(
                id: id,
                .operation(operation.partition, operation.operation, timeoutMilliseconds: left)), to: leader)
    }

    /// The leader as far as this node knows; for partitions held elsewhere the last hint, or the preferred leader.
    func leader(of partition: PartitionID) -> NodeID? {
        let index = Int(partition.rawValue)
        if let machine = replicas[index]?.machine, machine.isMember {
            return machine.leader.flatMap { serves($0) ? $0 : nil }
        }
        if let hint = leaderHints[index], connected.contains(hint), serves(hint) { return hint }
        return map?.partitions[index].members.first { connected.contains($0) && serves($0) }
    }

    func retryWaiting() {
        for (id, operation) in operations.takeWaiting(now: now) { route(id, operation) }
    }

    /// Takes an outcome from a machine here or elsewhere: it is returned to the client, or the operation is retried.
    func finish(_ id: UInt64, _ outcome: Outcome, from node: NodeID? = nil) {
        if case .refused(let refusal) = outcome, mayRetry(id, refusal, from: node) {
            return operations.wait(id, now: now)
        }
        guard let operation = operations.all.removeValue(forKey: id) else { return }
        let outcome = deliverable(outcome, of: operation)
        switch outcome {
        case .refused: counters.refused += 1
        case .unknown: counters.unknown += 1
        default: break
        }
        if node == nil { noteExpiry(operation.partition, operation.operation, outcome) }
        count(operation, outcome)
        tell(operation.origin, outcome, by: node ?? identity.node)
    }

    /// Replaces an outcome that could not reach the forwarding peer, which would otherwise wait until its timeout.
    private func deliverable(_ outcome: Outcome, of operation: PendingOperation) -> Outcome {
        switch operation.origin {
        case .client, .listing: return outcome
        case .peer(let node, _), .detour(let node, _):
            if case .refused(.tooLarge) = outcome, case .transaction(let transaction) = operation.operation {
                // A peer that sends a limit can parse this refusal, even if the new level has not reached this node.
                let isUnderstood = transaction.readLimit != nil || (map?.level ?? 0) >= ClusterLevel.transactionLimits
                return isUnderstood ? outcome : .refused(.overloaded)
            }
            return outcome.isLargeRead && links.isCongested(node) ? .refused(.overloaded) : outcome
        }
    }

    /// Each operation counts at the node that its client asked.
    private func count(_ operation: PendingOperation, _ outcome: Outcome) {
        guard case .client = operation.origin else { return }
        let step = Traffic.step(of: now - min(operation.begunAt, now))
        switch outcome {
        case .refused: traffic.refused += 1
        case .unknown: traffic.unknown += 1
        default:
            if operation.operation.isWrite { traffic.writes[step] += 1 } else { traffic.reads[step] += 1 }
        }
    }

    private func mayRetry(_ id: UInt64, _ refusal: Refusal, from node: NodeID?) -> Bool {
        guard let operation = operations.all[id], !operation.origin.isForLeader, now < operation.deadline else {
            return false
        }
        operations.all[id]?.lastRefusal = refusal
        switch refusal {
        case .notLeader(let leader):
            let index = Int(operation.partition.rawValue)
            // A hint is useless when it names the node that just refused, or this node.
            let leadsNowhere = leader == node || leader == identity.node
            if let node, let leader, !leadsNowhere, !connected.contains(leader) {
                detours.note(node, knowsLeaderOf: index, now: now)
            }
            leaderHints[index] = leadsNowhere ? nextMember(operation.partition, after: node) : leader
            return true
        case .electing:
            return true
        case .noQuorum:
            let since = operation.quorumLostAt ?? now
            operations.all[id]?.quorumLostAt = since
            return now < since + Self.quorumTimeoutMilliseconds
        case .overloaded, .timeout, .full, .failed, .tooLarge:
            return false
        }
    }

    /// For a partition held elsewhere, takes the next member for the leader until that one refuses.
    func distrust(_ node: NodeID, _ partition: PartitionID) {
        guard Int(partition.rawValue) < replicas.count, leader(of: partition) == node else { return }
        leaderHints[Int(partition.rawValue)] = nextMember(partition, after: node)
    }

    private func nextMember(_ partition: PartitionID, after node: NodeID?) -> NodeID? {
        guard let members = map?.partitions[Int(partition.rawValue)].members, !members.isEmpty else { return nil }
        let position = node.flatMap { members.firstIndex(of: $0) } ?? members.count - 1
        return members[(position + 1) % members.count]
    }

    func checkDeadlines() {
        lastDeadlineCheck = now
        let overdue = operations.overdue(now: now)
        // A machine searches all its queues for each cancellation, so they are batched.
        var atMachines: [PartitionID: Set<UInt64>] = [:]
        for id in overdue {
            guard let operation = operations.all[id], case .atMachine = operation.stage else { continue }
            atMachines[operation.partition, default: []].insert(id)
        }
        for (partition, ids) in atMachines.sorted(by: { $0.key < $1.key }) { step(partition, .cancelAll(ids)) }
        for id in overdue { expire(id) }
        questions.expire(now: now)
    }

    func expire(_ id: UInt64) {
        guard let operation = operations.all[id] else { return }
        switch operation.stage {
        case .atMachine:
            step(operation.partition, .cancel(id: id))
            // The machine knows whether the operation was proposed; if it no longer has the operation, it has answered
            // already.
            if operations.all[id] != nil { abandon(id, .timeout) }
        case .forwarded:
            // The leader has the same deadline, and its answer says more than a timeout here.
            if now >= operation.deadline + Self.graceMilliseconds { abandon(id, .timeout) }
        case .waiting:
            abandon(id, noLeaderRefusal(operation))
        }
    }

    /// Why no leader could be asked: too few members, if that is visible from here.
    private func noLeaderRefusal(_ operation: PendingOperation) -> Refusal {
        if case .noQuorum = operation.lastRefusal { return operation.lastRefusal }
        guard let map else { return .timeout }
        let membership = map.partitions[Int(operation.partition.rawValue)]
        let members = membership.members
        let quorum = membership.quorum ?? map.unsizedPolicy.quorum
        let reachable = members.filter { connected.contains($0) || $0 == identity.node }.count
        let required = operation.operation.isWrite ? quorum.write(of: members.count) : quorum.read(of: members.count)
        return reachable < required ? .noQuorum(reachable: reachable, required: required) : .timeout
    }

    /// Ends an operation without its machine: the outcome is unknown when it may have been proposed.
    func abandon(_ id: UInt64, _ refusal: Refusal) {
        guard let operation = operations.all.removeValue(forKey: id) else { return }
        var outcome = Outcome.refused(refusal)
        if operation.operation.isWrite {
            switch operation.stage {
            case .waiting: break
            case .atMachine, .forwarded:
                outcome = .unknown(acked: 0, required: (map?.policy ?? settings.policy).write)
            }
        }
        if case .unknown = outcome { counters.unknown += 1 } else { counters.refused += 1 }
        count(operation, outcome)
        tell(operation.origin, outcome, by: nil)
    }

    /// The link to a peer broke: the operations forwarded to it may or may not have been applied.
    func abandonForwarded(to node: NodeID) {
        for id in operations.forwarded(to: node) {
            if operations.all[id]?.operation.isWrite == true {
                abandon(id, .failed)
            } else {
                operations.wait(id, now: now)
            }
        }
        questions.lose(node)
    }

    func name(of node: NodeID?) -> String? {
        guard let node else { return nil }
        return node == identity.node ? settings.name : map?.node(node)?.name
    }
}
