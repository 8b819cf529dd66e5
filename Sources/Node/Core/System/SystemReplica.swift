import KVProtocols
import KVReplication
import KVStorage
import KVPeers

/// Runs the state machine of the system partition, which stores the embedded controller's state. Neither the limits on
/// client operations nor the disk reserve apply to it, because an overloaded or full cluster needs its controller most.
final class SystemReplica {
    let statusBoard: SystemStatusBoard
    private(set) var machine: PartitionMachine
    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let requestHeartbeat: () -> Void
    private var turn: Turn<SystemStore>
    private var gate = DurabilityGate()
    private var loopback: [Outgoing] = []
    private var requests = SystemRequests()
    private var wasStepped = false
    private var hasStatusChanged = false
    private var status = SystemStatus()
    private var publishedAt: UInt64 = 0
    /// The node whose controller sent the last heartbeat response, and the time at which this entry expires. A node
    /// without a replica of the system partition has no other way to know that partition's leader.
    private var lastControllerNode: (node: NodeID, until: UInt64)?

    /// - Parameter requestHeartbeat: called after a change of the leader or of its status, so that the next heartbeat
    ///   is sent early.
    init(
        _ image: SystemImage, statusBoard: SystemStatusBoard, context: CoreContext, cluster: ClusterState, peers: Peers,
        requestHeartbeat: @escaping () -> Void
    ) {
        self.statusBoard = statusBoard
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.requestHeartbeat = requestHeartbeat
        let store = SystemStore(image, storage: context.storage)
        turn = Turn(store)
        machine = Self.makeMachine(store, context, cluster)
        status.map = cluster.map
        if let map = cluster.map { install(map) }
    }

    /// Whether this replica may vote. Unlike other partitions, the system partition stops voting once a cluster
    /// recovery has fenced its epoch, so that the old controller commits nothing more.
    private var mayVote: Bool {
        context.storage.failure == nil && cluster.rejectionReason == nil
            && machine.state.membership.epoch >= cluster.fence
    }

    var leadership: Heartbeat.Leading? {
        guard mayVote, let ballot = machine.leadingBallot else { return nil }
        return Heartbeat.Leading(
            partition: .system, ballot: ballot, epoch: machine.state.membership.epoch, synced: machine.isSynced,
            lagging: machine.lagging)
    }

    /// Whether this node, which is stopping, should wait for another node to take over the controller. This is the case
    /// if its peers can elect a leader of the system partition, but have not done so yet.
    var awaitsSuccessor: Bool {
        guard mayVote, machine.isMember, machine.leader ?? cluster.me == cluster.me else { return false }
        return machine.state.membership.canWork(
            with: peers.connected.subtracting(peers.stoppingNodes), policy: .standard)
    }

    // MARK: Inputs

    /// Stores an empty replica if the map has a system partition and none is stored yet. Call this before saving the
    /// map: at startup, a map with a system partition implies a stored replica.
    func prepare(for map: ClusterMap) {
        if map.system != nil, machine.state == .empty { turn.store.save(PartitionState.empty) }
    }

    func install(_ map: ClusterMap) {
        if let membership = map.system { step(.membership(membership)) }
    }

    /// Resets the replica for the node's new identity.
    func wipe() {
        requests.abandonAll()
        gate.dropMessages()
        (loopback, lastControllerNode) = ([], nil)
        if machine.state != .empty { turn.store.wipe(keeping: .empty) }
        machine = Self.makeMachine(turn.store, context, cluster)
    }

    /// Handles an input that `Replicas.stepAll` has passed to all other partitions, if the input applies to this one
    /// too.
    func handleBroadcast(_ input: Input) {
        switch input {
        case .peerLost, .peerBack, .leaving, .fence, .resign: step(input)
        default: break
        }
    }

    func receive(_ message: Message, _ header: Header, from node: NodeID) {
        guard mayVote, admits(message) else { return }
        step(.message(from: node, header, message))
    }

    func tick() {
        if mayVote, machine.state != .empty { step(.tick) }
    }

    func transferLeadership(to node: NodeID) { machine.transferLeadership(to: node, now: context.now) }

    func recordController(on node: NodeID) {
        lastControllerNode = (node, context.now + 1_000 + 2 * context.settings.heartbeatMilliseconds)
    }

    /// Runs a request of the controller. Calls `completion` once, within `SystemRequests.timeout`.
    func submit(_ request: SystemRequest, completion: @escaping (SystemResponse) -> Void) {
        guard case .readLocally(let keyIndex) = request else {
            return requests.add(request, now: context.now, completion: completion)
        }
        let record = turn.store.record(of: SystemImage.keys[keyIndex]).value
        guard let record, record.value != SystemRequest.emptyValue else { return completion(.absent) }
        completion(.value(record.value ?? [], record.version))
    }

    func endTurn() {
        if !mayVote {
            if machine.isLeading { step(.resign) }
            requests.abandonAll()
            gate.dropMessages()
        } else if !requests.isEmpty {
            for input in requests.takeInputs(leadingBallot: machine.leadingBallot, now: context.now) { step(input) }
        }
        releaseDurableMessages()
        while wasStepped || !loopback.isEmpty {
            while !loopback.isEmpty {
                let outgoing = loopback.removeFirst()
                step(.message(from: cluster.me, outgoing.header, outgoing.message))
            }
            step(.turnEnd)
            wasStepped = false
            releaseDurableMessages()
        }
        if hasStatusChanged || context.now >= publishedAt + 20 { publishStatus() }
    }

    func stop() {
        endTurn()
        requests.abandonAll()
    }

    func checkInvariants() -> [String] {
        (machine.checkInvariants() + (machine.isQuarantined ? ["it is quarantined"] : [])).map {
            "system partition: \($0)"
        }
    }

    // MARK: Stepping

    private static func makeMachine(_ store: SystemStore, _ context: CoreContext, _ cluster: ClusterState)
        -> PartitionMachine
    {
        var machine = PartitionMachine(
            node: cluster.me, policy: .standard, settings: context.settings.machine,
            seed: ~cluster.identity.incarnation &+ cluster.identity.boot, now: context.now, store: store)
        machine.fence = cluster.fence
        return machine
    }

    private func admits(_ message: Message) -> Bool {
        // While the journal is blocked, accepted records would accumulate in memory.
        let hasSpace = !context.storage.isJournalBlocked
        switch message {
        case .accept(let key, let record), .copy(let key, let record):
            return hasSpace && SystemImage.canStore(record, under: key)
        case .copyAll(_, let records):
            return hasSpace && records.allSatisfy { SystemImage.canStore($0.record, under: $0.key) }
        case .queryResult(_, let key, let record?): return SystemImage.canStore(record, under: key)
        case .register, .promised(_, .found), .tombstone, .purge: return false
        // Returning leadership to a preferred node would only restart the controller.
        case .leadershipRequest: return false
        default: return true
        }
    }

    private func step(_ input: Input) {
        guard context.storage.failure == nil else { return }
        turn.output.removeAll()
        (turn.now, wasStepped) = (context.now, true)
        machine.step(input, in: &turn)
        if let violation = turn.output.violation {
            return context.storage.halt(because: "in the system partition, \(violation.rawValue)")
        }
        for outgoing in turn.output.immediate { dispatch(outgoing) }
        for outgoing in turn.output.afterPersist {
            gate.hold(
                .init(position: context.storage.appendedPosition, partition: .system, outgoing: outgoing),
                isDroppable: outgoing.to != cluster.me)
        }
        for reply in turn.output.replies { requests.finish(reply.id, reply.outcome, now: context.now) }
        hasStatusChanged = hasStatusChanged || turn.output.statusChanged
    }

    private func releaseDurableMessages() {
        let storage: NodeStorage = context.storage
        while let held = gate.release(upTo: storage.durablePosition), storage.mayVote(upTo: held.position) {
            dispatch(held.outgoing)
        }
    }

    private func dispatch(_ outgoing: Outgoing) {
        guard outgoing.to != cluster.me else { return loopback.append(outgoing) }
        peers.post(.machine(.system, outgoing.header, outgoing.message), to: outgoing.to)
    }

    private var leader: NodeID? {
        if machine.isMember, mayVote { return machine.leader }
        guard let (node, until) = lastControllerNode, context.now < until, peers.connected.contains(node) else {
            return nil
        }
        return node
    }

    private func publishStatus() {
        let isUrgent = leader != status.leader || hasStatusChanged && machine.isLeading
        if cluster.isMapDurable { status.map = cluster.map }
        (status.leader, status.connectedPeers) = (leader, peers.connected)
        let ballot = mayVote ? machine.leadingBallot : nil
        status.term = ballot.map { SystemStatus.Term(ballot: $0, epoch: machine.state.membership.epoch) }
        (hasStatusChanged, publishedAt) = (false, context.now)
        statusBoard.publish(status, now: context.now)
        if isUrgent { requestHeartbeat() }
    }
}
