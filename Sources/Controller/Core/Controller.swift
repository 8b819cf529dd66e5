package import KVDocuments
public import KVProtocols
public import Logging

/// Maintains the cluster map: receives heartbeats, detects failures, plans moves, and records events.
///
/// The controller is never in the path of a client's read or write to a node. Every new map is durable before it is
/// published. The actor runs on a dedicated queue, because its backend blocks.
public actor Controller {
    private let core: ControllerCore
    private let clock: ControllerClock
    private var isStopping = false
    private let executor: QueueExecutor
    private let published: PublishedMap
    /// The standby that reports the cluster's status while this controller's queue is blocked. Only a separate (not
    /// embedded) controller has one.
    nonisolated package let standby: StandbyController?

    nonisolated public var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

    /// Loads the state that an earlier process stored in `backend`, or creates a cluster with a random ID. The caller
    /// must close the backend, after calling `flush`.
    ///
    /// Blocks on the backend.
    /// - Throws: `StorageError` if the state cannot be read, is corrupt, has a newer format, or cannot be stored.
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
        standby = StandbyController(hostNodeName: nil, settings: settings, watching: executor, logger: logger) {
            var status = SystemStatus()
            status.map = published.value
            return status
        }
    }

    /// A controller core that several actors use, with its executor. `@unchecked Sendable` is safe because every actor
    /// that uses the core runs on this serial executor.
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

    /// Permanently transfers this separate controller's state to the nodes, which then elect an embedded controller.
    /// The change is durable on return, but this process must keep running until a node has received the new map.
    /// Repeating the call is harmless.
    /// - Throws: `ControllerError`: `.conflict` during an upgrade, or if a node is down or has no control address.
    package func retire() throws(ControllerError) { try core.retire() }

    /// The newest published map; `nil` before the first one.
    public var clusterMap: ClusterMap? { core.clusterMap }

    /// Like `clusterMap`, but does not wait for the controller's queue.
    nonisolated package var publishedMap: ClusterMap? { published.value }

    /// The random ID that the cluster received when it was created.
    public var cluster: UInt64 { core.clusterID }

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

    /// Stops the ticks of `run`. Call this when the process begins to shut down, so that nodes that can no longer reach
    /// the controller are not counted as failed.
    public func stopFailureDetection() { isStopping = true }

    /// Performs the periodic work: detects failed nodes, creates the first map, plans and publishes moves, and stores
    /// pending changes. Blocks on the backend when there is something to store.
    public func tick(nowMilliseconds now: Int) { core.tick(nowMilliseconds: now) }

    /// Stores all pending changes. A failure is only logged, because it loses only the newest events, boot counters and
    /// journal positions. The next heartbeats report the counters and positions again.
    public func flush() { core.flush() }

    /// Records a node's heartbeat. The reply contains the node's identity, and the map if it is newer than the node's.
    ///
    /// A newly assigned identity is provisional. It takes effect once the node has sent a heartbeat with that identity,
    /// so a delayed request from a process that has exited changes nothing. Blocks on the backend when an identity or
    /// an address is new, and when a move has finished.
    /// - Throws: `ControllerError`: `.notReady` while two processes claim to be the same node and it is unclear which
    ///   one is, or `.unavailable`. After either error, the node continues as if the controller were down, and retries.
    public func heartbeat(_ heartbeat: Heartbeat) throws(ControllerError) -> HeartbeatReply {
        try core.heartbeat(heartbeat)
    }

    /// Records why the controller can't reload its token file, for the health report. Pass `nil` after a successful
    /// reload.
    public func note(tokenError error: String?) { core.note(tokenError: error) }

    /// Records whether the disk that holds the controller's data directory is full. While the disk is full, the state
    /// is stored in reserved space, and the problem is reported to operators.
    public func note(diskIsFull isFull: Bool) { core.note(diskIsFull: isFull) }

    /// Records health notes about the controller's own machine. See `Heartbeat.notes`.
    package func note(hostNotes notes: [String]) { core.note(hostNotes: notes) }

    // MARK: Operations

    /// Starts moving all replicas of a node to other nodes. The node serves each replica until it has moved. Repeating
    /// the call is harmless. The new map is durable on return.
    /// - Throws: `ControllerError`: `.unknownNode`, `.conflict` if fewer nodes would remain than a replica set needs,
    ///   `.notReady` before the first map, `.unavailable`.
    public func drain(_ name: String) throws(ControllerError) { try core.drain(name) }

    /// Cancels a drain. The node keeps its remaining replicas, and receives more through rebalancing.
    /// - Throws: `ControllerError`: `.unknownNode`, `.conflict` if the node is not draining, `.unavailable`.
    public func undrain(_ name: String) throws(ControllerError) { try core.undrain(name) }

    /// Drains a node, and removes it from the cluster once it has no replicas. The drain does not wait for a node that
    /// is down. A removed node cannot rejoin with its data. It can return as an empty node after a new invitation.
    /// - Throws: the same errors as `drain`.
    public func remove(_ name: String) throws(ControllerError) { try core.remove(name) }

    /// Like `remove(_:)`. If `afterStop` is set, the drained node stays a member until it stops.
    package func remove(_ name: String, afterStop: Bool) throws(ControllerError) {
        try core.remove(name, afterStop: afterStop)
    }

    /// Records an operator's confirmation that the nodes that failed together will not return soon. Their replicas are
    /// then rebuilt in the partitions that still have a quorum. These nodes raise no further alarm until they have been
    /// up again, even if the controller restarts.
    /// - Returns: the names of those nodes.
    /// - Throws: `ControllerError.conflict` if there is no such alarm.
    @discardableResult
    public func acknowledgeAlarm() throws(ControllerError) -> [String] { try core.acknowledgeAlarm() }

    /// Durably records that an operator keeps this side of a split cluster, and returns the other side's nodes.
    package func dismissSplit() throws(ControllerError) -> [String] { try core.dismissSplit() }

    /// Sets the cluster's replication policy, overriding the configuration file. The partitions switch to it one by one
    /// while they continue to serve. The policy is durable on return.
    /// - Throws: `ControllerError`: `.conflict` if there are fewer nodes than replicas; `.notReady` before
    ///   the first map; `.unavailable`.
    public func setPolicy(_ policy: ReplicationPolicy) throws(ControllerError) { try core.setPolicy(policy) }

    /// Raises the cluster level. From then on, the cluster rejects binaries of the old release, and those binaries
    /// reject the cluster's data directories. Repeating the call is harmless. The new map is durable on return.
    /// - Throws: `ControllerError`: `.conflict` while a member has not reported that it supports the level, `.notReady`
    ///   before the first map, `.unavailable`.
    public func finishUpgrade() throws(ControllerError) { try core.finishUpgrade() }

    /// Transfers leadership away from the node, so that it can be stopped without failing requests. The node leads no
    /// partition until it restarts or ten minutes have passed.
    /// - Throws: `ControllerError`: `.unknownNode`, `.conflict` if some partitions would be unavailable without the
    ///   node, `.notReady`.
    public func handOver(_ name: String) throws(ControllerError) { try core.transferLeadership(name) }

    /// Like `handOver`, but returns a result. It is a separate method because the signature of `handOver` is released
    /// API.
    /// - Returns: `false` if the node was already transferring its leadership.
    package func transferLeadership(from name: String) throws(ControllerError) -> Bool {
        try core.transferLeadership(name)
    }

    /// Requests that the node compact its backend. The request is sent in the reply to the node's next heartbeat, and
    /// is not stored.
    /// - Returns: `false` if an earlier request is still waiting for the node.
    /// - Throws: `ControllerError`: `.unknownNode`; `.conflict` if the node is down or is already changing its backend.
    @discardableResult
    package func compact(_ name: String) throws(ControllerError) -> Bool { try core.compact(name) }

    /// The names of the metadata entries in which a separate controller stores its state.
    package static func metadataNames(in backend: any StorageBackend) throws(StorageError) -> [String] {
        try ControllerStore.metadataNames(in: backend)
    }

    /// The cluster map that a separate controller has stored, if any. Writes nothing.
    package static func storedMap(in backend: any StorageBackend) throws(StorageError) -> ClusterMap? {
        var store = ControllerStore(backend: backend)
        return try store.load().map
    }

    /// Recovers the cluster: collects the state of all nodes and, unless the request is a dry run, reconstructs from it
    /// a cluster map that is newer than any node's.
    ///
    /// This takes a few heartbeats, and a few more seconds if nodes do not respond. An interrupted recovery can be
    /// repeated. It has only fenced the nodes, that is, made them reject the maps from before that recovery.
    /// - Throws: `ControllerError`: `.conflict` if no recovery is needed, a node runs an old release, or data may be
    ///   lost and the operator has not accepted the loss; `.unknownNode`; `.unavailable`.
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

    /// Allows this process to create the cluster even if `allow_bootstrap` is false.
    package func bootstrap() -> BootstrapProgress { core.bootstrap() }

    /// Checks that the name is free and that the ticket, if any, is valid. Changes nothing.
    package func checkJoin(_ name: String, ticket: JoinTicket?, kind: InvitationKind = .new) throws(ControllerError)
        -> JoinDocument
    {
        try core.checkJoin(name, ticket: ticket, kind: kind)
    }

    /// Creates an invitation for a node to join, which is valid for `seconds`. It replaces any earlier invitation for
    /// the name, and is durable on return.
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

    /// Adds an audit event. Returns `false`, and records nothing, before the first map exists and after `retire`.
    package func record(_ record: AuditRecord) -> Bool { core.record(record) }

    /// Revokes the tokens with this name, and adds `token` if there is one. The change is durable on return.
    package func replaceToken(_ name: String, with token: TokenLedger.Token?) throws(ControllerError) -> TokensDocument
    {
        try core.replaceToken(name, with: token)
    }

    /// Synchronizes the access tokens of the controller's own process with the cluster's, as heartbeats do for nodes.
    /// - Returns: the cluster's merged ledger of tokens, or `nil` if the process needs no update.
    package func exchangeTokens(_ report: TokenReport) -> TokenLedger? { core.exchangeTokens(report) }

    // MARK: Documents

    /// The cluster's health status, with reasons. O(partitions).
    package func health() -> HealthDocument { core.health() }

    /// A consistent snapshot of the state that the web console shows. O(partitions).
    package func snapshot() -> StateDocument { core.snapshot() }

    package func nodes() -> NodesDocument { core.nodesReport.nodes() }

    package func node(_ name: String) throws(ControllerError) -> NodeDocument { try core.nodesReport.node(name) }

    package func partitions() -> PartitionsDocument { core.partitions() }

    /// Where the key is stored, as `kv map KEY` shows it.
    package func map(key text: String) throws(ControllerError) -> KeyMapDocument {
        try RoutingReport(view: core.view).map(key: text)
    }

    package func map() throws(ControllerError) -> MapDocument { try RoutingReport(view: core.view).map() }

    /// The nodes to which requests can be forwarded.
    package func reachableNodes() -> [NodeEndpoint] { core.reachableNodes() }

    /// The names of live nodes that may be unable to serve requests, and that clients should therefore avoid if other
    /// nodes are available: nodes that are stopping, are in a minority, have a stalled disk, or are late with their
    /// heartbeat. O(nodes²).
    public func doubtfulNodes() -> Set<String> {
        core.isRetired ? [] : RoutingReport(view: core.view).unreliableNodeNames()
    }

    /// Up to `limit` events (at most 1,000) with IDs above `after`, oldest first. Without `after`, the newest events.
    package func events(after: UInt64? = nil, limit: Int = 100) -> EventsDocument {
        core.events(after: after, limit: limit)
    }

    /// The traffic history of the node `name`, or of the whole cluster if `name` is `nil`.
    package func history(_ range: HistoryDocument.Range, of name: String?) throws(ControllerError) -> HistoryDocument {
        try core.history(range, of: name)
    }

    package func drainPlan(_ name: String) throws(ControllerError) -> DrainPlanDocument { try core.drainPlan(name) }

    package func policy() throws(ControllerError) -> PolicyDocument { try core.policy() }

    /// Predicts the effect of `setPolicy`, and throws the same errors. Changes nothing.
    package func plan(for policy: ReplicationPolicy) throws(ControllerError) -> PolicyPlanDocument {
        try core.plan(for: policy)
    }

    /// The status of the cluster's upgrade. Changes nothing.
    package func upgradeStatus() -> UpgradeDocument { UpgradeStatus(view: core.view).document() }

    /// The reason why the node cannot restart with a wiped data directory; `nil` if it can. O(partitions).
    package func obstacle(toWiping name: String) -> String? { core.obstacle(toWiping: name) }

    /// For tests; see `ControllerCore.checkInvariants`.
    package func checkInvariants() -> [String] { core.checkInvariants() }
}
