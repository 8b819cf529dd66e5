package import KVDocuments
public import KVProtocols
public import Logging

/// Keeps the cluster map: receives heartbeats, detects failures, plans moves, and records events.
///
/// It is never in the path of a client's read or write to a node. Every new map is durable before it is published. Runs
/// on a queue of its own, because its backend blocks.
public actor Controller {
    private let core: ControllerCore
    private let clock: ControllerClock
    private var isStopping = false
    private let executor: QueueExecutor
    private let published: PublishedMap
    /// Describes the cluster while this separate controller is blocked.
    nonisolated package let standby: StandbyController?

    nonisolated public var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

    /// Loads the state that an earlier process stored in `backend`, or creates a cluster with a random number. The
    /// caller closes the backend, after `flush`.
    ///
    /// Blocks on the backend.
    /// - Throws: `StorageError` when the state can't be read, is damaged, of a newer format, or can't be stored.
    public init(
        settings: ControllerSettings, backend: any StorageBackend, logger: Logger, clock: ControllerClock = .system
    ) throws(StorageError) {
        self.clock = clock
        executor = QueueExecutor(label: "kv.controller")
        let core = try ControllerCore(
            settings: settings, backend: backend, logger: logger, clock: clock, random: SystemRandomNumberGenerator())
        let published: PublishedMap = core.publishedMap
        self.core = core
        self.published = published
        standby = StandbyController(host: nil, settings: settings, watching: executor, logger: logger) {
            var status = SystemStatus()
            status.map = published.value
            return status
        }
    }

    /// `@unchecked Sendable`: every actor that uses the core runs on this serial executor.
    struct SharedCore: @unchecked Sendable {
        let core: ControllerCore
        let executor: QueueExecutor
    }

    init(_ shared: SharedCore) {
        executor = shared.executor
        clock = .system
        published = shared.core.publishedMap
        standby = nil
        core = shared.core
    }

    /// Whether `retire` has succeeded on this data directory.
    package var isRetired: Bool { core.isRetired }

    /// Permanently hands the state to the nodes, which then elect an embedded controller. Durable on return, but this
    /// process must keep running until a node has received the new map. Repeating it is harmless.
    /// - Throws: `ControllerError`: `.conflict` during an upgrade, or if a node is down or has no control address.
    package func retire() throws(ControllerError) { try core.retire() }

    /// The newest published map; `nil` before the first one.
    public var clusterMap: ClusterMap? { core.clusterMap }

    /// The same, without waiting for the controller's queue.
    nonisolated package var publishedMap: ClusterMap? { published.value }

    /// The number drawn when the cluster was created.
    public var cluster: UInt64 { core.cluster }

    /// Calls `tick` every 100 ms until the task is cancelled, then stores the remaining changes.
    public func run() async {
        while !Task.isCancelled {
            if !isStopping { tick(nowMilliseconds: clock.monotonic()) }
            do {
                try await Task.sleep(for: .milliseconds(100))
            } catch {
                break
            }
        }
        flush()
    }

    /// To be called when the process was told to stop: nodes that can't reach it any more must not count as lost.
    public func stopJudging() { isStopping = true }

    /// Lets time pass: judges the nodes, creates the first map, plans and publishes, and stores pending changes. Blocks
    /// on the backend when there is something to store.
    public func tick(nowMilliseconds now: Int) { core.tick(nowMilliseconds: now) }

    /// Stores all pending changes. A failure is logged: it loses only the newest events, and the newest boot counters
    /// and positions, which the next heartbeats bring again.
    public func flush() { core.flush() }

    /// Records a node's heartbeat and replies with the node's identity and, if it is newer than the node's, the map.
    ///
    /// A new identity is only an offer. It counts once the node has sent a heartbeat under it, so that a late request
    /// from a process that has ended changes nothing. Blocks on the backend when an identity or an address is new, and
    /// when a move has ended.
    /// - Throws: `ControllerError`: `.notReady` while it is unclear which of two processes is the node, or
    ///   `.unavailable`; the node then continues as if the controller were down, and asks again.
    public func heartbeat(_ heartbeat: Heartbeat) throws(ControllerError) -> HeartbeatReply {
        try core.heartbeat(heartbeat)
    }

    /// Records why the controller can't reload its token file, for the cluster's health; `nil` when it can.
    public func note(tokenError error: String?) { core.note(tokenError: error) }

    /// Records whether the disk under the controller's folder is full. The state is still stored then, in reserved
    /// space, and people are notified while it lasts.
    public func note(diskIsFull isFull: Bool) { core.note(diskIsFull: isFull) }

    /// Records the notes about the controller's own machine. See `Heartbeat.notes`.
    package func note(hostNotes notes: [String]) { core.note(hostNotes: notes) }

    // MARK: Operations

    /// Begins to move all replicas of a node elsewhere; it goes on serving until each has moved. Repeating it is
    /// harmless. The new map is durable on return.
    /// - Throws: `ControllerError`: `.unknownNode`, `.conflict` when fewer nodes would remain than a replica set needs,
    ///   `.notReady` before the first map, `.unavailable`.
    public func drain(_ name: String) throws(ControllerError) { try core.drain(name) }

    /// Stops draining a node, which keeps its remaining replicas; others come back by rebalancing.
    /// - Throws: `ControllerError`: `.unknownNode`, `.conflict` when the node isn't draining, `.unavailable`.
    public func undrain(_ name: String) throws(ControllerError) { try core.undrain(name) }

    /// Drains a node, without waiting for it if it is down, and forgets it when it holds nothing. Its data folder
    /// can't join again; an emptied one can.
    /// - Throws: as `drain`.
    public func remove(_ name: String) throws(ControllerError) { try core.remove(name) }

    package func remove(_ name: String, afterStop: Bool) throws(ControllerError) {
        try core.remove(name, afterStop: afterStop)
    }

    /// Records a person's statement that nodes lost at once will not return soon: their replicas are to be replaced, as
    /// far as partitions have a quorum left. Until these nodes have been up again they raise no alarm, even after a
    /// restart.
    /// - Returns: the names of those nodes.
    /// - Throws: `ControllerError.conflict` when there is no such alarm.
    @discardableResult
    public func acknowledgeAlarm() throws(ControllerError) -> [String] { try core.acknowledgeAlarm() }

    /// Makes this the policy of the cluster, whatever its configuration file says. Partitions change to it one after
    /// the other and go on serving. The policy is durable on return.
    /// - Throws: `ControllerError`: `.conflict` when there are fewer nodes than replicas, or while an upgrade is
    ///   unfinished; `.notReady` before the first map; `.unavailable`.
    public func setPolicy(_ policy: ReplicationPolicy) throws(ControllerError) { try core.setPolicy(policy) }

    /// Raises the cluster's level: from then on the cluster refuses programs of the old release, and these refuse its
    /// data folders. Repeating it is harmless. The new map is durable on return.
    /// - Throws: `ControllerError`: `.conflict` while a member has not reported that it knows the level, `.notReady`
    ///   before the first map, `.unavailable`.
    public func finishUpgrade() throws(ControllerError) { try core.finishUpgrade() }

    /// Hands this node's leadership to other nodes, until it is restarted or ten minutes have passed, so that it can be
    /// stopped without a failed request. A repeated call after that is done also sends the node's clients away, unless
    /// its program does so by itself.
    /// - Throws: `ControllerError`: `.unknownNode`, `.conflict` when some partitions can't be used without it,
    ///   `.notReady`.
    public func handOver(_ name: String) throws(ControllerError) { try core.handOver(name) }

    /// Like `handOver`. Returns `false` for a repeated request.
    package func transferLeadership(from name: String) throws(ControllerError) -> Bool { try core.handOver(name) }

    /// Asks the node to compact its backend, in the reply to its next heartbeat. The request is not stored.
    /// - Throws: `ControllerError`: `.unknownNode`; `.conflict` if the node is down, busy with a change, or too old.
    @discardableResult
    package func compact(_ name: String) throws(ControllerError) -> Bool { try core.compact(name) }

    /// The names of the metadata in which a separate controller keeps its state.
    package static func metadataNames(in backend: any StorageBackend) throws(StorageError) -> [String] {
        try ControllerStore.metadataNames(in: backend)
    }

    /// Asks all nodes what they hold and, unless it is a rehearsal, continues from there with a map newer than any node
    /// knows. Takes a few heartbeats, and some seconds more when nodes are silent. An interrupted recovery has changed
    /// nothing but the nodes' fences, and can be repeated.
    /// - Throws: `ControllerError`: `.conflict` when no recovery is needed, a node runs an old program, or data may be
    ///   lost and nobody has accepted that; `.unknownNode`; `.unavailable`.
    package func recover(_ request: RecoveryRequest) async throws(ControllerError) -> RecoveryDocument {
        try core.beginRecovery(request)
        while true {
            if let document = try core.pollRecovery() { return document }
            do {
                try await Task.sleep(for: .milliseconds(20))
            } catch {
                core.cancelRecovery()
                throw ControllerError(.unavailable, "The controller is stopping.")
            }
        }
    }

    // MARK: Joining and tokens

    /// Lets this process create the cluster although `allow_bootstrap` is false.
    package func bootstrap() -> BootstrapProgress { core.bootstrap() }

    package func checkJoin(_ name: String, ticket: JoinTicket?, kind: InvitationKind = .new) throws(ControllerError)
        -> JoinDocument
    {
        try core.checkJoin(name, ticket: ticket, kind: kind)
    }

    package func invite(_ name: String, seconds: Int, kind: InvitationKind = .new) throws(ControllerError)
        -> JoinDocument
    {
        try core.invite(name, seconds: seconds, kind: kind)
    }

    package func tokens() throws(ControllerError) -> TokensDocument { try core.tokens() }
    package func tokenLedger() throws(ControllerError) -> TokenLedger { try core.tokenLedger() }

    package func restoreTokens(_ backup: TokenLedger) throws(ControllerError) -> TokensDocument {
        try core.restoreTokens(backup)
    }

    /// Adds an audit event. Returns `false` before the first map and after retirement.
    package func record(_ record: AuditRecord) -> Bool { core.record(record) }

    package func replaceToken(_ name: String, with token: TokenLedger.Token?) throws(ControllerError) -> TokensDocument
    {
        try core.replaceToken(name, with: token)
    }

    /// Synchronizes the tokens of the controller's own process, as heartbeats do for nodes.
    package func exchangeTokens(_ report: TokenReport) -> TokenLedger? { core.exchangeTokens(report) }

    // MARK: Documents

    /// The state of the cluster in one word, with reasons. O(partitions).
    package func health() -> HealthDocument { core.health() }

    /// What the web page shows, all of the same moment. O(partitions).
    package func snapshot() -> StateDocument { core.snapshot() }

    package func nodes() -> NodesDocument { core.nodesReport.nodes() }

    package func node(_ name: String) throws(ControllerError) -> NodeDocument { try core.nodesReport.node(name) }

    package func partitions() -> PartitionsDocument { core.partitions() }

    package func map(key text: String) throws(ControllerError) -> KeyMapDocument {
        try RoutingReport(view: core.view).map(key: text)
    }

    package func map() throws(ControllerError) -> MapDocument { try RoutingReport(view: core.view).map() }

    package func reachableNodes() -> [NodeEndpoint] { core.reachableNodes() }

    /// The names of live nodes that clients should avoid while there are others: nodes that were told to stop, that
    /// are in a minority, whose disk hangs, or whose heartbeat is late. O(nodes²).
    public func doubtfulNodes() -> Set<String> { core.isRetired ? [] : RoutingReport(view: core.view).doubtfulNodes() }

    /// Up to `limit` events (at most 1,000) with numbers above `after`, or the newest ones; oldest first.
    package func events(after: UInt64? = nil, limit: Int = 100) -> EventsDocument {
        core.events(after: after, limit: limit)
    }

    package func history(_ range: HistoryDocument.Range, of name: String?) throws(ControllerError) -> HistoryDocument {
        try core.history(range, of: name)
    }

    package func drainPlan(_ name: String) throws(ControllerError) -> DrainPlanDocument { try core.drainPlan(name) }

    package func policy() throws(ControllerError) -> PolicyDocument { try core.policy() }

    /// The effect of `setPolicy`, whose errors it shares. Changes nothing.
    package func plan(for policy: ReplicationPolicy) throws(ControllerError) -> PolicyPlanDocument {
        try core.plan(for: policy)
    }

    package func upgrade() -> UpgradeDocument { UpgradeStatus(view: core.view).document() }

    /// Why the node can't start again with an empty folder; `nil` when it can. O(partitions).
    package func obstacle(toSparing name: String) -> String? { core.obstacle(toSparing: name) }

    /// For tests; see `ControllerCore.checkInvariants`.
    package func checkInvariants() -> [String] { core.checkInvariants() }
}
