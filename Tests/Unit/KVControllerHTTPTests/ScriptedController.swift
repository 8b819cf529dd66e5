import KVController
import KVControllerHTTP
import KVDocuments
import KVProtocols
import Synchronization

/// A controller that returns scripted responses and records its requests.
final class ScriptedController: ControllerService {
    struct Script: Sendable {
        var verdict: HealthDocument.Verdict = .ok
        var endpoints: [NodeEndpoint] = []
        var events: [ClusterEvent] = []
        var asked: [String] = []
        var error: ControllerError?
        var age = 0
        var audited: [AuditRecord] = []
        var obstacle: String?
        var readinessObstacle: String?
        /// Each is reported once, except the last.
        var locations: [ControllerLocation] = [.here]
    }

    let script = Mutex(Script())

    private func ask(_ what: String) throws {
        try script.withLock { script in
            script.asked.append(what)
            if let error = script.error { throw error }
        }
    }

    // MARK: - State

    var expectsController: Bool { true }

    func readinessObstacle() async -> String? { script.withLock { $0.readinessObstacle } }

    func location() async -> ControllerLocation {
        script.withLock { $0.locations.count > 1 ? $0.locations.removeFirst() : $0.locations[0] }
    }

    func clusterID() -> String? { "7" }
    func members() -> [NodeInfo] { [] }

    func record(_ record: AuditRecord) -> Bool {
        script.withLock { $0.audited.append(record) }
        return true
    }

    func health() async -> HealthDocument {
        var counts = PartitionCountsDocument()
        (counts.total, counts.ok, counts.moving, counts.underReplicated, counts.leaderless) = (64, 60, 1, 2, 1)
        return HealthDocument(
            verdict: script.withLock { $0.verdict }, findings: [], notes: [], cluster: "test", mapEpoch: 7,
            nodes: .init(up: 3, down: 1, total: 4), partitions: counts, alarm: nil, storable: true,
            recoveryNeeded: false)
    }

    /// The node's last heartbeat is older at each call.
    func nodes() async -> NodesDocument {
        let age = script.withLock { script in
            script.age += 1
            return script.age
        }
        var node = NodeDocument(name: "worker1", state: .up, findings: [], weight: 100)
        node.lastHeartbeatMsAgo = age
        return NodesDocument(nodes: [node])
    }

    func node(_ name: String) async throws -> NodeDocument {
        guard name.hasPrefix("worker") else { throw ControllerError(.unknownNode, "no node named \(name)") }
        return NodeDocument(name: name, state: .up, findings: [], weight: 100)
    }

    func partitions() async -> PartitionsDocument {
        let work = PartitionsDocument.Work(
            kind: "drain", node: "worker2", partitions: 4, partitionsLeft: 3, keys: 0, bytes: 0, runningMs: 1,
            msLeft: nil)
        return PartitionsDocument(summary: PartitionCountsDocument(), work: [work], partitions: [])
    }

    func snapshot() async -> StateDocument {
        StateDocument(health: await health(), nodes: await nodes(), partitions: await partitions())
    }

    func map() async throws -> MapDocument {
        try ask("map")
        return MapDocument(
            cluster: "test", epoch: 7, policy: .init(replicas: 3, writeQuorum: 2, readQuorum: 2), nodes: [],
            partitions: [])
    }

    func map(key: String) async throws -> KeyMapDocument {
        try ask("map \(key)")
        return KeyMapDocument(
            key: key, slot: 1, partition: 0, epoch: 7, primary: "worker1", leader: nil, replicas: [], addresses: [:])
    }

    func events(after: UInt64?, limit: Int) async -> EventsDocument {
        script.withLock { script in
            guard let after else { return EventsDocument(events: script.events.suffix(limit)) }
            return EventsDocument(events: Array(script.events.filter { $0.id > after }.prefix(limit)))
        }
    }

    func reachableNodes() async -> [NodeEndpoint] { script.withLock { $0.endpoints } }
    func obstacle(toWiping name: String) async -> String? { script.withLock { $0.obstacle } }

    func history(_ range: HistoryDocument.Range, of name: String?) async throws -> HistoryDocument {
        try ask("history \(range.rawValue) \(name ?? "of all")")
        return HistoryDocument(from: 1, stepMs: 5_000, series: ["writes": [nil, 1.5]])
    }

    // MARK: - Operations

    func drainPlan(_ name: String) async throws -> DrainPlanDocument {
        try ask("plan \(name)")
        return DrainPlanDocument(partitions: 4, bytes: 400, nodes: [], short: [], reason: nil)
    }

    func drain(_ name: String) async throws { try ask("drain \(name)") }
    private var unscripted: ControllerError { ControllerError(.notReady, "not scripted") }
    func bootstrap() throws -> BootstrapProgress { throw unscripted }
    func checkJoin(_ name: String, ticket: JoinTicket?, kind: InvitationKind) throws -> JoinDocument {
        throw unscripted
    }
    func invite(_ name: String, seconds: Int, kind: InvitationKind) throws -> JoinDocument { throw unscripted }
    func exchangeTokens(_ report: TokenReport) throws -> TokenLedger? { throw unscripted }
    func tokenLedger() throws -> TokenLedger { throw unscripted }
    func restoreTokens(_ backup: TokenLedger) throws -> TokensDocument { throw unscripted }
    func tokens() throws -> TokensDocument { throw unscripted }
    func replaceToken(_ name: String, with token: TokenLedger.Token?) throws -> TokensDocument { throw unscripted }

    func compact(_ name: String) async throws -> Bool {
        try ask("compact \(name)")
        return true
    }
    func undrain(_ name: String) async throws { try ask("undrain \(name)") }
    func remove(_ name: String, afterStop: Bool) async throws {
        try ask("remove \(name)" + (afterStop ? " after its stop" : ""))
    }
    func transferLeadership(from name: String) async throws -> Bool {
        try ask("hand over \(name)")
        return script.withLock { $0.asked.count { $0 == "hand over \(name)" } == 1 }
    }

    func dismissSplit() async throws -> [String] {
        try ask("dismiss")
        return ["worker3"]
    }

    func acknowledgeAlarm() async throws -> [String] {
        try ask("acknowledge")
        return ["worker1", "worker2"]
    }

    func policy() async throws -> PolicyDocument {
        try ask("policy")
        return PolicyDocument(
            replicas: 3, writeQuorum: 2, readQuorum: 2, source: .configuration, nodes: 4, partitionsLeft: 0)
    }

    func plan(for policy: ReplicationPolicy) async throws -> PolicyPlanDocument {
        try ask("plan \(policy.replicas) \(policy.write) \(policy.read)")
        return PolicyPlanDocument(redundancy: RedundancyDocument(copies: 3, nodeFailures: 1, zoneFailures: nil))
    }

    func setPolicy(_ policy: ReplicationPolicy) async throws {
        try ask("policy \(policy.replicas) \(policy.write) \(policy.read)")
    }

    func upgradeStatus() async -> UpgradeDocument {
        UpgradeDocument(level: 6, newest: 6, finished: true, waitingFor: [])
    }

    func finishUpgrade() async throws { try ask("finish") }
    func retire() async throws { try ask("retire") }

    func recover(_ request: RecoveryRequest) async throws -> RecoveryDocument {
        let what = request.isDryRun ? "rehearse" : "recover"
        try ask("\(what)\(request.acceptsLoss ? " accepting loss" : ""): \(request.restored.joined(separator: " "))")
        return RecoveryDocument(
            cluster: "test", done: !request.isDryRun, needed: true, level: 6, nodes: [], partitions: 64,
            incomplete: [], nodesToStop: [])
    }

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        try ask("heartbeat \(heartbeat.name)")
        return HeartbeatReply(verdict: .welcome, cluster: 9, node: NodeID(1))
    }

    func record(_ id: UInt64) {
        script.withLock {
            $0.events.append(
                ClusterEvent(id: id, time: "2026-01-01T00:00:00.000Z", kind: .nodeUp, severity: .info, message: "up"))
        }
    }
}
