package import KVController
package import KVDocuments
package import KVProtocols
package import Logging

/// The service behind a node's control port: the active controller while this node runs it, and otherwise a read-only
/// view from the node's saved map.
package struct EmbeddedService: ControllerService {
    private static let noControllerMessage = "No controller is active. \(Advice.statusHint)."

    private let controller: EmbeddedController
    private let addressBook: ControllerAddressBook
    private let settings: ControllerSettings
    private let localNode: NodeEndpoint
    private let historyCopy: HistoryCopy
    private let applyRevocations: @Sendable (TokenLedger, _ isVerified: Bool) -> Void
    private let nodeReadinessObstacle: @Sendable () async -> String?
    private let nodeRolloutObstacle: @Sendable () -> String?
    private let hostNotes: @Sendable () -> [String]
    private let logger: Logger

    /// Creates the service for one node.
    /// - Parameter localNode: this node, with the address for key operations.
    /// - Parameter applyRevocations: receives the token ledgers of nodes that find no controller.
    /// - Parameter hostNotes: returns the health notes about this node's machine; see `Heartbeat.notes`.
    package init(
        _ controller: EmbeddedController, addressBook: ControllerAddressBook, settings: ControllerSettings,
        localNode: NodeEndpoint, historyCopy: HistoryCopy,
        applyRevocations: @escaping @Sendable (TokenLedger, _ isVerified: Bool) -> Void,
        readinessObstacle: @escaping @Sendable () async -> String?, rolloutObstacle: @escaping @Sendable () -> String?,
        hostNotes: @escaping @Sendable () -> [String], logger: Logger
    ) {
        self.hostNotes = hostNotes
        self.logger = logger
        self.applyRevocations = applyRevocations
        nodeReadinessObstacle = readinessObstacle
        nodeRolloutObstacle = rolloutObstacle
        self.controller = controller
        self.addressBook = addressBook
        self.settings = settings
        self.localNode = localNode
        self.historyCopy = historyCopy
    }

    package var expectsController: Bool { addressBook.expectsController }

    package var standby: StandbyController? { controller.standby }

    /// This node's name (`origin`), and the control addresses of the connected peers, which may be able to relay a
    /// request to the controller.
    package var relayCandidates: (origin: String, peers: [NodeEndpoint])? {
        let status: SystemStatus = addressBook.status
        let connectedPeers: [NodeInfo] = (status.map?.nodes ?? []).filter { status.connectedPeers.contains($0.id) }
        return (
            localNode.name,
            connectedPeers.compactMap { node in node.controlAddress.map { NodeEndpoint(name: node.name, address: $0) } }
        )
    }

    package func readinessObstacle() async -> String? { await nodeReadinessObstacle() }
    package var rolloutObstacle: String? { nodeRolloutObstacle() }
    package func bootstrap() async throws -> BootstrapProgress { try await controller.bootstrap() }
    package func allowRejoin(through name: String) -> Bool { addressBook.trust(name) }

    package func clusterID() -> String? { addressBook.status.map.map { String($0.cluster) } }

    package func members() -> [NodeInfo] { addressBook.status.map?.nodes ?? [] }
    package func record(_ record: AuditRecord) async -> Bool {
        await controller.activeController()?.record(record) ?? false
    }

    package func location() async -> ControllerLocation {
        if controller.isActive { return .here }
        guard let address = addressBook.currentAddress, address != addressBook.localAddress else { return .unknown }
        return .at(address)
    }

    /// This node, followed by its connected peers. The peers are marked `isUnreliable`, so that key operations go to
    /// this node first. Key operations never wait for the controller.
    package func reachableNodes() -> [NodeEndpoint] {
        let status = addressBook.status
        let peers = (status.map?.nodes ?? []).filter {
            $0.name != localNode.name && status.connectedPeers.contains($0.id)
        }
        return [localNode] + peers.map { NodeEndpoint(name: $0.name, address: $0.address, isUnreliable: true) }
    }

    private func requireActiveController() async throws -> Controller {
        guard let active = await controller.activeController() else {
            throw ControllerError(.notActive, Self.noControllerMessage)
        }
        return active
    }

    /// The controller, if it is already active. This call does not wait for a takeover in progress, which blocks for
    /// seconds if disks hang.
    private func alreadyActiveController() async -> Controller? {
        controller.isActive ? await controller.activeController() : nil
    }

    private func activeOrStandby() async -> Controller? {
        if let active = await alreadyActiveController() { return active }
        return await controller.standby.readOnlyController()
    }

    private func requireActiveOrStandby() async throws -> Controller {
        guard let source = await activeOrStandby() else {
            throw ControllerError(.notActive, Self.noControllerMessage)
        }
        return source
    }

    // MARK: Reads

    package func snapshot() async -> StateDocument {
        let active = await alreadyActiveController()
        guard let source = active == nil ? await controller.standby.readOnlyController() : active else {
            return emptyState(await controller.foundingStatus(memberAddress: addressBook.addressOfNodeWithMap))
        }
        var state = await source.snapshot()
        if active != nil { state.health.active = localNode.name }
        return state
    }

    /// The state to report while the node has no cluster map yet, or the cluster's separate controller is down.
    private func emptyState(_ founding: FoundingStatus) -> StateDocument {
        let (map, claimants): (ClusterMap?, [String]) = (addressBook.status.map, addressBook.claimants)
        let awaitedNames: String =
            founding.awaitedNodes.isEmpty ? "all configured nodes" : founding.awaitedNodes.joined(separator: ", ")
        let cause: String =
            claimants.isEmpty
            ? founding.obstacle ?? "A new cluster waits for \(awaitedNames)"
            : "It cannot verify the nodes that claim to run one: \(claimants.joined(separator: ", ")). It waits for "
                + "kv bootstrap --from"
        let reason =
            map == nil
            ? "\(localNode.name) has no cluster map and has found no controller. \(cause)."
            : "\(localNode.name) cannot reach the controller, so the state of the cluster is unknown."
        var health = HealthDocument(
            verdict: map == nil ? .starting : .degraded, findings: [HealthFinding(.noController, reason)],
            notes: hostNotes().map { "\(localNode.name) \($0)" }, cluster: settings.cluster,
            mapEpoch: map?.epoch ?? 0, nodes: .init(up: 0, down: 0, total: 0), partitions: PartitionCountsDocument(),
            alarm: nil, storable: false, recoveryNeeded: false)
        health.clusterID = map.map { String($0.cluster) }
        if map == nil, let address = addressBook.localAddress {
            health.advice = claimants.map { Advice.trustMemberStep($0, at: address, settings) } + founding.advice
        }
        return StateDocument(
            health: health, nodes: NodesDocument(nodes: []),
            partitions: PartitionsDocument(summary: health.partitions, work: [], partitions: []))
    }

    package func health() async -> HealthDocument { await snapshot().health }
    package func nodes() async -> NodesDocument { await activeOrStandby()?.nodes() ?? NodesDocument(nodes: []) }
    package func node(_ name: String) async throws -> NodeDocument { try await requireActiveOrStandby().node(name) }
    package func partitions() async throws -> PartitionsDocument { try await requireActiveOrStandby().partitions() }
    package func map() async throws -> MapDocument { try await requireActiveOrStandby().map() }
    package func map(key: String) async throws -> KeyMapDocument { try await requireActiveOrStandby().map(key: key) }
    package func policy() async throws -> PolicyDocument { try await requireActiveOrStandby().policy() }
    package func plan(for policy: ReplicationPolicy) async throws -> PolicyPlanDocument {
        try await requireActiveController().plan(for: policy)
    }
    package func upgradeStatus() async throws -> UpgradeDocument { try await requireActiveOrStandby().upgradeStatus() }
    package func drainPlan(_ name: String) async throws -> DrainPlanDocument {
        try await requireActiveController().drainPlan(name)
    }

    /// Only the active controller returns events, because a standby's event IDs would collide with those of the next
    /// controller.
    package func events(after: UInt64?, limit: Int) async -> EventsDocument {
        await alreadyActiveController()?.events(after: after, limit: limit) ?? EventsDocument(events: [])
    }

    package func history(_ range: HistoryDocument.Range, of name: String?) async throws -> HistoryDocument {
        guard let active = await alreadyActiveController() else { return try historyCopy.document(range, of: name) }
        return try await active.history(range, of: name)
    }

    /// Queries only the active controller, because a node must never discard its data on the basis of a standby's view.
    package func obstacle(toWiping name: String) async -> String? {
        guard let active = await controller.activeController() else { return "no controller is active" }
        return await active.obstacle(toWiping: name)
    }

    // MARK: Joining and tokens

    package func checkJoin(_ name: String, ticket: JoinTicket?, kind: InvitationKind) async throws -> JoinDocument {
        try await requireActiveController().checkJoin(name, ticket: ticket, kind: kind)
    }

    package func invite(_ name: String, seconds: Int, kind: InvitationKind) async throws -> JoinDocument {
        try await requireActiveController().invite(name, seconds: seconds, kind: kind)
    }

    package func exchangeTokens(_ report: TokenReport) async throws -> TokenLedger? {
        try await requireActiveController().exchangeTokens(report)
    }

    package func tokens() async throws -> TokensDocument { try await requireActiveController().tokens() }
    package func tokenLedger() async throws -> TokenLedger { try await requireActiveController().tokenLedger() }

    package func restoreTokens(_ backup: TokenLedger) async throws -> TokensDocument {
        try await requireActiveController().restoreTokens(backup)
    }

    package func replaceToken(_ name: String, with token: TokenLedger.Token?) async throws -> TokensDocument {
        try await requireActiveController().replaceToken(name, with: token)
    }

    // MARK: Changes

    package func drain(_ name: String) async throws { try await requireActiveController().drain(name) }
    package func undrain(_ name: String) async throws { try await requireActiveController().undrain(name) }
    package func compact(_ name: String) async throws -> Bool { try await requireActiveController().compact(name) }
    package func remove(_ name: String, afterStop: Bool) async throws {
        try await requireActiveController().remove(name, afterStop: afterStop)
    }
    package func transferLeadership(from name: String) async throws -> Bool {
        try await requireActiveController().transferLeadership(from: name)
    }
    package func acknowledgeAlarm() async throws -> [String] { try await requireActiveController().acknowledgeAlarm() }
    package func dismissSplit() async throws -> [String] { try await requireActiveController().dismissSplit() }
    package func setPolicy(_ policy: ReplicationPolicy) async throws {
        try await requireActiveController().setPolicy(policy)
    }
    package func finishUpgrade() async throws { try await requireActiveController().finishUpgrade() }

    /// Succeeds without a change if an embedded controller is active, because the separate controller has then already
    /// retired.
    package func retire() async throws { _ = try await requireActiveController() }

    package func recover(_ request: RecoveryRequest) async throws -> RecoveryDocument {
        // Reject the request if the cluster has a separate controller. A recovery here would switch the cluster to an
        // embedded controller, although the separate one may merely be down.
        guard !addressBook.usesSeparateController else { throw ControllerError(.notActive, Self.noControllerMessage) }
        let document: RecoveryDocument = try await controller.recover(request)
        // If this node was wiped, it must be able to join the cluster that it has just recovered. Otherwise it could
        // later create a second cluster.
        if document.done, addressBook.status.map == nil, let name = request.included.first {
            _ = addressBook.trust(name)
        }
        return document
    }

    package func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        let standing: Standing = addressBook.standing(of: heartbeat)
        if addressBook.recordSender(of: heartbeat, as: standing) {
            logger.warning(
                "an unverified node reports an existing cluster; if it is a member, run `kv bootstrap --from NAME` against this node's control port",
                metadata: ["name": "\(heartbeat.name)"])
        }
        // Apply the sender's token revocations. Otherwise, if this node was wiped or restored, it would let a revoked
        // admin token run a recovery.
        if let ledger = heartbeat.tokens?.ledger {
            let status = addressBook.status
            let isMember: Bool = standing.permits(.participate) && heartbeat.cluster == status.map?.cluster
            if status.leader == nil, isMember || status.map == nil { applyRevocations(ledger, isMember) }
        }
        return try await controller.heartbeat(heartbeat)
    }
}
