package import KVProtocols

// Documents in which processes describe themselves and the cluster.

/// `GET /health` of the controller.
package struct HealthDocument: Codable, Hashable, Sendable {
    package struct Nodes: Codable, Hashable, Sendable {
        package var up: Int
        package var down: Int
        package var total: Int

        package init(up: Int, down: Int, total: Int) {
            self.up = up
            self.down = down
            self.total = total
        }
    }

    /// The cluster's health status.
    package struct Verdict: OpenEnum {
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        package static let ok: Verdict = "ok"
        package static let degraded: Verdict = "degraded"
        package static let failed: Verdict = "failed"
        package static let starting: Verdict = "starting"
    }

    /// A fixed text. The cluster's health is in `verdict`.
    package var status = "controller up"
    /// The number of nodes that are up; the same as `nodes.up`.
    package var workersCount: Int
    package var verdict: Verdict
    /// Why the health status is not `ok`. Absent from a controller of release 0.6.0.
    package var findings: [HealthFinding]? { didSet { deriveReasons() } }
    /// The message of each finding.
    package private(set) var reasons: [String] = []
    /// The code of each entry of `reasons`.
    package private(set) var reasonCodes: [ReasonCode] = []
    /// The node that each entry of `reasons` is about; `nil` (null) unless its code begins with `node_`.
    package private(set) var reasonNodes: [String?]?
    /// Remarks for operators about matters that do not affect service.
    package var notes: [String]
    /// Actions that the operator can take. Absent when there is nothing to do.
    package var advice: [AdviceDocument]?
    package var cluster: String
    /// The cluster ID, which distinguishes clusters with the same name. Absent without a cluster map.
    package var clusterID: String?
    package var mapEpoch: UInt64
    package var nodes: Nodes
    package var partitions: PartitionCountsDocument
    /// The nodes whose simultaneous failure raised the mass failure alarm. No replicas move until these nodes return or
    /// an operator acknowledges the alarm.
    package var alarm: [String]?
    /// Whether the controller can store its state.
    package var storable: Bool
    /// Whether repairs are suspended until an operator runs `kv recover`.
    package var recoveryNeeded: Bool
    /// The name of the node that runs the embedded controller. Absent with a separate controller, and while no node
    /// runs the controller.
    package var active: String?
    /// The nodes that replicate the embedded controller's state. The controller needs a majority of them.
    package var controllerNodes: [String]?
    /// Set while the controller's stored state is moving to other nodes, or is about to move. Until the move ends, the
    /// controller still needs the nodes that have replicated its state so far.
    package var controllerMoving: Bool?
    /// The partial failures of running nodes; absent when there are none.
    package var conditions: [HealthFinding]?
    /// The replication policy. This field, `unavailable` and `redundancy` are absent without a cluster map.
    package var policy: PolicyDocument?
    package var unavailable: UnavailableDocument?
    /// The redundancy of the cluster. Each value is the minimum across all partitions.
    package var redundancy: RedundancyDocument?
    /// The disk space shortage that blocks moves; absent if there is enough space.
    package var waitingForSpace: ShortageDocument?
    /// The partitions that a recovery has lost, until they are restored.
    package var lost: LossDocument?
    /// The `TokenLedger.digest` of the tokens that every process has applied and saved. Absent until a change is
    /// confirmed, and without security.
    package var tokensDigest: String?
    /// Why some node cannot be stopped now. Only present while the health status is `ok`.
    package var stopObstacle: String?

    package init(
        verdict: Verdict, findings: [HealthFinding], notes: [String], cluster: String, mapEpoch: UInt64, nodes: Nodes,
        partitions: PartitionCountsDocument, alarm: [String]?, storable: Bool, recoveryNeeded: Bool
    ) {
        workersCount = nodes.up
        self.verdict = verdict
        self.findings = findings
        self.notes = notes
        self.cluster = cluster
        self.mapEpoch = mapEpoch
        self.nodes = nodes
        self.partitions = partitions
        self.alarm = alarm
        self.storable = storable
        self.recoveryNeeded = recoveryNeeded
        deriveReasons()
    }

    private mutating func deriveReasons() {
        let all: [HealthFinding] = findings ?? []
        (reasons, reasonCodes, reasonNodes) = (all.map(\.message), all.map(\.code), all.map(\.node))
    }

    private enum CodingKeys: String, CodingKey {
        case status, verdict, reasons, notes, cluster, nodes, partitions, alarm, storable, conditions, active
        case policy, unavailable, redundancy, advice, lost, findings
        case stopObstacle = "stop_obstacle"
        case waitingForSpace = "waiting_for_space"
        case tokensDigest = "tokens_digest"
        case controllerNodes = "controller_nodes"
        case controllerMoving = "controller_moving"
        case reasonCodes = "reason_codes"
        case reasonNodes = "reason_nodes"
        case workersCount = "workers_count"
        case clusterID = "cluster_id"
        case mapEpoch = "map_epoch"
        case recoveryNeeded = "recovery_needed"
    }
}

/// The partitions that had no complete replica left in a recovery.
package struct LossDocument: Codable, Hashable, Sendable {
    package let partitions: [Int]
    /// The time of the last such recovery, in milliseconds since 1970.
    package let at: Int

    package init(partitions: [Int], at: Int) {
        self.partitions = partitions
        self.at = at
    }
}

/// The number of partitions in each state.
package struct PartitionCountsDocument: Codable, Hashable, Sendable {
    package var total = 0
    package var ok = 0
    package var moving = 0
    package var underReplicated = 0
    package var leaderless = 0
    /// The number of partitions whose replicas should move but have not started to. Each of them is also counted under
    /// its current state.
    package var waiting = 0

    package init() {}

    private enum CodingKeys: String, CodingKey {
        case total, ok, moving, leaderless, waiting
        case underReplicated = "under_replicated"
    }
}

/// `GET /health` of a node.
package struct NodeHealthDocument: Codable, Hashable, Sendable {
    package struct Partitions: Codable, Hashable, Sendable {
        package var replicas: Int
        /// The number of partitions that the node leads.
        package var leading: Int
        package var leaderless: Int

        package init(replicas: Int, leading: Int, leaderless: Int) {
            self.replicas = replicas
            self.leading = leading
            self.leaderless = leaderless
        }
    }

    package struct Peers: Codable, Hashable, Sendable {
        package var connected: Int
        package var total: Int

        package init(connected: Int, total: Int) {
            self.connected = connected
            self.total = total
        }
    }

    package var status: String
    /// `ok`, `degraded` or `failed`.
    package var verdict: String
    package var reasons: [String]
    /// The stable code of each entry in `reasons`.
    package var reasonCodes: [String]?
    package var node: String
    /// The node's ID; `nil` (null) while the node does not belong to the cluster.
    @OrNull package var id: UInt32?
    package var cluster: String
    /// The cluster ID, which distinguishes clusters with the same name. Absent without a cluster map.
    package var clusterID: String?
    /// The controller's base URL for clients.
    package var controller: String?
    package var mapEpoch: UInt64
    package var backend: String
    /// The name that the backend reports, which for a plugin differs from the configured type in `backend`.
    package var backendName: String?
    package var partitions: Partitions
    package var peers: Peers
    package var keys: UInt64
    package var bytesOnDisk: UInt64
    package var bytesFree: UInt64
    /// The node's partial failures; absent when there are none.
    package var conditions: [HealthFinding]?
    /// See `HealthDocument.lost`. It is from the controller's last reply to this node.
    package var lost: LossDocument?

    /// - Parameter isReady: whether the node can serve.
    package init(
        isReady: Bool, reasons: [String], node: String, id: UInt32?, cluster: String, mapEpoch: UInt64, backend: String,
        partitions: Partitions, peers: Peers, keys: UInt64, bytesOnDisk: UInt64, bytesFree: UInt64
    ) {
        status = isReady ? "node up" : "node not ready"
        verdict = isReady ? (reasons.isEmpty ? "ok" : "degraded") : "failed"
        self.reasons = reasons
        self.node = node
        self.id = id
        self.cluster = cluster
        self.mapEpoch = mapEpoch
        self.backend = backend
        self.partitions = partitions
        self.peers = peers
        self.keys = keys
        self.bytesOnDisk = bytesOnDisk
        self.bytesFree = bytesFree
    }

    private enum CodingKeys: String, CodingKey {
        case status, verdict, reasons, node, id, cluster, backend, partitions, peers, keys, conditions, controller, lost
        case reasonCodes = "reason_codes"
        case clusterID = "cluster_id"
        case mapEpoch = "map_epoch"
        case bytesOnDisk = "bytes_on_disk"
        case bytesFree = "bytes_free"
        case backendName = "backend_name"
    }
}

/// The cluster's name, decoded from either the controller's or a node's response to `GET /health`.
package struct ClusterNameDocument: Codable, Hashable, Sendable {
    package var cluster: String
}

/// `GET /version`.
package struct VersionDocument: Codable, Hashable, Sendable {
    package var version: String
    /// The version of the HTTP API's protocol, `KVVersion.httpProtocol`.
    package var `protocol`: Int

    package init(version: String, protocol: Int) {
        self.version = version
        self.protocol = `protocol`
    }
}

/// `GET /whoami`: the caller's permissions.
package struct PermissionsDocument: Codable, Hashable, Sendable {
    /// The token's name; empty if the cluster does not require tokens.
    package var name: String
    /// `read`, `write` or `admin`.
    package var rights: String
    /// The key prefix to which the token is restricted; empty for all keys.
    package var prefix: String

    package init(name: String, rights: String, prefix: String) {
        self.name = name
        self.rights = rights
        self.prefix = prefix
    }
}

/// `GET /livez` and `GET /readyz`, whose `status` is `alive` and `ready` respectively.
package struct StatusDocument: Codable, Hashable, Sendable {
    package var status: String
    /// The node's partial failures; absent when there are none.
    package var conditions: [HealthFinding]?
    /// The highest cluster level that the binary supports. Only `/livez` has it, and only since 0.7.0.
    package var level: Int?

    package init(status: String, level: Int? = nil) {
        self.status = status
        self.level = level
    }
}
