package import KVDocuments
import KVEssentials
import KVPlacement
package import KVProtocols
package import Logging

/// Decides which `ControllerCore`, if any, runs in a node: the active controller while the node leads the system
/// partition (which stores the controller's state), or a temporary core that creates or recovers the cluster.
///
/// Like `ControllerCore`, this class is synchronous and deterministic, so that the cluster simulation can run it.
/// `EmbeddedController` documents the operations.
package final class EmbeddedCore {
    private enum Role {
        case idle
        case founding(ControllerCore)
        /// This node runs the active controller. The core survives a re-election of this node if the stored state is
        /// unchanged.
        case leading(ControllerCore, SystemPersistence)
    }

    /// If an attempt to become the active controller blocks for at least this long and then fails, the next attempt
    /// waits this long too. Without that backoff, each waiting call would retry the takeover, and calls would queue up
    /// without bound.
    private static let takeoverBackoffMilliseconds: Int = 1_000

    private let name: String
    private let settings: ControllerSettings
    private let system: any SystemPartition
    private let transferLeadership: (NodeID) -> Void
    private let logger: Logger
    private let clock: ControllerClock
    private let makeRandom: () -> any RandomNumberGenerator
    private var role = Role.idle
    private var founding: Founding
    private var portMonitor = ControlPortMonitor()
    /// The core that is running a recovery. It takes precedence over `role`, because a recovery fences the nodes, which
    /// ends all leadership.
    private var recoveringCore: ControllerCore?
    /// The map that results from creating or recovering the cluster, with the controller's initial state (`Seed`). It
    /// is kept until this node has saved it.
    private var seedMap: ClusterMap?
    /// The cluster ID in each peer's heartbeats, by node name. It lets a node without data recover the cluster of its
    /// peers.
    private var peerClusterIDs: [String: UInt64] = [:]
    private var dropClaims = Claimants()
    private var loggedFailure: String?
    private var nextTakeoverAt: Int = .min
    private var nextWaitingNoticeAt: Int

    package init(
        name: String, settings: ControllerSettings, isFounder: Bool, system: any SystemPartition, logger: Logger,
        clock: ControllerClock, transferLeadership: @escaping (NodeID) -> Void,
        makeRandom: @escaping () -> any RandomNumberGenerator
    ) {
        self.name = name
        self.settings = settings
        self.system = system
        self.transferLeadership = transferLeadership
        self.logger = logger
        self.clock = clock
        self.makeRandom = makeRandom
        founding = Founding(settings, isFounder: isFounder)
        nextWaitingNoticeAt = clock.monotonic() + 3_000
    }

    /// Updates `role`, and returns the active core if this node leads the system partition and has that partition's
    /// current state. May block while it loads or confirms the state.
    package func activeCore() -> ControllerCore? {
        let status = system.status
        if let map = status.map {
            founding.ruleOutCreation()
            if map.epoch >= seedMap?.epoch ?? 0 { seedMap = nil }
        }
        switch role {
        case .founding where !founding.isReadyToCreate(now: clock.monotonic()): role = .idle
        case .leading(_, let persistence):
            if persistence.revocationError != nil || status.term == nil && status.leader != nil { stepDown() }
        default: break
        }
        guard let term = status.term, seedMap == nil else { return nil }
        if case .leading(let core, let persistence) = role, persistence.term == term || confirmStateIsCurrent() {
            return core
        }
        return takeOver(term)
    }

    /// Whether this node ran the active controller when `role` was last updated. Unlike `activeCore`, this never
    /// blocks.
    var isLeading: Bool { if case .leading = role { true } else { false } }

    /// Whether a node of an existing cluster has recently sent a heartbeat here. See `Heartbeat.hasDetectedCluster`.
    package var hasDetectedCluster: Bool { founding.hasDetectedCluster(now: clock.monotonic()) }
    /// The names of untrusted nodes that claim that a recovery has dropped this node, for `Heartbeat.dropClaimants`.
    package var dropClaimants: [String] { dropClaims.names(now: clock.monotonic()) }

    /// The status to show while this node has no cluster map.
    /// - Parameter memberAddress: the control address of a node that has a map, if one is known and can be trusted.
    func foundingStatus(memberAddress: String?) -> FoundingStatus {
        let now: Int = clock.monotonic()
        return FoundingStatus(
            obstacle: founding.obstacle(now: now), awaitedNodes: founding.awaitedNodes,
            advice: Advice.stepsWithoutMap(
                settings, awaited: founding.awaitedNodes, mayCreate: founding.mayBeNewCluster(now: now),
                memberAddress: memberAddress)
        )
    }

    /// Performs the periodic work. Call it every 100 ms.
    package func tick() {
        if case let status = system.status, status.term == nil, status.leader != nil { portMonitor.endTenure() }
        guard recoveringCore == nil else { return }
        logAwaitedNodes()
        do throws(ControllerError) {
            if let core = activeCore() {
                checkControlPort(for: core)
                core.tick(nowMilliseconds: clock.monotonic())
                guard try core.systemChanges.adoptIfAgreed(.reportedChange(in: core.view) ?? SharedSettings(settings))
                else { return }
                logger.notice("cluster settings changed: restarting the controller")
                core.flush()
                stepDown()
            } else if case .founding(let core) = role {
                core.tick(nowMilliseconds: clock.monotonic())
                guard core.clusterMap != nil else { return }
                role = .idle
                seedMap = try core.systemChanges.makeSeedMap(on: settings.nodes)
            }
        } catch {
            logFailure(error)
        }
    }

    package func heartbeat(_ heartbeat: Heartbeat) throws(ControllerError) -> HeartbeatReply {
        founding.recordHeartbeat(heartbeat, now: clock.monotonic())
        if heartbeat.isCopy == true {
            guard recoveringCore == nil, let core = activeCore() else { throw .notActive }
            return try replyAsLeader(heartbeat, using: core)
        }
        guard !recordDropReport(heartbeat) else { throw .notActive }
        if heartbeat.credential.standing(among: system.status.map?.nodes ?? []).permits(.participate) {
            portMonitor.recordHeartbeat(heartbeat.node)
        }
        if heartbeat.mapEpoch > 0,
            peerClusterIDs.count < ControllerSettings.maximumNodes || settings.nodes.contains(heartbeat.name)
        {
            peerClusterIDs[heartbeat.name] = heartbeat.cluster
        }
        if let recoveringCore {
            // The recovering core's state may be stale, so its reply is sent only if it carries a recovery request
            // (`fence`).
            var reply = try recoveringCore.heartbeat(heartbeat)
            reply.ballot = .zero
            return reply.fence == nil ? MapRelay.noOpReply(heartbeat) : reply
        }
        if let core = activeCore() { return try replyAsLeader(heartbeat, using: core) }
        let status = system.status
        // The address is recorded only if the sender is not connected. A node that is still connected has not changed
        // its address, so a different address would belong to a copy of the node.
        if status.leader == nil, status.map?.system != nil, !status.connectedPeers.contains(heartbeat.node) {
            system.recordPeerAddress(heartbeat)
        }
        // The founder, the node that creates the cluster, shares the first map with other nodes only after saving it.
        // Otherwise a crash could make the founder forget a map that only some nodes have received, and it could not
        // tell the remaining nodes to wait for that map.
        let withholdsMap = founding.mayCreateCluster && heartbeat.name != name
        if let reply = MapRelay.reply(to: heartbeat, with: withholdsMap ? nil : seedMap ?? status.map) { return reply }
        guard founding.mayCreateCluster else { throw .notActive }
        return seedMap == nil ? try createCluster(with: heartbeat) : MapRelay.noOpReply(heartbeat)
    }

    /// Returns whether the heartbeat reports that a recovery has dropped this node, and if so, records that report. No
    /// controller on this node may accept or reject the sender of such a heartbeat.
    private func recordDropReport(_ heartbeat: Heartbeat) -> Bool {
        let status: SystemStatus = system.status
        guard let map = status.map, heartbeat.cluster == map.cluster, let me = map.node(named: name)?.id,
            heartbeat.dropped?.contains(me) == true
        else { return false }
        // A node that has dropped this node rejects all links to it. If the node that the heartbeat names is still
        // connected, the sender may therefore be a copy of that node, and its claim is not trusted.
        if map.isTrustedWitness(heartbeat), !status.connectedPeers.contains(heartbeat.node) {
            system.recordDrop(of: me, by: heartbeat.node)
        } else {
            dropClaims.record(heartbeat.name, now: clock.monotonic())
        }
        return true
    }

    /// Passes a heartbeat to the core, without its timestamp during the core's first 2 s. Heartbeats queue up while a
    /// core starts, and their delay would be mistaken for clock skew.
    private func deliver(_ heartbeat: Heartbeat, to core: ControllerCore) throws(ControllerError) -> HeartbeatReply {
        var heartbeat = heartbeat
        if clock.monotonic() - core.view.startedAt < 2_000 { heartbeat.wallMilliseconds = nil }
        return try core.heartbeat(heartbeat)
    }

    // MARK: Leading

    private func checkControlPort(for core: ControllerCore) {
        guard let map = core.clusterMap, let me = map.node(named: name) else { return }
        let (limits, now) = (core.view.detector.limits, clock.monotonic())
        portMonitor.update(connected: system.status.connectedPeers, limits: limits, now: now)
        core.recordControlPortStatus(from: portMonitor, of: me)
        let members = map.system?.members ?? []
        if let successor = portMonitor.chooseSuccessor(of: me.id, among: members, failAfter: limits.failAfter, now: now)
        {
            core.flush()
            transferLeadership(successor)
        }
    }

    private func replyAsLeader(_ heartbeat: Heartbeat, using core: ControllerCore) throws(ControllerError)
        -> HeartbeatReply
    {
        // A heartbeat with a newer map than the core's makes the core raise an alarm that its state is outdated. A
        // newer map is normal if another controller has taken over, so rule that out first.
        guard heartbeat.mapEpoch <= core.clusterMap?.epoch ?? 0 || confirmStateIsCurrent() else { throw .notActive }
        var reply = try deliver(heartbeat, to: core)
        // Any verdict other than `.welcome` makes a node stop voting or discard its data, so it must not come from a
        // stale state.
        guard reply.verdict == .welcome || confirmStateIsCurrent(), case .leading(_, let persistence) = role else {
            throw .notActive
        }
        reply.ballot = persistence.term.ballot
        return reply
    }

    /// Returns whether this node still leads the system partition, and no other controller has written its state. Steps
    /// down if the check of the state fails.
    private func confirmStateIsCurrent() -> Bool {
        guard case .leading(_, let persistence) = role, let term = system.status.term else { return false }
        do {
            try persistence.confirm(in: term)
            return true
        } catch {
            stepDown()
            return false
        }
    }

    private func takeOver(_ term: SystemStatus.Term) -> ControllerCore? {
        stepDown()
        let startedAt: Int = clock.monotonic()
        guard startedAt >= nextTakeoverAt else { return nil }
        let persistence = SystemPersistence(system, term: term)
        do {
            let core = try makeCore(persistence, mode: .embedded(node: name))
            (role, loggedFailure) = (.leading(core, persistence), nil)
            return core
        } catch {
            if clock.monotonic() - startedAt >= Self.takeoverBackoffMilliseconds {
                nextTakeoverAt = clock.monotonic() + Self.takeoverBackoffMilliseconds
            }
            // A revocation is not logged, because its usual cause, a lost election, is routine.
            if persistence.revocationError == nil { logFailure(error) }
            return nil
        }
    }

    private func stepDown() {
        guard case .leading(_, let persistence) = role else { return }
        persistence.revoke()
        role = .idle
        logger.notice("controller stopped on this node")
    }

    // MARK: Cluster creation

    package func bootstrap() throws(ControllerError) -> BootstrapProgress {
        if let first = settings.nodes.first, first != name {
            throw ControllerError(
                .conflict, "Only \(first) can create the cluster. Send the request to its control port.")
        }
        return founding.allowCreation(now: clock.monotonic())
    }

    private func logAwaitedNodes() {
        guard founding.mayCreateCluster, !founding.awaitedNodes.isEmpty, system.status.map == nil,
            clock.monotonic() >= nextWaitingNoticeAt
        else {
            return
        }
        nextWaitingNoticeAt = clock.monotonic() + 60_000
        logger.notice(
            "waiting for all configured nodes before creating the cluster; start them in parallel",
            metadata: ["nodes": "\(founding.awaitedNodes.joined(separator: ", "))"])
    }

    private func createCluster(with heartbeat: Heartbeat) throws(ControllerError) -> HeartbeatReply {
        if case .idle = role, founding.isReadyToCreate(now: clock.monotonic()) {
            role = .founding(try makeCore(VolatileState(), mode: .founding))
        }
        guard case .founding(let core) = role else { throw founding.notCreatedError }
        var reply = try deliver(heartbeat, to: core)
        (reply.ballot, reply.nextMilliseconds) = (.zero, 100)
        return reply
    }

    // MARK: Recovery

    package func beginRecovery(_ request: RecoveryRequest) throws(ControllerError) {
        let core: ControllerCore
        if let running = recoveringCore ?? activeCore() { core = running } else { core = try makeRecoveryCore(request) }
        try core.beginRecovery(request)
        recoveringCore = core
    }

    /// Advances the recovery, and returns its result; `nil` while the recovery is waiting for nodes.
    package func pollRecovery() throws(ControllerError) -> RecoveryDocument? {
        guard let core = recoveringCore.take() else { throw ControllerError(.conflict, "No recovery is in progress.") }
        guard let document = try core.pollRecovery() else {
            recoveringCore = core
            return nil
        }
        guard document.done else {
            if core.view.settings.mode == .standby { try requireCompleteView(for: document) }
            return document
        }
        stepDown()
        let responders = document.nodes.filter { [.responded, .restoredFromCopy].contains($0.state) }.map(\.name)
        seedMap = try core.systemChanges.makeSeedMap(on: responders, isRecovery: true)
        return document
    }

    /// Throws if a peer that is connected to this node did not respond to the recovery, because a plan must not count
    /// the data of a running peer as lost. A connected peer that sends no heartbeats here has probably found a
    /// controller.
    private func requireCompleteView(for plan: RecoveryDocument) throws(ControllerError) {
        let status: SystemStatus = system.status
        let connectedNames: [String] = status.connectedPeers.compactMap { status.map?.node($0)?.name }
        let unresponsiveNames: [String] = plan.nodes.filter {
            $0.state == .silent && $0.failed != true && connectedNames.contains($0.name)
        }
        .map(\.name)
        guard !unresponsiveNames.isEmpty else { return }
        throw ControllerError(
            .conflict,
            "Cannot plan a recovery, because \(name) has a partial view: it is connected to \(Wording.list(unresponsiveNames)), "
                + "but gets no heartbeats from there. Run kv status against \(unresponsiveNames[0]), and check the links between "
                + "the control ports.")
    }

    package func cancelRecovery() { recoveringCore.take()?.cancelRecovery() }

    /// Creates a temporary core for a cluster that has no active controller. That core can commit only a recovery.
    private func makeRecoveryCore(_ request: RecoveryRequest) throws(ControllerError) -> ControllerCore {
        let names: [String] = request.included + settings.nodes + peerClusterIDs.keys.sorted()
        let peersCluster: UInt64? = names.filter { !request.excluded.contains($0) }.compactMap { peerClusterIDs[$0] }
            .first
        var state = VolatileState()
        if let map = seedMap ?? system.status.map {
            let record = system.run(.readLocally(SystemPersistence.headRecordNumber))
            do { state = try VolatileState(map, record: record) } catch {
                throw ControllerError(.unavailable, "\(error)")
            }
        } else if let peersCluster {
            state.content.state = ControllerState(cluster: peersCluster, name: settings.cluster)
        } else {
            throw ControllerError(
                .notReady, "Cannot recover: no node with data has sent a heartbeat. Start one that has its data.")
        }
        return try makeCore(state, mode: .standby)
    }

    private func makeCore(_ persistence: any StatePersistence, mode: ControllerMode)
        throws(ControllerError) -> ControllerCore
    {
        var settings = settings
        settings.mode = mode
        if founding.mayCreateCluster { settings.allowsBootstrap = true }
        do {
            return try ControllerCore(
                settings: settings, persistence: persistence, logger: logger, clock: clock,
                random: makeRandom())
        } catch {
            throw ControllerError(.unavailable, "The controller cannot load its state: \(error)")
        }
    }

    private func logFailure(_ error: ControllerError) {
        if loggedFailure != error.message { logger.error("controller failed", metadata: ["error": "\(error)"]) }
        loggedFailure = error.message
    }
}
