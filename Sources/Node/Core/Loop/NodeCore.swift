import KVProtocols
import KVReplication
import KVStorage
import KVPeers
import Logging

/// The single-threaded core of a node. It passes each command to the components that own the affected state, and orders
/// their work into turns. Time, links and storage are injected, so the cluster simulation runs this same code.
///
/// One turn takes all queued commands, steps the state machines, and releases the messages whose records have become
/// durable. It then passes everything staged to the journal as one batch, and each peer's messages to its link as one
/// batch.
final class NodeCore {
    private static let machineTickMilliseconds: UInt64 = 50
    private static let busyTurnIntervalMilliseconds: UInt64 = 10

    // Each of these components refers only to the components that are declared before it.
    let context: CoreContext
    let cluster: ClusterState
    let peers: Peers
    let rollbackGuard: RollbackGuard
    let disk: DiskState
    let systemReplica: SystemReplica
    let replicas: Replicas
    let inbox: PeerInbox
    let integrityChecker: IntegrityChecker
    let operations: OperationRunner
    private let timeKeeper: TimeKeeper
    private let expiry: ExpiryDeleter
    let shutdown: Shutdown
    let holds: NodeHolds
    let reads: LocalReads
    private let applications: Applications
    let applicationCalls: ApplicationCalls
    private let backups: BackupRequests
    let peerRequests: PeerRequests
    let cuts: CutCoordinator
    let listings: Listings
    let watchers: WatchDriver

    private var repairLimiter: RepairLimiter
    private var reporter = CoreReporter()
    private var lastMachineTickAt: UInt64 = 0
    private var lastDeadlineCheckAt: UInt64 = 0
    private(set) var turnCount: UInt64 = 0
    private(set) var isStopped = false

    /// - Parameter requestHeartbeat: called after a change that the controller is waiting for, such as a step in a
    ///   partition move, so that the next heartbeat is sent early.
    init(
        settings: NodeSettings, storage: NodeStorage, stored: ClusterState.Stored, links: any PeerLinks, logger: Logger,
        clock: NodeClock = .system, diskProbe: DiskProbe? = nil, statusBoard: SystemStatusBoard? = nil,
        applicationMailbox: ApplicationWorker.Mailbox? = nil, watchInbox: WatchInbox = WatchInbox(),
        requestHeartbeat: @escaping @Sendable () -> Void = {}
    ) {
        // The machines' retry intervals grow with the election timeout, and a retry must still find its read.
        storage.prefetcher.keepReads(forAtLeast: settings.machine.electionTimeout * 5 / 2)
        context = CoreContext(settings: settings, storage: storage, logger: logger, clock: clock)
        cluster = ClusterState(stored, context: context)
        peers = Peers(links: links, boot: stored.identity.boot)
        rollbackGuard = RollbackGuard(stored, context: context, cluster: cluster, peers: peers)
        disk = DiskState(context: context, cluster: cluster, peers: peers, probe: diskProbe)
        systemReplica = SystemReplica(
            stored.systemImage, statusBoard: statusBoard ?? SystemStatusBoard(map: stored.map, clock: clock),
            context: context,
            cluster: cluster, peers: peers, requestHeartbeat: requestHeartbeat)
        replicas = Replicas(context: context, cluster: cluster, peers: peers, rollbackGuard: rollbackGuard)
        inbox = PeerInbox(
            context: context, cluster: cluster, peers: peers, replicas: replicas, disk: disk,
            rollbackGuard: rollbackGuard)
        integrityChecker = IntegrityChecker(context: context, replicas: replicas)
        operations = OperationRunner(context: context, cluster: cluster, peers: peers, replicas: replicas, disk: disk)
        timeKeeper = TimeKeeper(
            stored.clusterTime, context: context, cluster: cluster, peers: peers, operations: operations)
        expiry = ExpiryDeleter(
            context: context, cluster: cluster, peers: peers, replicas: replicas, disk: disk, operations: operations)
        shutdown = Shutdown(
            context: context, cluster: cluster, peers: peers, replicas: replicas, operations: operations)
        holds = NodeHolds(context: context, cluster: cluster, peers: peers, replicas: replicas, operations: operations)
        reads = LocalReads(
            context: context, replicas: replicas, operations: operations, integrityChecker: integrityChecker,
            holds: holds,
            checks: PageChecks(
                context: context, cluster: cluster, peers: peers, replicas: replicas, operations: operations))
        applications = Applications(
            context: context, replicas: replicas, operations: operations, reads: reads, mailbox: applicationMailbox)
        applicationCalls = ApplicationCalls(
            context: context, cluster: cluster, peers: peers, operations: operations, applications: applications)
        backups = BackupRequests(
            context: context, replicas: replicas, operations: operations, integrityChecker: integrityChecker,
            holds: holds)
        peerRequests = PeerRequests(
            context: context, peers: peers, replicas: replicas, operations: operations, reads: reads, holds: holds,
            backups: backups,
            applicationCalls: applicationCalls)
        cuts = CutCoordinator(context: context, cluster: cluster, holds: holds, requests: peerRequests)
        listings = Listings(context: context, disk: disk, operations: operations, cuts: cuts)
        watchers = WatchDriver(
            inbox: watchInbox, context: context, cluster: cluster, peers: peers, operations: operations,
            requests: peerRequests)
        repairLimiter = RepairLimiter(partitions: settings.partitions)
        replicas.start(
            Replicas.Observers(
                onReply: { [unowned operations] in operations.finish($0, $1) },
                onStatusChange: { [unowned self] in if handleStatusChange(of: $0) { requestHeartbeat() } },
                onWatchEvents: { [unowned peerRequests] in peerRequests.recordChanges(in: $0) },
                onStepAll: systemReplica.handleBroadcast))
    }

    // MARK: - Turns

    func turn(_ batch: [CoreCommand]) {
        context.beginTurn()
        peers.beginTurn(now: context.now)
        replicas.beginTurn()
        turnCount += 1
        for command in batch {
            if isStopped { reject(command) } else { handle(command) }
        }
        guard !isStopped else { return }
        let now = context.now
        if now >= lastMachineTickAt + Self.machineTickMilliseconds { tickMachines() }
        if now >= lastDeadlineCheckAt + 20 {
            lastDeadlineCheckAt = now
            operations.timeOutOverdue()
            peerRequests.timeOutOverdue()
            // A prefetch whose backend read hangs produces no event, so its timeout has to be polled.
            resumePrefetched()
        }
        holds.advance()
        listings.advance()
        backups.advance()
        reads.endTurn()
        replicas.timeOutUnconnectedPeers()
        operations.retryWaiting()
        integrityChecker.advance(hasNoClientLoad: operations.hasNoClientLoad)
        shutdown.advance(awaitsNewController: systemReplica.awaitsSuccessor)
        context.storage.tick(nowMilliseconds: now)
        replicas.update(isDiskFull: disk.announceIfFull())
        replicas.update(fullNodes: disk.fullNodes())
        advanceApplications()
        systemReplica.endTurn()
        watchers.runTurn()
        peerRequests.respondToWatchPolls()
        replicas.submitToJournal()
        peers.flush()
    }

    /// Advances the partitions' applications (see `PartitionApplication`), and repeats while their operations produce
    /// new outcomes. If `replicas.endTurn` completes an operation, the application can thus submit its next operation
    /// without waiting for another turn. The repetitions are limited because on a single node reads complete without a
    /// peer, so the loop might never end.
    private func advanceApplications() {
        for _ in 0..<4 {
            applications.advance()
            replicas.endTurn()
            guard applications.hasNewOutcomes else { return }
        }
    }

    /// The time until a turn is due even without a command. Retries, flushes and integrity checks need short timers,
    /// but an idle node wakes up only to tick its state machines.
    var millisecondsUntilNextTurn: UInt64 {
        let deadline: UInt64 = max(min(holds.nextDeadline, listings.nextDeadline), context.now + 1)
        return min(deadline - context.now, turnInterval)
    }

    private var turnInterval: UInt64 {
        if peerRequests.hasImminentWatchResponse { return 1 }
        guard operations.hasNoClientLoad, operations.count == 0, integrityChecker.isIdle, !shutdown.hasBegun,
            !applications.hasNewOutcomes,
            context.storage.overlayBytes == 0
        else { return Self.busyTurnIntervalMilliseconds }
        return Self.machineTickMilliseconds - min(context.now - lastMachineTickAt, Self.machineTickMilliseconds)
    }

    private func tickMachines() {
        lastMachineTickAt = context.now
        disk.monitor.tick()
        rollbackGuard.tick()
        timeKeeper.tick()
        replicas.installPendingMemberships()
        guard cluster.rejectionReason == nil, rollbackGuard.allowsElections, timeKeeper.allowsElections else { return }
        expiry.deleteExpired()
        repairLimiter.tick(replicas, hasNoClientLoad: operations.hasNoClientLoad, now: context.now)
        integrityChecker.planChecks()
        if rollbackGuard.allowsSystemVotes { systemReplica.tick() }
    }

    private func resumePrefetched() {
        inbox.resumePrefetched()
        operations.resumePrefetched()
        replicas.resumePrefetched()
        reads.resumePrefetched()
    }

    /// Handles a change in a replica's status.
    /// - Returns: whether the controller is waiting for the change, so that a heartbeat should be sent early.
    private func handleStatusChange(of replica: LocalReplica) -> Bool {
        operations.record(leader: replica.machine.leader, of: replica.partition)
        peerRequests.recordChanges(in: replica.partition)
        // Record that this node is serving. That journal entry precedes all writes that the leader acknowledges from
        // now on.
        if replica.machine.leader != nil { cluster.recordServing() }
        context.logger.debug(
            "partition status changed",
            metadata: [
                "kv.partition": "\(replica.partition)", "leader": "\(replica.machine.leader?.description ?? "none")",
                "leading": "\(replica.machine.isLeading)", "synced": "\(replica.machine.isSynced)",
            ])
        return integrityChecker.updateQuarantine(of: replica)
            || replica.machine.isLeading && replica.machine.state.membership.isJoint
    }

    func report() -> CoreReport {
        applications.checkForSlowCommits()
        return reporter.report(on: self)
    }

    /// Whether a partition of this node has a leader and a connected write quorum.
    var isServing: Bool {
        guard let map = cluster.map, cluster.applicableDropEvidence == nil else { return false }
        let reachable: [NodeID] = peers.connected + [cluster.me]
        return zip(replicas.partitions, map.partitions).contains { partition, membership in
            replicas[partition]?.machine.leader != nil && membership.contains(cluster.me)
                && membership.isWriteQuorum(reachable, policy: map.unsizedPolicy)
        }
    }

    /// Handles a report that a cluster recovery has dropped `node` from the cluster: see `SystemPartition.recordDrop`.
    /// - Parameter witness: the peer that sent the report; `nil` for the controller.
    func recordDrop(of node: NodeID, by witness: NodeID?, wasServing: Bool = false) {
        guard node == cluster.me, cluster.recordDrop(by: witness, wasServing: wasServing || isServing) else {
            return
        }
        replicas.stepAll(.resign)
    }

    /// Returns the violated invariants of all components. Call it between turns. Only simulations call it, never
    /// servers.
    func checkInvariants() -> [String] {
        guard !isStopped else { return [] }
        let parts = [
            peers.checkInvariants(), replicas.checkInvariants(), inbox.checkInvariants(), operations.checkInvariants(),
            systemReplica.checkInvariants(),
        ]
        return parts.flatMap { $0 } + (context.prefetcher.hasMisses ? ["prefetch misses were not taken"] : [])
    }

    // MARK: - Commands

    private func handle(_ command: CoreCommand) {
        switch command {
        case .operation(let partition, let operation, let deadline, let completion):
            operations.begin(partition, operation, deadline: deadline, from: .client(completion))
        case .sendRequest(let node, let request, let deadline, let completion):
            peerRequests.sendRequest(node, request, deadline: deadline, completion: completion)
        case .read(let partition, let key, let completion): reads.read(partition, key, completion: completion)
        case .listLocally(let request, let completion): reads.listLocally(request, completion: completion)
        case .peer(let event): handle(event)
        case .storage(let event): handle(event)
        case .whenDurable(let completion): replicas.whenDurable(completion)
        case .cancelDurabilityWaits: replicas.cancelDurabilityWaits()
        case .invalidateLeader(let node, let partitions):
            for partition in partitions { operations.invalidateLeader(node, partition) }
        case .report(let completion): completion(report())
        case .perform(let body): body(self)
        case .transferLeadership(let completion): shutdown.transferLeadership(completion)
        case .drainOperations(let completion): shutdown.drainOperations(completion)
        case .stop(let completion): completion(stop())
        }
    }

    /// Completes a command that arrived after the core stopped.
    private func reject(_ command: CoreCommand) {
        switch command {
        case .operation(_, _, _, let completion): completion(OperationResult(outcome: .rejected(.failed), leader: nil))
        case .sendRequest(_, _, _, let completion): completion(nil)
        case .read(_, _, let completion): completion(.failure(CoreLoop.stoppedError))
        case .listLocally(_, let completion): completion(.unavailable(partitionCount: context.settings.partitions))
        case .whenDurable(let completion): completion(false)
        case .report(let completion): completion(report())
        case .perform(let body): body(nil)
        case .stop(let completion): completion(nil)
        case .transferLeadership(let completion), .drainOperations(let completion): completion()
        case .peer, .storage, .invalidateLeader, .cancelDurabilityWaits: break
        }
    }

    private func handle(_ event: PeerEvent) {
        switch event {
        case .connected(let node):
            if case let delay = peers.recordConnection(node, now: context.now), delay > 0 {
                context.logger.warning(
                    "peer is flapping: leadership transfer to it is delayed",
                    metadata: ["kv.peer": "\(cluster.name(of: node) ?? node.description)", "delay_ms": "\(delay)"])
            }
            rollbackGuard.peerConnected(node)
            timeKeeper.peerConnected(node)
            replicas.stepAll(.peerBack(node))
            shutdown.publishStoppingNodes()
            if shutdown.hasBegun { peers.post(PeerNotice.leaving.message, to: node) }
        case .disconnected(let node):
            let wasStopping = peers.stoppingNodes.contains(node)
            peers.recordDisconnection(node, isThisNodeStopping: shutdown.hasBegun, now: context.now)
            inbox.discard(from: node)
            replicas.peerDisconnected(node)
            operations.peerDisconnected(node)
            peerRequests.peerDisconnected(node, wasStopping: wasStopping)
            shutdown.publishStoppingNodes()
        case .received(let node, let messages):
            for message in messages { receive(message, from: node) }
        case .rejected:
            break  // the transport has logged it
        }
    }

    private func receive(_ message: PeerMessage, from node: NodeID) {
        switch message {
        case .machine(PartitionID.system, let header, let message):
            guard rollbackGuard.allowsVotes(with: node), rollbackGuard.allowsSystemVotes else { return }
            systemReplica.receive(message, header, from: node)
        case .machine(let partition, let header, let message):
            if case .accept = message { operations.recordClientTraffic() }
            if case .apply = message { operations.recordClientTraffic() }
            inbox.receive(message, header, in: partition, from: node)
        case .request(let id, let request):
            peerRequests.serve(request, id: id, from: node)
        case .journal(let message):
            if rollbackGuard.receive(message, from: node) { replicas.stepAll(.resign) }
        case .time(let message):
            timeKeeper.receive(message, from: node)
        case .reply(PeerNotice.requestID, let reply):
            guard let notice = PeerNotice(reply) else { return }
            guard notice != .diskFull else { return disk.recordFullPeer(node) }
            guard notice != .acceptsRemovals else { return disk.recordPeerAcceptsRemovals(node) }
            peers.recordStopping(node, rejectsOperations: notice == .rejectsOperations)
            shutdown.publishStoppingNodes()
        case .reply(let id, let reply):
            peerRequests.receive(reply, id: id, from: node)
        }
    }

    private func handle(_ event: StorageEvent) {
        context.storage.handle(event)
        switch event {
        case .durable, .flushed, .spaceReturned: break
        case .prefetched: resumePrefetched()
        case .journalFull(let error), .flushFailed(let error): disk.monitor.logDegradation(error)
        case .corruptRecord(let partition, let key, let error):
            integrityChecker.handleCorruptRecord(partition, key, error)
        case .inconsistent(let partition): integrityChecker.checkIntegrity(partition, isUrgent: true)
        case .unverified(let partition): integrityChecker.checkIntegrity(partition, isUrgent: false)
        case .lookupFailed(let key, let request): integrityChecker.handleFailedLookup(key, foundBy: request)
        case .scrubbed(let pass): integrityChecker.recordScrubPass(pass)
        case .expired(let partition, let keys): for key in keys { expiry.deleteExpired(key, in: partition) }
        case .failed(let error):
            context.logger.critical(
                "storage failed: this node acknowledges no writes until it is restarted",
                metadata: ["error": "\(error)"])
            replicas.handleJournalFailure()
            operations.abandonAll()
        case .unreadable(let partition, let error):
            context.logger.error(
                "failed to scan a partition: if this persists, replace the disk, and bring the node back as `kv status` shows",
                metadata: ["kv.partition": "\(partition)", "error": "\(error)"])
        case .corruptState(let partition, let error):
            context.logger.warning(
                "corrupt partition state found: rewriting it from memory",
                metadata: [
                    "kv.partition": "\(partition)", "error": "\(error)",
                    ReasonCode.logField: "\(ReasonCode.recordsCorrupt)",
                ])
        }
        disk.monitor.logIfRecovered()
    }

    /// Adopts the identity that the controller assigned. If the node ID or the cluster changes, the records and
    /// promises of the old identity are wiped, because no quorum depends on them anymore.
    func adopt(_ assigned: NodeIdentity) {
        guard assigned != cluster.identity else { return }
        let isDifferentIdentity = assigned.node != cluster.me || assigned.cluster != cluster.identity.cluster
        if isDifferentIdentity { replicas.stepAll(.resign) }
        // The identity is saved before anything is wiped. In the opposite order, a crash between the two steps would
        // leave a node that has the old ID but has forgotten its promises. Old data under the new ID is harmless: the
        // node is not a replica of the old partitions, and it wipes each partition when it joins that partition.
        cluster.adopt(assigned)
        if isDifferentIdentity {
            replicas.wipe()
            systemReplica.wipe()
            inbox.discard(from: nil)
            integrityChecker.resetQuarantines()
            repairLimiter = RepairLimiter(partitions: context.settings.partitions)
            cluster.deleteMap()
        }
    }

    private func stop() -> StorageError? {
        replicas.stepAll(.resign)
        replicas.endTurn()
        systemReplica.stop()
        operations.abandonAll()
        applications.stopAll()
        peers.flush()
        listings.stop()
        reads.stop()
        peerRequests.stop()
        watchers.stop()
        shutdown.callCompletions()
        rollbackGuard.stop()
        isStopped = true
        defer { replicas.cancelDurabilityWaits() }
        do {
            try context.storage.stop()
            return nil
        } catch {
            return error
        }
    }
}
