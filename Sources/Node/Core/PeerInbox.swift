import KVProtocols
import KVStorage
import Logging
import KVReplication
import KVTransport

extension NodeCore {
    func handle(_ event: PeerEvent) {
        switch event {
        case .connected(let node):
            connected.insert(node)
            if case let delay = backoff.connected(node, now: now), delay > 0 {
                logger.warning(
                    "peer is flapping: leadership transfer to it is delayed",
                    metadata: ["kv.peer": "\(map?.node(node)?.name ?? node.description)", "delay_ms": "\(delay)"])
            }
            stepAll(.peerBack(node))
            peerCame(node)
        case .disconnected(let node):
            connected.remove(node)
            backoff.disconnected(node, isClean: departure.leavers.contains(node), now: now)
            // A node that loses all its peers is probably the faulty one.
            if connected.isEmpty { backoff.reset() }
            stepAll(.peerLost(node))
            abandonForwarded(to: node)
            peerWent(node)
        case .received(let node, let messages):
            for message in messages { receive(message, from: node) }
        case .turnedAway:
            break  // the transport has logged it
        }
    }

    private func receive(_ message: PeerMessage, from node: NodeID) {
        switch message {
        case .machine(let partition, let header, let message):
            counters.machineMessages += 1
            if case .accept = message { servedAt = now }
            if case .wishToLead = message, !backoff.allowsTransfer(to: node, now: now) { return }
            // A node that the controller refused has no vote.
            guard refusal == nil else { return }
            if !belongs(message, to: partition) {
                counters.misplacedMessages += 1
                logger.error(
                    "a message about a key of another partition was dropped",
                    metadata: ["peer": "\(node)", "kv.partition": "\(partition)"])
                return
            }
            if let level = message.storedLevel, !mayStore(level: level) { return }
            if isTooFull(for: message) {
                counters.droppedWhileFull += 1
                return
            }
            step(partition, .message(from: node, header, message))
        case .request(let id, let request):
            serve(request, id: id, from: node)
        case .reply(let id, let reply):
            if id == Notice.id {
                if let notice = Notice(reply) { heard(notice, from: node) }
            } else if !questions.take(reply, to: id), case .outcome(let outcome) = reply,
                case .forwarded(node)? = operations.all[id]?.stage
            {
                finish(id, outcome, from: node)
            }
        }
    }

    /// Whether the storage has no room for the message, which its sender then resends. All records are held back while
    /// the backlog is far over its limit or the backend is damaged, and values while a full disk has room for deletes
    /// only.
    private func isTooFull(for message: Message) -> Bool {
        let isClosed = storage.isFarOverLimit || storage.isDamaged
        return switch message {
        case .accept(_, let record), .copy(_, let record):
            isClosed || storage.takesDeletesOnly && !record.isTombstone
        case .copyAll(_, let records):
            isClosed || storage.takesDeletesOnly && !records.allSatisfy(\.record.isTombstone)
        case .register(let register): isClosed || storage.takesDeletesOnly && register.holdsValues
        default: false
        }
    }

    private func belongs(_ message: Message, to partition: PartitionID) -> Bool {
        switch message {
        case .copyAll(_, let records): return records.allSatisfy { belongs($0.key, to: partition) }
        case .register(let register), .promised(_, .found(let register)):
            return register.entries.allSatisfy { entry in
                entry.expected.allSatisfy { belongs($0.key, to: partition) }
                    && entry.writes.allSatisfy { belongs($0.key, to: partition) }
            }
        default: break
        }
        return message.key.map { belongs($0, to: partition) } ?? true
    }

    private func belongs(_ operation: Operation, to partition: PartitionID) -> Bool {
        operation.keys.allSatisfy { belongs($0, to: partition) }
    }

    /// Whether the key belongs to the partition: engines permanently refuse records that they could not find again.
    private func belongs(_ key: Key, to partition: PartitionID) -> Bool {
        Slot(of: key).partition(of: replicas.count) == partition
    }

    func ask(
        _ node: NodeID, _ request: PeerRequest, deadline: UInt64, completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        if node == identity.node {
            answer(request, deadline: deadline, completion: completion)
            return
        }
        guard connected.contains(node), questions.count < settings.maximumOperations else { return completion(nil) }
        let id = newID()
        questions.add(id, to: node, deadline: deadline, completion: completion)
        post(.request(id: id, request), to: node)
    }

    private func serve(_ request: PeerRequest, id: UInt64, from node: NodeID) {
        if case .operation(let partition, let operation, let timeout) = request {
            guard Int(partition.rawValue) < replicas.count, belongs(operation, to: partition)
            else { return }
            begin(partition, operation, deadline: now + UInt64(timeout), from: .peer(node, id: id))
            return
        }
        if case .replica(let partition, let key) = request {
            // The answer follows everything that this turn has sent already: a stopping peer takes it as proof that
            // nothing more comes.
            if let answer = replica(partition, key) { post(.reply(id: id, .replica(answer)), to: node) }
            return
        }
        if case .detour(let partition, let operation, let timeout) = request {
            guard Int(partition.rawValue) < replicas.count, belongs(operation, to: partition)
            else { return }
            begin(partition, operation, deadline: now + UInt64(timeout), from: .detour(node, id: id))
            return
        }
        let links = links
        answer(request, deadline: now + 5_000) { reply in
            if let reply { links.send([.reply(id: id, reply)], to: node) }
        }
    }

    /// Answers a question from a peer, or from this node itself.
    private func answer(
        _ request: PeerRequest, deadline: UInt64, completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        switch request {
        case .operation, .detour:
            completion(nil)  // `serve` handles this one: it is not a question
        case .list(let partitions, let prefix, let after, let limit, let values):
            let request = ListRequest(
                prefix: prefix, after: after, limit: min(max(Int(limit), 1), 1_000), values: values, localOnly: false)
            listAsLeader(partitions, request, deadline: deadline, completion: completion)
        case .watch(let partitions, let prefix, let values, let wait):
            guard partitions.allSatisfy({ Int($0.partition.rawValue) < replicas.count }) else {
                return completion(nil)
            }
            watches.add(
                WaitingWatch(
                    partitions: partitions, prefix: prefix, values: values, askedAt: now,
                    deadline: min(deadline, now + UInt64(wait)), completion: completion))
        case .replica(let partition, let key):
            completion(replica(partition, key).map { .replica($0) })
        }
    }

    /// This node's record of a key; `nil` for a partition that does not exist.
    private func replica(_ partition: PartitionID, _ key: Key) -> ReplicaAnswer? {
        guard Int(partition.rawValue) < replicas.count else { return nil }
        let isLeader = replicas[Int(partition.rawValue)]?.machine.isLeading == true
        return switch readLocally(partition, key) {
        case .success(let record?): .holds(record, isLeader: isLeader)
        case .success(nil): .missing(isLeader: isLeader)
        case .failure: .damaged(isLeader: isLeader)
        }
    }

    func readLocally(_ partition: PartitionID, _ key: Key) -> Result<Record?, StorageError> {
        guard replicas[Int(partition.rawValue)]?.machine.isMember == true else {
            return .failure(
                StorageError(.invalid, "this node holds no replica of the key; ask one of its replica set"))
        }
        do {
            return .success(try storage.read(partition, key))
        } catch {
            return .failure(error)
        }
    }
}

extension Message {
    /// The level of what the message makes a member store, if older programs can't read that.
    fileprivate var storedLevel: Int? {
        if case .register = self { return ClusterLevel.transactions }
        return membership?.isSized == true ? ClusterLevel.quorums : nil
    }
}
