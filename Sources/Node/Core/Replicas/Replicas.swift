import KVProtocols
import KVReplication
import KVStorage
import KVPeers
import Logging

/// Creates and steps the state machines of this node's partitions, and delivers their messages.
///
/// A *turn* is one iteration of the node's core loop, which handles one batch of commands.
final class Replicas {
    /// The callbacks for the state machines' output other than messages. None of them may step a state machine.
    struct Observers {
        /// Called with an operation's ID and outcome.
        var onReply: (UInt64, Outcome) -> Void = { _, _ in }
        var onStatusChange: (LocalReplica) -> Void = { _ in }
        var onWatchEvents: (PartitionID) -> Void = { _ in }
        /// Called with each input of `stepAll`, so that the system partition receives it too.
        var onStepAll: (Input) -> Void = { _ in }
    }

    private struct LoopbackMessage {
        let partition: PartitionID
        let outgoing: Outgoing
    }

    /// How long to wait for a first connection to a peer. A link that never existed cannot break, so without this
    /// timeout a leader would rely on a peer that died before this node started.
    private static func firstConnectionTimeout(_ context: CoreContext) -> UInt64 {
        max(1_000, context.settings.machine.electionTimeout)
    }
    /// The maximum length of `deferredSteps`. Further steps can be dropped, because state machines also retry on their
    /// timers.
    private static let maximumDeferredSteps = 8_192
    /// How many times a message is delivered at most while its scan waits for a prefetch.
    private static let maximumAttempts = 4

    let traces = WriteTraces()
    /// The keys that will expire next.
    let expiryQueue = ExpiryQueue()
    /// The keys that have expired, for the partitions' applications.
    let expirationLog: ExpirationLog = ExpirationLog()
    /// Whether the memberships of the current map remain to be installed.
    private var hasPendingMemberships = false
    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let rollbackGuard: RollbackGuard
    private let scanBudget: ScanBudget
    private var observers = Observers()
    private var replicasByPartition: [LocalReplica?]
    private var output = Output()
    /// The partitions whose state machines were stepped in this turn, and that `endTurn` has not handled yet.
    private var steppedIndices: [Int] = []
    private var wasStepped: [Bool]
    private var durabilityGate = DurabilityGate()
    private var syncDelay = SyncDelay()
    /// Messages from this node to itself, delivered within the same turn.
    private var loopback: [LoopbackMessage] = []
    /// The loopback messages that `endTurn` is delivering; empty at other times. It is swapped with `loopback`, so that
    /// both arrays keep their capacity.
    private var delivering: [LoopbackMessage] = []
    /// The steps that are waiting for a prefetch instead of blocking on a slow read. Each continues when its reads have
    /// finished.
    private var deferredSteps = PrefetchQueue<(partition: PartitionID, input: Input, attempt: Int)>()
    private var firstConnectionDeadline: UInt64?
    private var isDiskFull = false
    /// The nodes whose disks are full.
    private var fullNodes: [NodeID] = []
    private var stoppingNodes: [NodeID] = []

    init(context: CoreContext, cluster: ClusterState, peers: Peers, rollbackGuard: RollbackGuard) {
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.rollbackGuard = rollbackGuard
        scanBudget = ScanBudget(clock: context.clock)
        replicasByPartition = Array(repeating: nil, count: context.settings.partitions)
        wasStepped = Array(repeating: false, count: context.settings.partitions)
    }

    /// The partition's replica; `nil` if this node has no state machine for the partition, or there is no such
    /// partition.
    subscript(partition: PartitionID) -> LocalReplica? {
        Int(partition.rawValue) < replicasByPartition.count ? replicasByPartition[Int(partition.rawValue)] : nil
    }

    /// The partition's replica, if it may confirm reads for the peer and accept the peer's confirmations.
    func voter(in partition: PartitionID, with peer: NodeID) -> LocalReplica? {
        guard context.storage.failure == nil, cluster.rejectionReason == nil, rollbackGuard.allowsVotes(with: peer)
        else { return nil }
        return self[partition]
    }

    var all: [LocalReplica] { replicasByPartition.compactMap { $0 } }
    var partitions: [PartitionID] { replicasByPartition.indices.map { PartitionID(UInt16($0)) } }
    var droppedAcknowledgements: UInt64 { durabilityGate.droppedCount }

    // MARK: Membership

    /// Creates the state machine of every partition that this node is or was a replica of.
    func start(_ observers: Observers) {
        self.observers = observers
        firstConnectionDeadline = context.now + Self.firstConnectionTimeout(context)
        for partition in partitions where context.storage.state(of: partition) != .empty {
            _ = createReplica(partition)
        }
        for partition in context.storage.inconsistentPartitions { step(partition, .corrupt) }
        if let map = cluster.map { install(map) }
    }

    func install(_ map: ClusterMap) {
        // Quorum sizes come from the map, never from this node's configuration file. A leader that used different sizes
        // could mistake an uncommitted write for a committed one. `unsizedPolicy` applies to the memberships that have
        // no quorum sizes of their own.
        stepAll(.policy(map.unsizedPolicy))
        firstConnectionDeadline = context.now + Self.firstConnectionTimeout(context)
        hasPendingMemberships = true
        installPendingMemberships()
    }

    /// Installs the memberships of the current map, unless the data directory may be an old copy. A copy's memberships
    /// tell a recovery which replicas were complete, and later ones could wipe the only replica that is left. Meanwhile
    /// the replicas learn of changes from their peers, as they would if the map had not arrived.
    func installPendingMemberships() {
        guard hasPendingMemberships, let map = cluster.map,
            rollbackGuard.isDirectoryConfirmed || map.epoch == cluster.fence
        else { return }
        hasPendingMemberships = false
        for (partition, membership) in zip(partitions, map.partitions)
        where self[partition] != nil || membership.contains(cluster.me) {
            step(partition, .membership(membership))
        }
    }

    /// Removes all state machines with their records and promises.
    func wipe() {
        let storage = context.storage
        for partition in partitions {
            if self[partition]?.machine.isQuarantined == true { self[partition]?.clearQuarantine() }
            replicasByPartition[Int(partition.rawValue)] = nil
            guard storage.state(of: partition) != .empty || storage.digest(of: partition) != PartitionDigest() else {
                continue
            }
            storage.wipe(partition, keeping: .empty)
        }
        durabilityGate.dropMessages()
        loopback.removeAll()
        deferredSteps = PrefetchQueue()
    }

    func update(isDiskFull: Bool) {
        guard isDiskFull != self.isDiskFull else { return }
        self.isDiskFull = isDiskFull
        stepAll(.disk(isFull: isDiskFull))
    }

    func update(fullNodes: [NodeID]) {
        guard fullNodes != self.fullNodes else { return }
        self.fullNodes = fullNodes
        for replica in all { replica.update(fullNodes: fullNodes) }
    }

    func update(stoppingNodes: [NodeID]) {
        guard stoppingNodes != self.stoppingNodes else { return }
        self.stoppingNodes = stoppingNodes
        stepAll(.leaving(stoppingNodes))
    }

    func peerDisconnected(_ peer: NodeID) {
        // Drop the peer's queued messages: delivering one later would make the peer look alive and delay the election.
        deferredSteps.removeAll { if case .message(peer, _, _) = $0.input { true } else { false } }
        stepAll(.peerLost(peer))
    }

    func timeOutUnconnectedPeers() {
        guard let deadline = firstConnectionDeadline, context.now >= deadline else { return }
        firstConnectionDeadline = nil
        for peer in unconnectedPeers { peerDisconnected(peer) }
    }

    private var unconnectedPeers: [NodeID] {
        (cluster.map?.nodes ?? []).map(\.id).filter { $0 != cluster.me && !peers.connected.contains($0) }
    }

    private func createReplica(_ partition: PartitionID) -> LocalReplica? {
        let (index, identity) = (Int(partition.rawValue), cluster.identity)
        guard index < replicasByPartition.count, identity.node != NodeID(0) else { return nil }
        let store = PartitionStore(
            partition: partition, storage: context.storage, budget: scanBudget, expiries: expiryQueue)
        var machine = PartitionMachine(
            node: identity.node, policy: cluster.map?.unsizedPolicy ?? context.settings.policy,
            settings: context.settings.machine,
            seed: identity.incarnation &+ UInt64(index) &* 0x9E37_79B9_7F4A_7C15 &+ identity.boot, now: context.now,
            store: store)
        machine.fence = cluster.fence
        machine.verifiesReads = context.settings.verifiesReads
        machine.fullNodes = fullNodes
        let replica = LocalReplica(machine: machine, store: store)
        replicasByPartition[index] = replica
        observers.onStatusChange(replica)
        if isDiskFull { step(partition, .disk(isFull: true)) }
        if !stoppingNodes.isEmpty { step(partition, .leaving(stoppingNodes)) }
        if firstConnectionDeadline == nil {
            for peer in unconnectedPeers { step(partition, .peerLost(peer)) }
        }
        return replica
    }

    // MARK: Stepping

    func beginTurn() { scanBudget.beginTurn() }

    /// Steps the partition's state machine, which is created when it is first needed.
    func step(_ partition: PartitionID, _ input: Input, attempt: Int = 1) {
        guard let replica = self[partition] ?? createReplica(partition) else { return }
        if !traces.isEmpty { traces.recordAcknowledgement(partition, input) }
        stepMachine(replica, input)
        if context.prefetcher.hasMisses { continueLater(partition, input, attempt: attempt) }
        let index = Int(partition.rawValue)
        if !wasStepped[index] {
            wasStepped[index] = true
            steppedIndices.append(index)
        }
    }

    func stepAll(_ input: Input) {
        for replica in all { step(replica.partition, input) }
        observers.onStepAll(input)
    }

    /// Runs the replica's integrity check on one page. Returns the reads that have to finish first, if any.
    func checkIntegrity(_ replica: LocalReplica) -> [Fetch] {
        stepMachine(replica, .continueIntegrityCheck)
        return context.prefetcher.takeMisses()
    }

    func resumePrefetched() {
        var resumed: Set<PartitionID> = []
        for (partition, input, attempt) in deferredSteps.takeReady() where cluster.rejectionReason == nil {
            if case .message = input { step(partition, input, attempt: attempt) }
            if resumed.insert(partition).inserted { step(partition, .prefetched) }
        }
    }

    /// Queues a step to continue after its reads have finished. The protocol tolerates duplicates, so a request that
    /// could not be served is simply delivered again.
    private func continueLater(_ partition: PartitionID, _ input: Input, attempt: Int) {
        let fetches = context.prefetcher.takeMisses()
        guard deferredSteps.count < Self.maximumDeferredSteps else { return }
        var next = Input.prefetched
        if case .message(_, _, let message) = input, message.needsScan, attempt < Self.maximumAttempts { next = input }
        deferredSteps.append((partition, next, attempt + 1), in: partition, after: fetches)
    }

    /// Steps the state machine and handles its output. Unlike `step`, it does not add to `steppedIndices` or
    /// `deferredSteps`.
    private func stepMachine(_ replica: LocalReplica, _ input: Input) {
        guard context.storage.failure == nil else { return }
        let positionBeforeStep: UInt64 = context.storage.appendedPosition
        replica.step(input, now: context.now, into: &output)
        let partition = replica.partition
        if let violation = output.violation {
            return context.storage.halt(because: "in partition \(partition), \(violation.rawValue)")
        }
        for index in output.immediate.indices { dispatch(output.immediate[index].take(), of: partition) }
        if !output.afterPersist.isEmpty {
            let position = context.storage.appendedPosition
            syncDelay.update(output, stagedAfter: positionBeforeStep, upTo: position, now: context.now)
            for index in output.afterPersist.indices {
                let isDroppable: Bool = output.afterPersist[index].to != cluster.me
                durabilityGate.hold(
                    .init(position: position, partition: partition, outgoing: output.afterPersist[index].take()),
                    isDroppable: isDroppable)
            }
        }
        if output.hasWatchEvents { observers.onWatchEvents(partition) }
        // Expirations are recorded before the replies are delivered, so that an application already knows which expired
        // keys its transaction has deleted.
        if !output.expirations.isEmpty, context.settings.makeApplication != nil {
            for expiration in output.expirations { expirationLog.add(expiration, now: context.now) }
        }
        for reply in output.replies { observers.onReply(reply.id, reply.outcome) }
        if output.statusChanged { observers.onStatusChange(replica) }
    }

    private func dispatch(_ outgoing: consuming Outgoing, of partition: PartitionID) {
        if outgoing.to == cluster.me {
            loopback.append(LoopbackMessage(partition: partition, outgoing: outgoing))
        } else {
            peers.post(.machine(partition, outgoing.header, outgoing.takeMessage()), to: outgoing.to)
        }
    }

    /// Releases the messages whose records became durable, and ends the turn of every state machine. Repeats until this
    /// produces no further work.
    func endTurn() {
        releaseDurableMessages()
        while !loopback.isEmpty || !steppedIndices.isEmpty {
            swap(&loopback, &delivering)
            for message in delivering {
                step(message.partition, .message(from: cluster.me, message.outgoing.header, message.outgoing.message))
            }
            delivering.removeAll(keepingCapacity: true)
            for index in steppedIndices {
                wasStepped[index] = false
                guard let replica = replicasByPartition[index], replica.awaitsTurnEnd else { continue }
                stepMachine(replica, .turnEnd)
                if context.prefetcher.hasMisses { continueLater(replica.partition, .turnEnd, attempt: 1) }
            }
            steppedIndices.removeAll(keepingCapacity: true)
            releaseDurableMessages()
        }
        durabilityGate.resumeWaiters(durable: context.storage.durablePosition)
    }

    // MARK: Durability

    /// Passes the staged entries to the journal to be written and synced, unless all of them may wait for a later sync.
    func submitToJournal() {
        if syncDelay.shouldSync(appended: context.storage.appendedPosition, now: context.now) {
            context.storage.commit()
        }
    }

    /// Calls `completion` with `true` once all writes staged for the journal so far are durable, or with `false` if the
    /// wait is cancelled.
    func whenDurable(_ completion: @escaping @Sendable (Bool) -> Void) {
        durabilityGate.wait(for: context.storage.appendedPosition, completion: completion)
    }

    func cancelDurabilityWaits() {
        durabilityGate.cancelWaiting()
        durabilityGate.resumeWaiters(durable: context.storage.durablePosition)
    }

    /// Drops the held messages and cancels the waits, because nothing may be acknowledged after a journal failure.
    func handleJournalFailure() {
        durabilityGate.dropMessages()
        cancelDurabilityWaits()
    }

    private func releaseDurableMessages() {
        let durable = context.storage.durablePosition
        while var held = durabilityGate.release(upTo: durable), context.storage.mayVote(upTo: held.position) {
            dispatch(held.outgoing.take(), of: held.partition)
        }
    }

    /// Returns a description of each violated invariant. Call it at the end of a turn.
    func checkInvariants() -> [String] {
        var violations = durabilityGate.checkInvariants(
            durable: context.storage.durablePosition, appended: context.storage.appendedPosition)
        if !loopback.isEmpty || wasStepped.contains(true) { violations.append("a machine's turn has not ended") }
        for replica in all {
            violations += replica.machine.checkInvariants().map { "partition \(replica.partition): \($0)" }
        }
        return violations
    }
}
