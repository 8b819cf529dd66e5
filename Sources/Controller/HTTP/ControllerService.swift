package import KVController
package import KVDocuments
package import KVProtocols

/// The controller functions that the HTTP API needs. `Controller` implements them, and tests have other
/// implementations. Thread-safe.
///
/// All errors are of type `ControllerError`.
package protocol ControllerService: Sendable {
    func location() async -> ControllerLocation
    /// Whether a request that finds no controller should wait for a takeover.
    var expectsController: Bool { get }
    /// The standby, which reports the cluster's status while the controller in this process is blocked.
    var standby: StandbyController? { get }
    /// This node's name, and the control ports of peers that may be able to reach the controller when this node cannot.
    var relayCandidates: (origin: String, peers: [NodeEndpoint])? { get }
    /// Why the node that runs this service cannot serve requests; `nil` if it can, or if this is a separate controller.
    func readinessObstacle() async -> String?
    /// Why a rolling restart must not proceed from the node that runs this service to the next node; `nil` if it may.
    var rolloutObstacle: String? { get }
    /// Allows this process to create the cluster even if `allow_bootstrap` is false. Call it only while there is no
    /// cluster ID.
    func bootstrap() async throws -> BootstrapProgress
    /// Lets this node, while it has no map, trust the node `name` and join that node's cluster (`kv bootstrap --from`).
    /// Returns `false` if the previous call named the same node.
    func allowRejoin(through name: String) throws -> Bool

    /// The cluster ID in decimal; `nil` before the first map. Any request may need it, so it must be cheap.
    func clusterID() async -> String?
    /// The nodes in this process's newest map.
    func members() async -> [NodeInfo]
    /// Adds an audit event. Returns `false` if this process is not the active controller.
    func record(_ record: AuditRecord) async -> Bool
    func health() async -> HealthDocument
    func nodes() async -> NodesDocument
    func node(_ name: String) async throws -> NodeDocument
    func partitions() async throws -> PartitionsDocument
    /// The health, nodes and partitions at one moment.
    func snapshot() async -> StateDocument
    func map() async throws -> MapDocument
    func map(key: String) async throws -> KeyMapDocument
    /// Up to `limit` events with IDs above `after`, oldest first. Without `after`, the newest events.
    func events(after: UInt64?, limit: Int) async -> EventsDocument
    /// Nodes that are up, with the addresses of their HTTP servers.
    func reachableNodes() async -> [NodeEndpoint]
    /// Why the node cannot restart with a wiped data directory; `nil` if it can.
    func obstacle(toWiping name: String) async -> String?

    /// The recent client traffic of one node, or of all nodes.
    func history(_ range: HistoryDocument.Range, of name: String?) async throws -> HistoryDocument
    /// Predicts which replicas a drain would move to which nodes.
    func drainPlan(_ name: String) async throws -> DrainPlanDocument

    /// Checks that a node could join under this name.
    func checkJoin(_ name: String, ticket: JoinTicket?, kind: InvitationKind) async throws -> JoinDocument
    func invite(_ name: String, seconds: Int, kind: InvitationKind) async throws -> JoinDocument
    func tokens() async throws -> TokensDocument
    func tokenLedger() async throws -> TokenLedger
    /// Merges the backup into the cluster's tokens.
    func restoreTokens(_ backup: TokenLedger) async throws -> TokensDocument
    /// Merges a process's token report into the cluster's tokens. Returns the merged ledger, unless that process
    /// already has it.
    func exchangeTokens(_ report: TokenReport) async throws -> TokenLedger?
    /// Revokes the tokens with this name, and adds `token` if there is one.
    func replaceToken(_ name: String, with token: TokenLedger.Token?) async throws -> TokensDocument

    func drain(_ name: String) async throws
    func undrain(_ name: String) async throws
    /// Requests a compaction of the node's backend.
    /// - Returns: `false` if an earlier request is still waiting to be started by the node.
    func compact(_ name: String) async throws -> Bool
    /// Drains the node, and then removes it from the cluster.
    /// - Parameter afterStop: whether the drained node stays a member, and serves its clients, until it stops.
    func remove(_ name: String, afterStop: Bool) async throws
    /// Transfers leadership away from the node, so that it can be stopped.
    /// - Returns: `false` if the transfer has already started.
    func transferLeadership(from name: String) async throws -> Bool
    /// Acknowledges the mass failure alarm, which allows the replicas of the failed nodes to be rebuilt. Returns the
    /// names of those nodes.
    func acknowledgeAlarm() async throws -> [String]
    func dismissSplit() async throws -> [String]
    func policy() async throws -> PolicyDocument
    func plan(for policy: ReplicationPolicy) async throws -> PolicyPlanDocument
    func setPolicy(_ policy: ReplicationPolicy) async throws
    /// The progress of the upgrade to the newest cluster level. Changes nothing.
    func upgradeStatus() async throws -> UpgradeDocument
    func finishUpgrade() async throws
    /// Retires a separate controller: moves its state to the nodes, which then elect an embedded controller. Repeating
    /// the call is harmless.
    func retire() async throws
    /// Rebuilds the cluster map from the nodes or, in a dry run, only reports the plan. Takes seconds.
    func recover(_ request: RecoveryRequest) async throws -> RecoveryDocument
    /// Handles a node's heartbeat. If this throws, the node retries.
    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply
}

extension ControllerService {
    package var expectsController: Bool { false }
    package var standby: StandbyController? { nil }
    package var relayCandidates: (origin: String, peers: [NodeEndpoint])? { nil }
    package func readinessObstacle() async -> String? { nil }
    package var rolloutObstacle: String? { nil }

    package func allowRejoin(through name: String) throws -> Bool {
        throw ControllerError(.conflict, "A separate controller learns an existing cluster with kv recover.")
    }

    /// Reads from the controller, or from the standby if the controller is blocked.
    func readWithoutBlocking<Value: Sendable>(_ read: @escaping @Sendable (any ControllerService) async throws -> Value)
        async throws -> Value
    {
        guard let standby else { return try await read(self) }
        if let value = try await standby.callUnlessStalled({ try await read(self) }) { return value }
        guard let standbyController = await standby.readOnlyController() else { throw ControllerError.blocked }
        return try await read(standbyController)
    }
}

extension ControllerError {
    static let blocked = ControllerError(.unavailable, "The controller is blocked. Check its disk.")
}

extension Controller: ControllerService {
    nonisolated package func clusterID() -> String? { publishedMap.map { String($0.cluster) } }
    nonisolated package func members() -> [NodeInfo] { publishedMap?.nodes ?? [] }
}
