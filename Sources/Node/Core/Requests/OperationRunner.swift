import KVProtocols
import KVReplication
import KVStorage
import KVPeers

/// Runs operations from start to finish: admits them, executes or forwards them as `Router` decides, and delivers their
/// outcomes.
final class OperationRunner {
    /// This many milliseconds after the last client operation, background work is assumed to delay no client.
    private static let clientIdleMilliseconds: UInt64 = 500
    /// How long a write by a partition's application (such as Redis) may wait for the write buffer to be flushed. The
    /// wait is limited because the application's other requests, including its deletes, queue behind the write.
    private static let applicationFlushMilliseconds: UInt64 = 1_000
    /// How long a front end may take from computing an expiry to submitting the write.
    private static let submissionMilliseconds: UInt64 = 1_000

    /// While set, no operation is forwarded at level 12, because its expiry may come from a wrong clock: see
    /// `TimeKeeper`.
    var awaitsClusterTime = true
    let outcomeMonitor: OutcomeMonitor
    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let replicas: Replicas
    private let disk: DiskState
    private var router: Router
    private var prefetch = OperationPrefetch()
    private var largePrefetch: LargeTransactionPrefetch
    /// The rejection that all further operations receive during a shutdown.
    private var shutdownRejection: OperationRejection?
    private var rejectsExpiriesUntil: UInt64 = 0
    /// When this node last received client traffic: an operation, or a record that another node's leader replicated for
    /// a client's write.
    private(set) var lastClientTrafficAt: UInt64 = 0
    private(set) var counters = CoreCounters()
    private(set) var traffic = Traffic()

    init(context: CoreContext, cluster: ClusterState, peers: Peers, replicas: Replicas, disk: DiskState) {
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.replicas = replicas
        self.disk = disk
        outcomeMonitor = OutcomeMonitor(context: context, cluster: cluster, peers: peers, replicas: replicas)
        router = Router(partitions: context.settings.partitions)
        largePrefetch = LargeTransactionPrefetch(keysPerBatch: context.settings.machine.maximumKeysPerVerification)
    }

    var count: Int { router.count }
    var hasNoClientLoad: Bool { now >= lastClientTrafficAt + Self.clientIdleMilliseconds }

    func leader(of partition: PartitionID) -> NodeID? { router.leader(of: partition, in: self) }
    func record(leader: NodeID?, of partition: PartitionID) { router.record(leader: leader, of: partition) }
    func invalidateLeader(_ node: NodeID, _ partition: PartitionID) {
        router.invalidateLeader(node, partition, in: self)
    }
    func recordClientTraffic() { lastClientTrafficAt = now }
    func rejectNewOperations(with rejection: OperationRejection) { shutdownRejection = rejection }

    /// Whether the full disks of peers prevent a value from reaching a write quorum of the partition.
    func lacksSpace(in partition: PartitionID) -> Bool {
        disk.isAnyDiskFull
            && replicas[partition].map { disk.lacksQuorumWithSpace(in: $0.machine.state.membership) } == true
    }

    /// Returns the partitions in which a pending write may still renew one of the `expired` keys. A write evaluates
    /// expiry at its arrival time, so a write that arrived before the key expired may still find the key. A listing
    /// must not report such a key as absent.
    /// - Parameter expired: the expiry time of each key, in milliseconds since 1970.
    func partitions(withWritesThatMayRenew expired: [Key: UInt64]) -> Set<PartitionID> {
        guard !expired.isEmpty else { return [] }
        let renewing = router.all.filter { pending in
            guard pending.operation.isWrite else { return false }
            // These are the deletes of `ExpiryCommitter`.
            if case .internalRead = pending.origin { return false }
            let arrival: UInt64 = context.wallTime - min(context.wallTime, now - min(now, pending.begunAt))
            return pending.operation.keys.contains { expired[$0].map { arrival <= $0 } ?? false }
        }
        return Set(renewing.map(\.partition))
    }

    // MARK: Starting

    /// - Parameter confirmation: that of the peer which has forwarded a get.
    func begin(
        _ partition: PartitionID, _ operation: Operation, deadline: UInt64, from origin: PendingOperation.Origin,
        confirmation: ReadConfirmation? = nil
    ) {
        if operation.isWrite { counters.writes += 1 } else { counters.reads += 1 }
        recordClientTraffic()
        let pending = PendingOperation(
            partition: partition, operation: operation, begunAt: now, deadline: deadline, origin: origin,
            stage: .inStateMachine)
        if let rejection = admissionRejection() {
            return deliver(Router.FinishedOperation(pending, .rejected(rejection)), by: nil)
        }
        if now < rejectsExpiriesUntil, pending.isClientWriteWithExpiry {
            return deliver(Router.FinishedOperation(pending, .rejected(.electing)), by: nil)
        }
        if let confirmation, case .peer(let node, _) = origin, case .get(let key) = operation,
            let outcome = quickVoter(in: partition, with: node)?
                .read(key, confirmedBy: node, confirmation, at: context.wallTime)
        {
            return deliver(Router.FinishedOperation(pending, outcome), by: me)
        }
        route(peers.newID(), pending)
    }

    /// The replica for a confirmed get. A slow backend has none, because its lookups must wait for a prefetch.
    private func quickVoter(in partition: PartitionID, with peer: NodeID) -> LocalReplica? {
        context.prefetcher.isSlow || cluster.level < ClusterLevel.cuts ? nil : replicas.voter(in: partition, with: peer)
    }

    /// Starts the operations of a client's batch.
    func begin(
        _ operations: [(id: Int, operation: Operation)], deadline: UInt64,
        completion: @escaping @Sendable (Int, OperationResult) -> Void
    ) {
        for (id, operation) in operations {
            guard let partition = operation.key?.partition(of: context.settings.partitions) else {
                completion(id, OperationResult(outcome: .rejected(.failed), leader: nil))
                continue
            }
            begin(partition, operation, deadline: deadline, from: .batch(completion, id: id))
        }
    }

    /// Starts a read that no client requested. It does not slow down repairs as client traffic does.
    func beginBackgroundRead(
        _ read: Operation, in partition: PartitionID, deadline: UInt64, completion: @escaping (Outcome) -> Void
    ) {
        let savedTrafficTime = lastClientTrafficAt
        begin(partition, read, deadline: deadline, from: .internalRead(completion))
        lastClientTrafficAt = savedTrafficTime
    }

    func retryWaiting() {
        for (id, pending) in router.takeRetries(now: now) {
            if isFromFormerLeadership(pending) {
                finish(id, .rejected(.notLeader(leader: nil)))
            } else {
                route(id, pending)
            }
        }
    }

    func resumePrefetched() {
        if !prefetch.isEmpty { prefetch.takeReady().forEach(resume) }
        advanceLargePrefetch()
    }

    private func advanceLargePrefetch() {
        guard !largePrefetch.isIdle else { return }
        if let id = largePrefetch.advance(storage: context.storage, now: now, isPending: { router[$0] != nil }) {
            resume(id)
        }
    }

    private func resume(_ id: UInt64) {
        guard let pending = router[id] else { return }
        if isFromFormerLeadership(pending) { return finish(id, .rejected(.notLeader(leader: nil))) }
        // The write buffer or the disk may have filled up during the wait.
        if pending.operation.isWrite, !admitWrite(id, pending.operation, in: pending.partition) { return }
        router.setStage(id, isPrefetching: false)
        replicas.step(pending.partition, .operation(id: id, pending.operation, wallMilliseconds: wallTime(for: id)))
    }

    private func admissionRejection() -> OperationRejection? {
        if context.storage.failure != nil || cluster.rejectionReason != nil { return .failed }
        if let shutdownRejection { return shutdownRejection }
        return max(router.count, prefetch.count) >= context.settings.maximumOperations ? .overloaded : nil
    }

    /// Whether the operation comes from an application whose leadership has ended. Such an operation is valid only
    /// under the leadership in which it was computed.
    private func isFromFormerLeadership(_ pending: PendingOperation) -> Bool {
        guard case .application(let ballot, _) = pending.origin else { return false }
        return replicas[pending.partition]?.leadingBallot != ballot
    }

    /// Returns whether the write may be proposed now. If not, the write has been rejected, or waits for a flush.
    private func admitWrite(_ id: UInt64, _ operation: Operation, in partition: PartitionID) -> Bool {
        guard let replica = replicas[partition], replica.machine.isLeading else { return true }
        var isApplication: Bool { if case .application? = router[id]?.origin { true } else { false } }
        switch disk.admit(
            operation, in: partition, membership: replica.machine.state.membership, mayStoreReclaimNotes: isApplication)
        {
        case .accept: return true
        case .full: finish(id, .rejected(.full))
        case .overloaded: finish(id, .rejected(.overloaded))
        case .corrupt: finish(id, .rejected(.failed))
        case .delay where isApplication && now >= (router[id]?.begunAt ?? now) + Self.applicationFlushMilliseconds:
            finish(id, .rejected(.overloaded))
        case .delay: router.awaitFlush(id, now: now)
        }
        return false
    }

    /// It is inlined so that `begin` need not copy its operation out of `pending`.
    @inline(__always)
    private func route(_ id: UInt64, _ pending: consuming PendingOperation) {
        let (partition, operation) = (pending.partition, pending.operation)
        switch router.route(id, pending, in: self) {
        case .local:
            runLocally(id, operation, in: partition)
        case .forward(let request, let node):
            counters.forwarded += 1
            if case .operation(_, .get(let key), let timeout) = request,
                let confirmation = quickVoter(in: partition, with: node)?.confirmRead(of: key, to: node)
            {
                let get: PeerRequest = .confirmedGet(partition, key, confirmation, timeoutMilliseconds: timeout)
                return peers.post(.request(id: id, get), to: node)
            }
            peers.post(.request(id: id, request), to: node)
        case .wait:
            break
        }
    }

    private func runLocally(_ id: UInt64, _ operation: Operation, in partition: PartitionID) {
        guard let replica = replicas[partition] else { return finish(id, .rejected(.notLeader(leader: nil))) }
        if operation.isWrite, !admitWrite(id, operation, in: partition) { return }
        if largePrefetch.enqueueIfLarge(
            id, operation, in: partition, isBackupRunning: replica.backupNeedsOldValues)
        {
            router.setStage(id, isPrefetching: true)
            return advanceLargePrefetch()
        }
        if context.prefetcher.isSlow || !prefetch.isEmpty, replica.machine.isLeading {
            let isBackupRunning = replica.backupNeedsOldValues
            switch prefetch.admit(
                id, operation, in: partition, storage: context.storage, isBackupRunning: isBackupRunning)
            {
            case .ready: break
            case .queued: return router.setStage(id, isPrefetching: true)
            case .rejected: return finish(id, .rejected(.overloaded))
            }
        }
        replicas.step(partition, .operation(id: id, operation, wallMilliseconds: wallTime(for: id)))
    }

    /// The wall-clock time at which the operation evaluates expiry. This is the current time, unless `ExpiryHolds`
    /// holds the clock back for the operation.
    private func wallTime(for id: UInt64) -> UInt64 {
        guard !replicas.expiryQueue.holds.isEmpty, let pending = router[id] else { return context.wallTime }
        return replicas.expiryQueue.holds.expiryClock(for: pending, now: context.wallTime)
    }

    // MARK: Finishing

    /// Handles an outcome from a local state machine, or from the peer that the operation was forwarded to.
    func finish(_ id: UInt64, _ outcome: Outcome, from node: NodeID? = nil) {
        guard let finishedOperation = router.finish(id, outcome, from: node, in: self) else { return }
        deliver(finishedOperation, by: node ?? me)
    }

    func timeOutOverdue() {
        let overdue = router.ids { [now] in now >= $0.deadline }
        guard !overdue.isEmpty else { return }
        // Only the state machine knows whether an operation was proposed. Each cancellation makes the machine search
        // all its queues, so cancellations are batched.
        var idsByPartition: [PartitionID: Set<UInt64>] = [:]
        for id in overdue {
            guard let pending = router[id], pending.stage == .inStateMachine else { continue }
            idsByPartition[pending.partition, default: []].insert(id)
        }
        outcomeMonitor.countPendingWrites(in: router.all.lazy.filter { idsByPartition[$0.partition] != nil })
        defer { outcomeMonitor.countPendingWrites(in: []) }
        for (partition, ids) in idsByPartition.sorted(by: { $0.key < $1.key }) {
            replicas.step(partition, .cancelAll(ids))
        }
        timeOut(overdue)
    }

    /// Fails the operations that are waiting for a retry.
    func timeOutWaiting() { timeOut(router.waiting) }

    /// Rejects the operations of the partition's application that have not reached the state machine.
    func rejectQueued(ofApplicationIn partition: PartitionID) {
        let queued = router.ids { pending in
            guard pending.partition == partition, case .application = pending.origin else { return false }
            return !pending.stage.mayHaveBeenProposed
        }
        for id in queued { finish(id, .rejected(.electing)) }
    }

    /// Rejects the clients' writes whose expiry was computed from a wall clock that has turned out to be wrong. Some of
    /// them may still be on their way from a front end. They are not applied, so clients send them again.
    func rejectWritesWithExpiry() {
        rejectsExpiriesUntil = now + Self.submissionMilliseconds
        for id in router.ids(where: { !$0.stage.mayHaveBeenProposed && $0.isClientWriteWithExpiry }) {
            if let finishedOperation = router.abandon(id, .electing, in: self) { deliver(finishedOperation, by: nil) }
        }
    }

    func peerDisconnected(_ peer: NodeID) {
        for finishedOperation in router.peerDisconnected(peer, in: self) { deliver(finishedOperation, by: nil) }
    }

    func abandonAll() {
        for id in router.ids(where: { _ in true }) {
            if let finishedOperation = router.abandon(id, .failed, in: self) { deliver(finishedOperation, by: nil) }
        }
    }

    private func timeOut(_ ids: [UInt64]) {
        for id in ids {
            if let finishedOperation = router.timeOut(id, in: self) { deliver(finishedOperation, by: nil) }
        }
    }

    private func deliver(_ finishedOperation: Router.FinishedOperation, by leader: NodeID?) {
        switch finishedOperation.pending.origin {
        case .client(let completion):
            countTraffic(finishedOperation)
            completion(OperationResult(outcome: finishedOperation.outcome, leader: cluster.name(of: leader)))
        case .batch(let completion, let id):
            countTraffic(finishedOperation)
            completion(id, OperationResult(outcome: finishedOperation.outcome, leader: cluster.name(of: leader)))
        case .internalRead(let completion):
            completion(finishedOperation.outcome)
        case .application(_, let completion):
            completion(finishedOperation.outcome)
        case .peer(let node, let id), .detour(let node, let id):
            let outcome: Outcome = finishedOperation.pending.outcomeForPeer(
                finishedOperation.outcome, isCongested: peers.links.isCongested(node))
            let reply = PeerMessage.reply(id: id, .outcome(outcome))
            // A large read result goes to the link immediately, so that `isCongested` accounts for it when the next
            // result in this turn is sent.
            if outcome.isLargeRead { peers.links.send([reply], to: node) } else { peers.post(reply, to: node) }
            return countFailure(outcome, of: finishedOperation.pending, by: leader)
        }
        countFailure(finishedOperation.outcome, of: finishedOperation.pending, by: leader)
    }

    private func countFailure(_ outcome: Outcome, of pending: PendingOperation, by leader: NodeID?) {
        switch outcome {
        case .rejected: counters.rejected += 1
        case .unknown: counters.unknownOutcomes += 1
        default: return
        }
        // A node that is stopping rejects operations on purpose.
        if shutdownRejection == nil { outcomeMonitor.recordFailure(of: pending, outcome, from: leader) }
    }

    /// Adds a listener's request counts to the traffic statistics. This is for listeners, such as the Redis listener,
    /// whose requests are not submitted as operations.
    func addTraffic(_ other: Traffic) {
        traffic.reads = zip(traffic.reads, other.reads).map(+)
        traffic.writes = zip(traffic.writes, other.writes).map(+)
        traffic.refused += other.refused
        traffic.unknown += other.unknown
    }

    private func countTraffic(_ finishedOperation: Router.FinishedOperation) {
        let latencyBucket = Traffic.step(of: now - min(finishedOperation.pending.begunAt, now))
        switch finishedOperation.outcome {
        case .rejected: traffic.refused += 1
        case .unknown: traffic.unknown += 1
        default:
            if finishedOperation.pending.operation.isWrite {
                traffic.writes[latencyBucket] += 1
            } else {
                traffic.reads[latencyBucket] += 1
            }
        }
    }

    /// Returns a description of each violated invariant. Call it at the end of a turn.
    func checkInvariants() -> [String] {
        let queued: [UInt64] = (prefetch.ids + largePrefetch.ids).filter { router[$0] != nil }.sorted()
        let stagesMatchQueues = router.ids { $0.stage == .prefetching } == queued
        return router.checkInvariants(in: self) + prefetch.checkInvariants()
            + (stagesMatchQueues ? [] : ["the prefetching operations differ from the queue"])
    }
}

extension OperationRunner: RoutingView {
    var now: UInt64 { context.now }
    var me: NodeID { cluster.me }
    var map: ClusterMap? { cluster.map }

    func role(in partition: PartitionID) -> Router.Role {
        guard let replica = replicas[partition] else { return .nonMember }
        if replica.machine.isLeading { return .leader }
        return replica.machine.isMember ? .follower(of: replica.machine.leader) : .nonMember
    }

    func isConnected(_ node: NodeID) -> Bool {
        !(awaitsClusterTime && cluster.level >= ClusterLevel.cuts) && peers.connected.contains(node)
    }
    func acceptsOperations(_ node: NodeID) -> Bool { peers.acceptsOperations(node) }
}
