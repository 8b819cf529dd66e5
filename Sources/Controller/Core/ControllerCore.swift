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
    private var losses: LossMonitor
    private var distributor: TokenDistributor
    private var scheduler: MoveScheduler
    private var tracker: WorkTracker
    private var healthHistory: HealthHistory
    private var handovers = Handovers()
    private var outages = OutageMonitor()
    private var policyWarnings = PolicyWarnings()
    private var host = HostProblems()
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
        settings local: ControllerSettings, persistence: any StatePersistence, logger: Logger, clock: ControllerClock,
        random: any RandomNumberGenerator
    ) throws(StorageError) {
        var random = random
        let cluster = UInt64.random(in: 1...UInt64(Int64.max), using: &random)
        let store = try StateStore(
            persistence, initial: ControllerState(cluster: cluster, name: local.cluster),
            logger: logger, clock: clock)
        let settings = store.state.settings?.applied(to: local) ?? local
        controllerID = UInt64.random(in: 1...UInt64(Int64.max), using: &random)
        self.random = random
        self.clock = clock
        self.store = store
        monitor = NodeMonitor(settings: settings, store: store, clock: clock)
        gatekeeper = Gatekeeper(store: store, monitor: monitor)
        distributor = TokenDistributor(store: store)
        losses = LossMonitor(store: store)
        scheduler = MoveScheduler(settings: settings, store: store)
        tracker = WorkTracker(store: store, monitor: monitor, clock: clock)
        healthHistory = HealthHistory(settings, map: store.clusterMap, now: clock.monotonic())
        guard let map = store.clusterMap else {
            store.events.log(.controllerStarted, .info, "The controller started with an empty state", code: .firstStart)
            return
        }
        let place = if case .embedded(let node) = settings.mode { " on \(node)" } else { "" }
        store.events.log(
            .controllerStarted, .info,
            "The controller of cluster \(store.state.name) started\(place) at map epoch \(map.epoch)"
        )
        if map.partitions.count != settings.partitions {
            logger.warning(
                "configured partition count ignored: it is fixed when the cluster is created",
                metadata: ["kv.partitions": "\(map.partitions.count)"])
        }
    }

    package var cluster: UInt64 { store.state.cluster }
    package var clusterMap: ClusterMap? { store.clusterMap }
    var publishedMap: PublishedMap { store.published }
    var view: ClusterView { monitor.view }
    package var isRetired: Bool { store.isRetired }
    var systemChanges: SystemChanges { SystemChanges(store: store, view: view) }

    private var drains: Drains { Drains(store: store, monitor: monitor, tracker: tracker) }
    private var changes: ClusterChanges { ClusterChanges(store: store, monitor: monitor) }

    // MARK: Heartbeats and time

    package func heartbeat(_ heartbeat: Heartbeat) throws(ControllerError) -> HeartbeatReply {
        guard !isRetired else {
            guard let reply = MapRelay.reply(to: heartbeat, with: clusterMap) else { throw SystemChanges.retired }
            return reply
        }
        let now = clock.monotonic()
        var standing: Standing = monitor.invitations.standing(of: heartbeat)
        let rejection: HeartbeatReply? = try gatekeeper.screen(heartbeat, as: standing, now: now)
        if rejection == nil { standing = .member }
        var reply = rejection ?? replyToMember(heartbeat, now: now)
        // While there is no map, only the configuration determines which nodes are trusted to exchange the tokens that
        // `kv recover` may accept.
        if reply.verdict == .welcome, reply.isRelay != true,
            standing.permits(clusterMap == nil ? .reportState : .participate)
        {
            reply.tokens = heartbeat.tokens.flatMap { distributor.exchange($0) }
        }
        if reply.verdict == .refused { reply.tokens = distributor.revocations(for: heartbeat, view) }
        if reply.verdict == .welcome, standing.permits(.participate) {
            reply.audited = AuditEvents(store: store).record(from: heartbeat)
            if heartbeat.isLeaving == true, rejection == nil { reply.departure = drains.depart(heartbeat.name) }
        }
        reply.controller = controllerID
        reply.mapEpoch = clusterMap?.epoch ?? 0
        return reply
    }

    private func replyToMember(_ heartbeat: Heartbeat, now: Int) -> HeartbeatReply {
        tracker.recordHeartbeat(heartbeat, now: now)
        if MoveScheduler.endsMove(heartbeat, monitor.view) {
            planMoves(now: now)
            updateTasks(now: now)
        }
        let view = monitor.view
        if let reason = handovers.shutdownRejection(to: heartbeat, view) {
            return HeartbeatReply(verdict: .refused, reason: reason, cluster: cluster, node: heartbeat.node)
        }
        let isMoving = clusterMap?.partitions.contains { $0.isJoint } ?? false
        let newer = clusterMap.flatMap { $0.epoch > heartbeat.mapEpoch ? $0 : nil }
        var reply = HeartbeatReply(
            verdict: .welcome, cluster: cluster, node: heartbeat.node, map: newer,
            nextMilliseconds: isMoving ? Self.movingHeartbeatMilliseconds : nil)
        reply.missedBy = view.missedBy(heartbeat.node)
        if !monitor.silent.isEmpty { reply.silent = monitor.silent }
        if handovers.nodes(view).contains(heartbeat.node) { reply.isYielding = true }
        reply.rollout = RolloutCheck.status(for: heartbeat, view)
        reply.compaction = monitor.backendChanges.compaction(for: heartbeat, now: now)
        return reply
    }

    /// Performs the periodic work. Call it every 100 ms with the time of the monotonic clock.
    package func tick(nowMilliseconds now: Int) {
        guard !isRetired else { return }
        monitor.detectFailures(now: now)
        gatekeeper.tick(now: now)
        gatekeeper.bootstrap.makeFirstMap(view, store: store, now: now)
        watchPartitions(now: now)
        losses.updateAlarm(view, now: now)
        changes.adoptPolicy()
        policyWarnings.log(PolicyStatus(view: view), to: store.events.logger)
        planMoves(now: now)
        updateTasks(now: now)
        monitor.checkLinksAndClocks(now: now)
        distributor.saveIfDue(now: now)
        store.saveIfDue(now: now)
    }

    private func watchPartitions(now: Int) {
        let (view, leaders): (ClusterView, [LeaderReport?]) = (view, view.leaders())
        let health: [ClusterHealth.Partition] = leaders.indices.map(view.health(leaders: leaders).partition)
        // Outages are not logged while the store rejects commits, because its map may then be outdated, and an outdated
        // map does not show which keys are available.
        if !store.isReadOnly { outages.step(health, now: now, events: store.events) }
        healthHistory.step(view, leaders: leaders, health: health, now: now)
    }

    package func flush() { store.flush() }

    private func plannerInput(now: Int) -> MovePlanner.Input? {
        let isHalted = losses.alarm.isRaised || !monitor.detector.exempt.isEmpty
        return scheduler.input(view, isHalted: isHalted, yielding: handovers.nodes(view), now: now)
    }

    private func planMoves(now: Int) {
        scheduler.space.observe(view)
        guard let input = plannerInput(now: now) else { return }
        systemChanges.planMove(input)
        let steps = scheduler.planMoves(input)
        tracker.recordSteps(steps, before: input.partitions, waiting: scheduler.waiting, now: now)
    }

    /// Finishes the repairs, rebalances and drains that are complete, and reports the progress of the remaining ones.
    private func updateTasks(now: Int) {
        guard let map = clusterMap else { return }
        tracker.endRepairs(map, now: now)
        tracker.endRebalance(map, now: now) { scheduler.isIdle(plannerInput(now: now)) }
        drains.endDrains(map, now: now, onRemoval: gatekeeper.forget)
        tracker.logProgress(map, waiting: scheduler.waiting, now: now)
        tracker.prune(map, now: now)
    }

    // MARK: Operations

    package func drain(_ name: String) throws(ControllerError) { try drains.drain(name) }
    package func undrain(_ name: String) throws(ControllerError) { try drains.undrain(name) }
    package func compact(_ name: String) throws(ControllerError) -> Bool { try monitor.requestCompaction(of: name) }
    package func setPolicy(_ policy: ReplicationPolicy) throws(ControllerError) { try changes.setPolicy(policy) }
    package func finishUpgrade() throws(ControllerError) { try changes.finishUpgrade() }
    package func retire() throws(ControllerError) { try systemChanges.retire() }

    @discardableResult
    package func acknowledgeAlarm() throws(ControllerError) -> [String] { try losses.acknowledgeAlarm(view) }

    package func remove(_ name: String, afterStop: Bool = false) throws(ControllerError) {
        // After a recovery, a dropped node may have continued the cluster separately. Removing that node would end the
        // contact through which its continuation learns of this one.
        guard !view.isAwaited(name) || !gatekeeper.foreignProcesses.divergedNames(view).contains(name) else {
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
        try monitor.invitations.check(name, ticket: ticket, kind: kind)
    }

    package func invite(_ name: String, seconds: Int, kind: InvitationKind = .new) throws(ControllerError)
        -> JoinDocument
    {
        let id: UInt64 = .random(in: 1...UInt64(Int64.max), using: &random)
        return try monitor.invitations.invite(name, id: id, seconds: seconds, kind: kind)
    }

    func tokens() throws(ControllerError) -> TokensDocument { try distributor.document(view) }
    func exchangeTokens(_ report: TokenReport) -> TokenLedger? { distributor.exchange(own: report) }

    func replaceToken(_ name: String, with token: TokenLedger.Token?) throws(ControllerError) -> TokensDocument {
        try distributor.replace(name, with: token, view)
        return try tokens()
    }

    func tokenLedger() throws(ControllerError) -> TokenLedger { try distributor.currentLedger(view) }

    func restoreTokens(_ backup: TokenLedger) throws(ControllerError) -> TokensDocument {
        try distributor.restore(backup, view)
        return try tokens()
    }

    func record(_ record: AuditRecord) -> Bool { AuditEvents(store: store).record(record) }

    /// Starts transferring the node's leadership to its peers, so that the node can be stopped.
    /// - Returns: `false` if the node was already transferring its leadership.
    @discardableResult
    package func handOver(_ name: String) throws(ControllerError) -> Bool {
        _ = try view.currentMap()
        let node = try view.member(name)
        try Dispensability.require(.stop, node, view)
        try SystemReport(view: view).requireQuorum(without: name)
        let isNew: Bool = !handovers.nodes(view).contains(node.id)
        handovers.begin(node, view)
        planMoves(now: clock.monotonic())
        return isNew
    }

    func note(tokenError error: String?) { host.note(tokenError: error) }
    func note(hostNotes notes: [String]) { host.notes = notes }
    func note(diskIsFull isFull: Bool) { host.note(diskIsFull: isFull, events: store.events) }

    func note(_ standbyContext: StandbyContext) {
        monitor.standbyContext = standbyContext
        monitor.exempt(standbyContext.running)
    }

    func note(controlPort port: ControlPortMonitor, of node: NodeInfo) {
        monitor.exempt(port.exempt)
        host.note(unreachable: node, from: port.blocked.map(view.name), events: store.events)
    }

    /// Starts a recovery. Keep delivering heartbeats, and call `pollRecovery` until it returns a result or throws.
    package func beginRecovery(_ request: RecoveryRequest) throws(ControllerError) {
        guard !isRetired else { throw SystemChanges.retired }
        try gatekeeper.beginRecovery(request)
    }

    /// Advances the recovery, and returns its result; `nil` while the recovery is waiting for nodes.
    package func pollRecovery() throws(ControllerError) -> RecoveryDocument? {
        let document = try gatekeeper.pollRecovery(random: &random)
        guard document?.done == true else { return document }
        // Earlier observations refer to the state that has just been replaced.
        let now = clock.monotonic()
        monitor.reset(now: now)
        losses = LossMonitor(store: store)
        scheduler = MoveScheduler(settings: view.settings, store: store)
        tracker = WorkTracker(store: store, monitor: monitor, clock: clock)
        healthHistory = HealthHistory(view.settings, map: clusterMap, now: now)
        return document
    }

    package func cancelRecovery() { gatekeeper.cancelRecovery() }

    // MARK: Documents

    package func health() -> HealthDocument { snapshot().health }

    package func snapshot() -> StateDocument {
        let assessment = Assessment(view, plannedChanges)
        let (nodes, partitions) = (nodesReport.nodes(), partitions(assessment))
        let report = HealthReport(
            view: view, wall: clock.wall(), changes: plannedChanges, assessment: assessment,
            admission: gatekeeper.admission,
            bootstrap: gatekeeper.bootstrap, foreignProcesses: gatekeeper.foreignProcesses,
            recovery: gatekeeper.recovery,
            alarm: losses.alarm, shortage: scheduler.shortage,
            clocks: monitor.clocks, host: host,
            storageFailure: store.failure,
            otherNotes: RestoreReport.notes(store.events.eventLog.events, wall: clock.wall()) + distributor.notes(view)
                + monitor.invitations.notes + gatekeeper.recovery.notes(view)
                + AuthorityExpiry.notes(view, wall: clock.wall()))
        var state = StateDocument(
            health: report.document(nodes.nodes, partitions.summary), nodes: nodes, partitions: partitions)
        StandbyReport(view)?.restrict(&state)
        return state
    }

    package func events(after: UInt64? = nil, limit: Int = 100) -> EventsDocument {
        EventsDocument(events: store.events.eventLog.page(after: after, limit: min(limit, EventLog.capacity)))
    }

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
        let work = WorkProgress(speed: tracker.speed, waiting: scheduler.waiting)
        return PartitionsReport(view: view, assessment: assessment, work: work).document()
    }

    func policy() throws(ControllerError) -> PolicyDocument {
        PolicyStatus(view: view).document(of: try view.currentMap(), alarm: losses.alarm)
    }

    func plan(for policy: ReplicationPolicy) throws(ControllerError) -> PolicyPlanDocument {
        try changes.plan(for: policy, space: scheduler.space.budget(view))
    }

    func reachableNodes() -> [NodeEndpoint] {
        guard !isRetired else { return view.orderedMembers.map { NodeEndpoint(name: $0.name, address: $0.address) } }
        return RoutingReport(view: view).reachableNodes() + gatekeeper.recovery.servingForeignNodes(view)
    }

    func history(_ range: HistoryDocument.Range, of name: String?) throws(ControllerError) -> HistoryDocument {
        try monitor.traffic.document(range, of: name, view, wall: clock.wall())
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
            monitor.checkInvariants(), losses.checkInvariants(),
            gatekeeper.admission.checkInvariants(store.state), gatekeeper.recovery.checkInvariants(),
        ].flatMap { $0 }
    }
}
