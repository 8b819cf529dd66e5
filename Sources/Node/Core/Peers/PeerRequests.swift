import KVProtocols
import KVReplication
import KVStorage
import KVPeers

/// Requests between nodes on behalf of clients: forwarded operations, listings, watches and replica reads.
final class PeerRequests {
    private let context: CoreContext
    private let peers: Peers
    private let replicas: Replicas
    private let operations: OperationRunner
    private let reads: LocalReads
    private let holds: NodeHolds
    private let backups: BackupRequests
    private let applicationCalls: ApplicationCalls
    private var checkpoints = WatchCheckpoints()
    private let pendingRequests = PendingPeerRequests()
    private var watchPolls = WatchPollQueue()

    init(
        context: CoreContext, peers: Peers, replicas: Replicas, operations: OperationRunner, reads: LocalReads,
        holds: NodeHolds, backups: BackupRequests, applicationCalls: ApplicationCalls
    ) {
        self.context = context
        self.peers = peers
        self.replicas = replicas
        self.operations = operations
        self.reads = reads
        self.holds = holds
        self.backups = backups
        self.applicationCalls = applicationCalls
    }

    // MARK: Sending requests

    /// Sends a request to a peer or to this node. `completion` receives `nil` if there is no response in time.
    func sendRequest(
        _ node: NodeID, _ request: PeerRequest, deadline: UInt64, completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        guard node != operations.me else {
            return respond(request, from: node, deadline: deadline, completion: completion)
        }
        guard peers.connected.contains(node), pendingRequests.count < context.settings.maximumOperations else {
            return completion(nil)
        }
        let id = peers.newID()
        pendingRequests.add(id, to: node, deadline: deadline, completion: completion)
        peers.post(.request(id: id, request), to: node)
    }

    /// Groups the partitions by their presumed leaders.
    func leaders(of partitions: [PartitionID]) -> [LeaderReply] {
        var groups: [LeaderReply] = []
        for partition in partitions {
            let leader: NodeID? = operations.leader(of: partition)
            if let index = groups.firstIndex(where: { $0.leader == leader }) {
                groups[index].partitions.append(partition)
            } else {
                groups.append(LeaderReply(leader: leader, partitions: [partition]))
                groups[groups.count - 1].partitions.reserveCapacity(partitions.count / 2)
            }
        }
        return groups
    }

    /// Sends one request to the leader of each group, and calls `completion` when all have replied or timed out. A
    /// group without a leader gets no reply.
    func send(
        to groups: [LeaderReply], deadline: UInt64, _ request: ([PartitionID]) -> PeerRequest,
        completion: @escaping @Sendable ([LeaderReply]) -> Void
    ) {
        guard !groups.isEmpty else { return completion([]) }
        let collector = LeaderReplyCollector(expecting: groups.count, completion)
        for group in groups {
            guard let leader = group.leader else {
                collector.add(nil, for: group)
                continue
            }
            sendRequest(leader, request(group.partitions), deadline: deadline) { collector.add($0, for: group) }
        }
    }

    /// Saves a watch checkpoint on this node and on the next two connected nodes in ID order, because the watch may
    /// resume on another node. `cursor` is the checkpoint's content (the watch's encoded position), and `checkpoint` is
    /// its ID.
    func saveCheckpoint(_ cursor: [UInt8], as checkpoint: UInt64) {
        checkpoints.save(cursor, as: checkpoint)
        let (me, others) = (operations.me, peers.connected.subtracting(peers.stoppingNodes).sorted())
        for peer in (others.filter { $0 > me } + others.filter { $0 < me }).prefix(2) {
            peers.post(.request(id: peers.newID(), .saveCursor(checkpoint: checkpoint, cursor)), to: peer)
        }
    }

    func receive(_ reply: PeerReply, id: UInt64, from node: NodeID) {
        if case .scansConfirmed(let partitions) = reply {
            return reads.checks.verifier.receive(confirmed: partitions, id: id, from: node)
        }
        guard !pendingRequests.complete(reply, id: id), !applicationCalls.receive(reply, id: id, from: node),
            case .outcome(let outcome) = reply
        else { return }
        operations.finish(id, outcome, from: node)
    }

    func timeOutOverdue() {
        pendingRequests.expire(now: context.now)
        applicationCalls.timeOutOverdue()
    }

    func peerDisconnected(_ peer: NodeID, wasStopping: Bool) {
        pendingRequests.peerDisconnected(peer)
        applicationCalls.peerDisconnected(peer, wasStopping: wasStopping)
    }

    func stop() {
        pendingRequests.abandonAll()
        applicationCalls.abandonAll()
        watchPolls.failAll()
    }

    // MARK: Serving

    /// Handles a request from a peer.
    func serve(_ request: PeerRequest, id: UInt64, from node: NodeID) {
        switch request {
        case .operation(let partition, let operation, let timeout):
            begin(operation, in: partition, timeout: timeout, from: .peer(node, id: id))
        case .confirmedGet(let partition, let key, let confirmation, let timeout):
            begin(.get(key), in: partition, timeout: timeout, from: .peer(node, id: id), confirmation: confirmation)
        case .application(let partition, let request, let mayRelay):
            applicationCalls.serve(request, in: partition, mayRelay: mayRelay, id: id, from: node)
        case .confirmScans(let claims, let prefix):
            reads.checks.witness.serve(claims, prefix: prefix, id: id, from: node)
        case .saveCursor(let checkpoint, let cursor):
            checkpoints.save(cursor, as: checkpoint)
        case .cursor(let checkpoint):
            peers.post(.reply(id: id, .cursor(checkpoints[checkpoint] ?? [])), to: node)
        case .detour(let partition, let operation, let timeout):
            begin(operation, in: partition, timeout: timeout, from: .detour(node, id: id))
        case .replica(let partition, let key):
            // The response must be sent after all messages that this turn of the event loop has already queued for the
            // peer, because a stopping peer treats the response as proof that no more messages will arrive.
            readReplica(partition, key) { [peers] reply in
                if let reply { peers.post(.reply(id: id, reply), to: node) }
            }
        case .list, .hold, .release:
            // These replies are frequent, so they share their frames with the other messages of this turn.
            respond(request, from: node, deadline: context.now + 5_000) {
                [sender = CoreThreadPeers(peers: peers)] reply in
                if let reply { sender.peers.post(.reply(id: id, reply), to: node) }
            }
        case .watch, .backup, .backupStatus, .versionFloor:
            respond(request, from: node, deadline: context.now + 5_000) { [links = peers.links] reply in
                if let reply { links.send([.reply(id: id, reply)], to: node) }
            }
        }
    }

    func recordChanges(in partition: PartitionID) { watchPolls.record(changesIn: partition) }

    var hasImminentWatchResponse: Bool { watchPolls.hasImminentResponse }

    func respondToWatchPolls() {
        watchPolls.respondToPolls(now: context.now) { [replicas, context] partition, version, prefix, values, limit in
            // A watch polls again, so it need not wait for the prefetches that this lookup starts.
            defer { _ = context.prefetcher.takeMisses() }
            return replicas[partition]?.changes(
                after: version, prefix: prefix, includesValues: values, limit: limit, now: context.now)
        }
    }

    private func exists(_ partition: PartitionID) -> Bool { Int(partition.rawValue) < context.settings.partitions }

    private func begin(
        _ operation: Operation, in partition: PartitionID, timeout: UInt32, from origin: PendingOperation.Origin,
        confirmation: ReadConfirmation? = nil
    ) {
        let partitions = context.settings.partitions
        guard exists(partition), operation.keys.allSatisfy({ $0.partition(of: partitions) == partition }) else {
            return
        }
        operations.begin(
            partition, operation, deadline: context.now + UInt64(timeout), from: origin, confirmation: confirmation)
    }

    /// Computes the reply to a request from a peer or from this node, and passes it to `completion`.
    private func respond(
        _ request: PeerRequest, from node: NodeID, deadline: UInt64,
        completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        switch request {
        case .operation, .confirmedGet, .detour, .application:
            completion(nil)  // Only the router and `ApplicationCalls` send these.
        case .list(let partitions, let prefix, let after, let limit, let values, let trimming):
            let request = Self.pageRequest(prefix: prefix, after: after, limit: limit, values: values, trimming)
            reads.listAsLeader(partitions, request, for: node, deadline: deadline, completion: completion)
        case .hold(let partitions, let holdLimit, .page(let prefix, let after, let limit, let values, let trimming)):
            let request = Self.pageRequest(prefix: prefix, after: after, limit: limit, values: values, trimming)
            reads.listAsLeader(
                partitions, request, for: node, holdLimit: holdLimit, deadline: deadline, completion: completion)
        case .hold(let partitions, let limit, .backup(let id)):
            completion(backups.cut(id, in: partitions, limit: limit))
        case .backupStatus(let id, let ends):
            completion(.backupStatus(urgent: backups.poll(id, ends: ends)))
        case .release(let release):
            holds.release(release, deadline: deadline, completion: completion)
        case .confirmScans:
            completion(nil)  // Only `ScanVerifier` sends this request.
        case .saveCursor:
            completion(nil)  // Only `saveCheckpoint` sends this request.
        case .cursor(let checkpoint):
            completion(.cursor(checkpoints[checkpoint] ?? []))
        case .watch(let partitions, let prefix, let values, let wait):
            guard partitions.allSatisfy({ exists($0.partition) }) else { return completion(nil) }
            watchPolls.add(
                PendingWatchPoll(
                    partitions: partitions, prefix: prefix, includesValues: values, receivedAt: context.now,
                    deadline: min(deadline, context.now + UInt64(wait)), completion: completion))
        case .replica(let partition, let key):
            readReplica(partition, key, completion: completion)
        case .backup(let partition, let request):
            backups.scan(partition, request, deadline: deadline, completion: completion)
        case .versionFloor(let partition, let counter):
            completion(.outcome(backups.raiseVersions(in: partition, to: counter)))
        }
    }

    private static func pageRequest(
        prefix: [UInt8], after: Key?, limit: UInt32, values: Bool, _ trimming: ListTrimming
    ) -> ListRequest {
        let limit: Int = trimming.countsOnly ? PageLimits.maximumExaminedEntries : min(max(Int(limit), 1), 1_000)
        var request = ListRequest(prefix: prefix, after: after, limit: limit, values: values, localOnly: false)
        request.trimming = trimming
        return request
    }

    private func readReplica(_ partition: PartitionID, _ key: Key, completion: @escaping (PeerReply?) -> Void) {
        guard exists(partition) else { return completion(nil) }
        reads.read(partition, key) { [replicas] result in
            let isLeader = replicas[partition]?.machine.isLeading == true
            switch result {
            case .success(let record?): completion(.replica(.holds(record, isLeader: isLeader)))
            case .success(nil): completion(.replica(.missing(isLeader: isLeader)))
            case .failure: completion(.replica(.corruptRecord(isLeader: isLeader)))
            }
        }
    }
}

/// Carries `Peers` into a completion. `@unchecked Sendable`: that completion runs only on the core's thread.
private struct CoreThreadPeers: @unchecked Sendable {
    let peers: Peers
}
