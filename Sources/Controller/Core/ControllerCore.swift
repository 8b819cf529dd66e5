package import KVDocuments
import KVPlacement
package import KVProtocols
package import Logging

/// The controller's decision logic. Synchronous and deterministic: the same calls, clock readings and random numbers
/// give the same results. Not thread-safe. `Controller` documents the operations.
package final class ControllerCore {
    /// The heartbeat interval while partitions are moving. It is short because each step of a move waits for a
    /// heartbeat, and with small partitions those waits take most of the move's time.
    private static let movingHeartbeatMilliseconds = 100

    private let clock: ControllerClock
    private var random: any RandomNumberGenerator
    /// A random ID that distinguishes this process from any other controller that responds to heartbeats.
    private let controllerID: UInt64

    private let store: StateStore
    private let monitor: NodeMonitor
    private let gatekeeper: Gatekeeper
    private var massFailures: MassFailureMonitor
    private var tokenDistributor: TokenDistributor
    private var scheduler: MoveScheduler
    private var tracker: MoveTaskTracker
    private var healthHistory: HealthHistory
    private var leadershipTransfers = LeadershipTransfers()
    private var outages: OutageMonitor
    private var policyWarnings = PolicyWarnings()
    private var hostProblems = HostProblems()
    private var invariants = StateInvariants()

    /// Creates a core that stores its state in `backend`.
    /// - Parameter random: the source of cluster IDs, process IDs and recovery epochs. Seed it differently at each
    ///   start.
    package convenience init(
        settings: ControllerSettings, backend: any StorageBackend, logger: Logger, clock: ControllerClock,
        random: any RandomNumberGenerator
    ) throws(StorageError) {
        try self.init(
            settings: settings, persistence: ControllerStore(backend: backend), logger: logger, clock: clock,
            random: random)
    }

    init(
        settings localSettings: ControllerSettings, persistence: any StatePersistence, logger: Logger,
        clock: ControllerClock,
        random: any RandomNumberGenerator
    ) throws(StorageError) {
        var random = random
        let cluster = UInt64.random(in: 1...UInt64(Int64.max), using: &random)
        let store = try StateStore(
            persistence, initial: ControllerState(cluster: cluster, name: localSettings.cluster),
            logger: logger, clock: clock)
        let settings = store.state.settings?.applied(to: localSettings) ?? localSettings
        controllerID = UInt64.random(in: 1...UInt64(Int64.max), using: &random)
        self.random = random
        self.clock = clock
        self.store = store
        monitor = NodeMonitor(settings: settings, store: store, clock: clock)
        gatekeeper = Gatekeeper(store: store, monitor: monitor)
        tokenDistributor = TokenDistributor(store: store)
        outages = OutageMonitor(events: store.events, clock: clock)
        massFailures = MassFailureMonitor(store: store)
        scheduler = MoveScheduler(settings: settings, store: store)
        tracker = MoveTaskTracker(store: store, monitor: monitor, clock: clock)
        healthHistory = HealthHistory(settings, storedMap: store.clusterMap, now: clock.monotonic())
        guard let map = store.clusterMap else {
            store.events.log(.controllerStarted, .info, "The controller started with an empty state", code: .firstStart)
            return
        }
        let host: String? = if case .embedded(let node) = settings.mode { node } else { nil }
        let locationText: String = host.map { " on \($0)" } ?? ""
        store.events.log(
            .controllerStarted, .info,
            "The controller of cluster \(store.state.name) started\(locationText) at map epoch \(map.epoch)", node: host
        )
        if map.partitions.count != settings.partitions {
            logger.warning(
                "configured partition count ignored: it is fixed when the cluster is created",
                metadata: ["kv.partitions": "\(map.partitions.count)"])
        }
    }

    package var clusterID: UInt64 { store.state.cluster }
    package var clusterMap: ClusterMap? { store.clusterMap }
    var publishedMap: PublishedMap { store.publishedMap }
    var view: ClusterView { monitor.view }
    package var isRetired: Bool { store.isRetired }
    var systemChanges: SystemChanges { SystemChanges(store: store, view: view) }

    private var drains: Drains { Drains(store: store, monitor: monitor, tracker: tracker) }
    private var clusterChanges: ClusterChanges { ClusterChanges(store: store, monitor: monitor) }

    // MARK: Heartbeats and time

    package func heartbeat(_ heartbeat: Heartbeat) throws(ControllerError) -> HeartbeatReply {
        guard !isRetired else {
            guard let reply = MapRelay.reply(to: heartbeat, with: clusterMap) else { throw SystemChanges.retiredError }
            return reply
        }
        let now = clock.monotonic()
        var standing: Standing = monitor.invitations.standing(of: heartbeat)
        let rejection: HeartbeatReply? = try gatekeeper.screen(heartbeat, as: standing, now: now)
        if rejection == nil { standing = .member }
        // During a recovery, members get a request for their state instead of being accepted.
        if rejection == nil
            || rejection?.fence != nil && heartbeat.cluster == clusterID && clusterMap?.node(heartbeat.node) != nil
        {
            outages.record(heartbeat, now: now)
        }
        var reply = rejection ?? replyToMember(heartbeat, now: now)
        // While there is no map, the configuration alone determines which nodes are trusted to exchange access tokens.
        // `kv recover` may later accept those tokens.
        if reply.verdict == .welcome, reply.isRelay != true,
            standing.permits(clusterMap == nil ? .reportState : .participate)
        {
            reply.tokens = heartbeat.tokens.flatMap { tokenDistributor.exchange($0) }
        }
        if reply.verdict == .refused { reply.tokens = tokenDistributor.revocations(for: heartbeat, view) }
        if reply.verdict == .welcome, standing.permits(.participate) {
            reply.audited = AuditEvents(store: store).record(from: heartbeat)
            if heartbeat.isLeaving == true, rejection == nil {
                reply.departure = drains.handleLeaveRequest(heartbeat.name)
            }
        }
        reply.controller = controllerID
        reply.mapEpoch = clusterMap?.epoch ?? 0
        return reply
    }

    private func replyToMember(_ heartbeat: Heartbeat, now: Int) -> HeartbeatReply {
        tracker.recordHeartbeat(heartbeat, now: now)
        if MoveScheduler.reportsMoveComplete(heartbeat, monitor.view) {
            planMoves(now: now)
            updateTasks(now: now)
        }
        let view = monitor.view
        let isMoving = clusterMap?.partitions.contains { $0.isJoint } ?? false
        let newerMap = clusterMap.flatMap { $0.epoch > heartbeat.mapEpoch ? $0 : nil }
        var reply = HeartbeatReply(
            verdict: .welcome, cluster: clusterID, node: heartbeat.node, map: newerMap,
            nextMilliseconds: isMoving ? Self.movingHeartbeatMilliseconds : nil)
        reply.missedBy = view.peersUnableToReach(heartbeat.node)
        if !monitor.silentNodes.isEmpty { reply.silent = monitor.silentNodes }
        if leadershipTransfers.transferringNodes(view).contains(heartbeat.node) { reply.isYielding = true }
        reply.rollout = RolloutCheck.status(for: heartbeat, view)
        let lost: [Int] = RestoreReport.unrestoredPartitions(view.state.lost, wall: clock.wall())
        if !lost.isEmpty { (reply.lostPartitions, reply.lostAt) = (lost, view.state.lost?.wall) }
        reply.history = monitor.exchangeHistory(with: heartbeat)
        reply.compaction = monitor.backendChanges.pendingRequestID(for: heartbeat, now: now)
        return reply
    }

    /// Performs the periodic work. Call it every 100 ms with the time of the monotonic clock.
    package func tick(nowMilliseconds now: Int) {
        guard !isRetired else { return }
        monitor.detectFailures(now: now)
        gatekeeper.tick(now: now)
        clusterChanges.migrateIfDue()
        gatekeeper.bootstrap.makeFirstMap(view, store: store, now: now)
        updatePartitionHealth(now: now)
        massFailures.updateAlarm(view, now: now)
        clusterChanges.adoptPolicy()
        policyWarnings.log(PolicyStatus(view: view), to: store.events.logger)
        planMoves(now: now)
        updateTasks(now: now)
        monitor.checkLinksAndClocks(now: now)
        tokenDistributor.saveIfDue(now: now)
        store.saveIfDue(now: now)
    }

    private func updatePartitionHealth(now: Int) {
        let (view, leaders): (ClusterView, [LeaderReport?]) = (view, view.leaders())
        let health: [ClusterHealth.Partition] = leaders.indices.map(view.health(leaders: leaders).partition)
        // Outages are not logged while the store rejects commits, because its map may then be outdated, and an outdated
        // map does not show which keys are available.
        if !store.isReadOnly { outages.update(health, view, now: now) }
        healthHistory.update(view, leaders: leaders, health: health, now: now)
    }

    package func flush() { store.flush() }

    private func plannerInput(now: Int) -> MovePlanner.Input? {
        let isHalted = massFailures.alarm.isRaised || !monitor.detector.knownRunningNodes.isEmpty
        return scheduler.input(
            view, isHalted: isHalted, yielding: leadershipTransfers.transferringNodes(view), now: now)
    }

    private func planMoves(now: Int) {
        scheduler.spaceEstimator.observe(view)
        guard !view.isMigrating, let input = plannerInput(now: now) else { return }
        systemChanges.planMove(input)
        let steps = scheduler.planMoves(input)
        tracker.recordSteps(steps, before: input.partitions, waitingMoveCount: scheduler.waitingMoveCount, now: now)
    }

    /// Finishes the repairs, rebalances and drains that are complete, and reports the progress of the remaining ones.
    private func updateTasks(now: Int) {
        guard let map = clusterMap else { return }
        tracker.endRepairs(map, now: now)
        tracker.endRebalance(map, now: now) { scheduler.isIdle(plannerInput(now: now)) }
        drains.endDrains(map, now: now, onRemoval: gatekeeper.forget)
        tracker.logProgress(map, waitingMoveCount: scheduler.waitingMoveCount, now: now)
        tracker.prune(map, now: now)
    }

    // MARK: Operations

    package func drain(_ name: String) throws(ControllerError) { try drains.drain(name) }
    package func undrain(_ name: String) throws(ControllerError) { try drains.undrain(name) }
    package func compact(_ name: String) throws(ControllerError) -> Bool { try monitor.requestCompaction(of: name) }
    package func setPolicy(_ policy: ReplicationPolicy) throws(ControllerError) { try clusterChanges.setPolicy(policy) }
    package func finishUpgrade() throws(ControllerError) { try clusterChanges.finishUpgrade() }
    package func retire() throws(ControllerError) { try systemChanges.retire() }

    @discardableResult
    package func acknowledgeAlarm() throws(ControllerError) -> [String] { try massFailures.acknowledgeAlarm(view) }

    package func dismissSplit() throws(ControllerError) -> [String] {
        try SplitClusterReport(view: view, divergedNames: gatekeeper.foreignProcesses.divergedNames(view)).dismiss(
            in: store)
    }

    package func remove(_ name: String, afterStop: Bool = false) throws(ControllerError) {
        // A node that a recovery has dropped may be running a separate copy of the cluster. That copy learns about this
        // cluster by staying in contact with it, and removing the node would end that contact.
        guard !view.isKnownNonMember(name) || !gatekeeper.foreignProcesses.divergedNames(view).contains(name) else {
            throw ControllerError(
                .conflict,
                "Cannot remove \(name): it is running, and has continued the cluster apart from this controller. "
                    + "Stop it first. \(Advice.statusHint)")
        }
        if try !monitor.invitations.withdraw(name) { try drains.remove(name, afterStop: afterStop) }
    }

    package func bootstrap() -> BootstrapProgress { gatekeeper.requestBootstrap() }

    package func checkJoin(_ name: String, ticket: JoinTicket?, kind: InvitationKind = .new) throws(ControllerError)
        -> JoinDocument
    {
        try monitor.invitations.checkJoin(name, ticket: ticket, kind: kind)
    }

    package func invite(_ name: String, seconds: Int, kind: InvitationKind = .new) throws(ControllerError)
        -> JoinDocument
    {
        let id: UInt64 = .random(in: 1...UInt64(Int64.max), using: &random)
        return try monitor.invitations.invite(name, id: id, ttlSeconds: seconds, kind: kind)
    }

    func tokens() throws(ControllerError) -> TokensDocument { try tokenDistributor.document(view) }
    func exchangeTokens(_ report: TokenReport) -> TokenLedger? { tokenDistributor.exchange(controllerReport: report) }

    func replaceToken(_ name: String, with token: TokenLedger.Token?) throws(ControllerError) -> TokensDocument {
        try tokenDistributor.replace(name, with: token, view)
        return try tokens()
    }

    func tokenLedger() throws(ControllerError) -> TokenLedger { try tokenDistributor.currentLedger(view) }

    func restoreTokens(_ backup: TokenLedger) throws(ControllerError) -> TokensDocument {
        try tokenDistributor.restore(backup, view)
        return try tokens()
    }

    func record(_ record: AuditRecord) -> Bool { AuditEvents(store: store).record(record) }

    /// Starts transferring the node's leadership to its peers, so that the node can be stopped.
    /// - Returns: `false` if the node was already transferring its leadership.
    @discardableResult
    package func transferLeadership(_ name: String) throws(ControllerError) -> Bool {
        _ = try view.currentMap()
        let node = try view.member(name)
        try Dispensability.requireDispensable(.stop, node, view)
        try SystemReport(view: view).requireQuorum(without: name)
        let isNew: Bool = !leadershipTransfers.transferringNodes(view).contains(node.id)
        leadershipTransfers.begin(node, view)
        planMoves(now: clock.monotonic())
        return isNew
    }

    func note(tokenError error: String?) { hostProblems.record(tokenError: error) }
    func note(hostNotes notes: [String]) { hostProblems.notes = notes }
    func note(diskIsFull isFull: Bool) { hostProblems.record(diskIsFull: isFull, events: store.events) }

    /// Records what the standby's host knows about the cluster, including which nodes are running.
    func setStandbyContext(_ standbyContext: StandbyContext) {
        monitor.standbyContext = standbyContext
        monitor.setKnownRunningNodes(standbyContext.runningNodes)
    }

    func recordControlPortStatus(from port: ControlPortMonitor, of node: NodeInfo) {
        monitor.setKnownRunningNodes(port.exemptPeers)
        hostProblems.record(
            controlPortOf: node, unreachableFrom: port.blockedPeers.map(view.name), events: store.events)
    }

    /// Starts a recovery. Keep delivering heartbeats, and call `pollRecovery` until it returns a result or throws.
    package func beginRecovery(_ request: RecoveryRequest) throws(ControllerError) {
        guard !isRetired else { throw SystemChanges.retiredError }
        try gatekeeper.beginRecovery(request)
    }

    /// Advances the recovery, and returns its result; `nil` while the recovery is waiting for nodes.
    package func pollRecovery() throws(ControllerError) -> RecoveryDocument? {
        let viewBefore: ClusterView = view
        let document = try gatekeeper.pollRecovery(random: &random)
        guard document?.done == true else { return document }
        // The outage that led to this recovery shows only in the old map.
        if viewBefore.settings.mode == .standby { outages.logUnobserved(viewBefore, now: viewBefore.now) }
        // Earlier observations refer to the state that has just been replaced.
        let now = clock.monotonic()
        monitor.reset(now: now)
        massFailures = MassFailureMonitor(store: store)
        scheduler = MoveScheduler(settings: view.settings, store: store)
        tracker = MoveTaskTracker(store: store, monitor: monitor, clock: clock)
        healthHistory = HealthHistory(view.settings, storedMap: clusterMap, now: now)
        return document
    }

    package func cancelRecovery() { gatekeeper.cancelRecovery() }

    // MARK: Documents

    package func health() -> HealthDocument { snapshot().health }

    package func snapshot() -> StateDocument {
        let assessment = Assessment(view, plannedChanges)
        let (nodes, partitions) = (nodesReport.nodes(), partitions(assessment))
        let report = HealthReport(
            view: view, wallMilliseconds: clock.wall(), plannedChanges: plannedChanges, assessment: assessment,
            admission: gatekeeper.admission,
            bootstrap: gatekeeper.bootstrap, foreignProcesses: gatekeeper.foreignProcesses,
            recovery: gatekeeper.recovery,
            massFailureAlarm: massFailures.alarm, spaceShortage: scheduler.spaceShortage,
            clockMonitor: monitor.clockMonitor, hostProblems: hostProblems,
            storageFailure: store.saveFailure,
            otherNotes: RestoreReport.notes(store.events.eventLog.events, wall: clock.wall())
                + tokenDistributor.notes(view)
                + monitor.invitations.notes + gatekeeper.recovery.notes(view)
                + CAExpiry.notes(view, wall: clock.wall()))
        var state = StateDocument(
            health: report.document(nodes.nodes, partitions.summary), nodes: nodes, partitions: partitions)
        state.health.tokensDigest = tokenDistributor.confirmedDigest(view)
        StandbyReport(view)?.restrictToPartialView(&state)
        return state
    }

    package func events(after: UInt64? = nil, limit: Int = 100) -> EventsDocument {
        EventsDocument(events: store.events.eventLog.listEvents(after: after, limit: min(limit, EventLog.capacity)))
    }

    /// The reason why the node's data must not be erased now; `nil` if there is none.
    package func obstacle(toWiping name: String) -> String? {
        Dispensability.objection(toWiping: name, view, health: health(), rejections: gatekeeper.admission.rejections)
            ?? SystemReport(view: view).objection(toLosing: name)
            // While the cluster is degraded, the health status does not show that the controller is still starting, so
            // that is checked separately.
            ?? (plannedChanges.isStarting(Assessment(view, plannedChanges)) ? "the controller has just started" : nil)
    }

    var nodesReport: NodesReport {
        NodesReport(view: view, rejections: gatekeeper.admission.rejections, recovery: gatekeeper.recovery)
    }

    private var plannedChanges: PlannedChanges {
        PlannedChanges(view: view, healthHistory: healthHistory, rejections: gatekeeper.admission.rejections)
    }

    func partitions() -> PartitionsDocument {
        guard view.standbyContext != nil else { return partitions(Assessment(view, plannedChanges)) }
        let state: StateDocument = snapshot()
        return PartitionsDocument(summary: state.health.partitions, work: state.work, partitions: state.partitions)
    }

    private func partitions(_ assessment: Assessment) -> PartitionsDocument {
        let work = MoveTaskProgress(speed: tracker.speed, waitingMoveCount: scheduler.waitingMoveCount)
        return PartitionsReport(view: view, assessment: assessment, taskProgress: work).document()
    }

    func policy() throws(ControllerError) -> PolicyDocument {
        PolicyStatus(view: view).document(of: try view.currentMap(), alarm: massFailures.alarm)
    }

    func plan(for policy: ReplicationPolicy) throws(ControllerError) -> PolicyPlanDocument {
        try clusterChanges.plan(for: policy, space: scheduler.spaceEstimator.budget(view))
    }

    func reachableNodes() -> [NodeEndpoint] {
        guard !isRetired else { return view.orderedNodes.map { NodeEndpoint(name: $0.name, address: $0.address) } }
        return RoutingReport(view: view).reachableNodes() + gatekeeper.recovery.servingForeignNodes(view)
    }

    func history(_ range: HistoryDocument.Range, of name: String?) throws(ControllerError) -> HistoryDocument {
        let nodes: [NodeRecord] =
            try name.map { name throws(ControllerError) in [try view.member(name)] } ?? view.state.members
        return monitor.traffic.document(range, of: nodes.map(\.id))
    }

    func drainPlan(_ name: String) throws(ControllerError) -> DrainPlanDocument {
        try DrainReport(view: view, traffic: monitor.traffic).drainPlan(
            name, input: plannerInput(now: clock.monotonic()))
    }

    // MARK: Simulation

    /// Returns the violated invariants of all components, including illegal map changes since the previous call. For
    /// tests and simulators only. Partitions are examined only when the map has changed.
    package func checkInvariants() -> [String] {
        [
            invariants.check(store.state, store.clusterMap, isolatesZones: view.isolatesZones),
            monitor.checkInvariants(), massFailures.checkInvariants(),
            gatekeeper.admission.checkInvariants(store.state), gatekeeper.recovery.checkInvariants(),
        ].flatMap { $0 }
    }
}
