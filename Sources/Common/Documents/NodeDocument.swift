package import KVProtocols

/// `GET /nodes`.
package struct NodesDocument: Codable, Hashable, Sendable {
    /// Nodes with problems come first, then the rest by name.
    package var nodes: [NodeDocument]

    package init(nodes: [NodeDocument]) { self.nodes = nodes }
}

/// `GET /nodes/{name}`, and each item of `GET /nodes`.
package struct NodeDocument: Codable, Hashable, Sendable {
    package struct State: OpenEnum {
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        /// The node cannot make writes durable, or the controller rejected it.
        package static let failed: State = "failed"
        package static let down: State = "down"
        /// The node's heartbeats are overdue, but it is not considered down yet.
        package static let suspect: State = "suspect"
        /// The node is up but limited, for example by a full or hung disk. It keeps its replicas but receives no new
        /// replicas.
        package static let degraded: State = "degraded"
        /// The node is configured, but has never sent a heartbeat.
        package static let waiting: State = "waiting"
        package static let draining: State = "draining"
        /// The node belongs to the cluster, but has no replicas yet.
        package static let joining: State = "joining"
        package static let up: State = "up"

        package static let worstFirst: [State] = [
            .failed, .down, .suspect, .degraded, .waiting, .draining, .joining, .up,
        ]
    }

    package var name: String
    /// The node's ID; 0 while the node does not belong to the cluster.
    package var id: UInt32 = 0
    package var state: State
    /// Sentences that explain the node's state or its problems.
    package var reasons: [String]
    /// The code of each entry of `reasons`.
    package var reasonCodes: [ReasonCode]?
    /// `true` when a draining node holds no replicas and is safe to stop; otherwise absent.
    package var drained: Bool?
    /// `true` if the node will be removed after its drain; otherwise absent.
    package var removing: Bool?
    /// The node's `host:port` for clients. Other nodes use `peerAddress`.
    package var address = ""
    package var peerAddress = ""
    package var zone = ""
    /// The node's share of replicas relative to other nodes.
    package var weight: Int
    /// The type in the node's configuration, such as `lmdb` or `plugin`.
    package var backend = ""
    /// The name that the backend reports, which for a plugin differs from `backend`.
    package var backendName: String?
    package var backendChange: BackendChangeDocument?
    /// `true` if a compaction would convert the data to a disk format that is smaller or faster; otherwise absent.
    package var gainsFromMigration: Bool?
    package var keys: UInt64 = 0
    package var bytesOnDisk: UInt64 = 0
    /// The part of `bytesOnDisk` that the backend can overwrite without growing its files.
    package var bytesReusable: UInt64?
    /// The disk space used by the journal and by the reserve that is kept in case the disk fills up. `bytesOnDisk` does
    /// not include it.
    package var bytesReserved: UInt64?
    /// The free space on the disk of the node's data directory.
    package var bytesFree: UInt64?
    /// The node's recent storage latencies. Absent for nodes that are down, and in the first seconds after a start.
    package var storageLatency: LatencyDocument?
    /// The number of changed keys that are still only in the journal. The backend's statistics do not include them.
    package var unflushed: UInt64?
    /// The highest cluster level that the node supports; absent for level 5.
    package var level: Int?
    package var replicas = 0
    /// The number of partitions that the node leads.
    package var leading = 0
    /// The time since the node's last heartbeat; `nil` (null) if no heartbeat has arrived since the controller started.
    @OrNull package var lastHeartbeatMsAgo: Int?
    /// The random ID of the node's data directory, in hexadecimal.
    package var incarnation = "0"
    /// The number of times that a process has opened the node's data directory.
    package var boot: UInt64 = 0
    package var version = ""
    /// The partitions of which the node has a replica; absent in `GET /nodes`.
    package var partitions: [Int]?
    /// The number of times that a replica was quarantined as corrupt since the node started. This counter and
    /// `verificationMismatches` are absent until the node detects corruption.
    package var quarantines: UInt64?
    /// The number of times that this node's versions differed from the leader's while a verified read was being
    /// confirmed. Each round of confirmation counts once.
    package var verificationMismatches: UInt64?

    /// Creates a document for a node about which nothing else is known.
    package init(name: String, state: State, findings: [HealthFinding], weight: Int) {
        self.name = name
        self.state = state
        reasons = findings.map(\.message)
        reasonCodes = findings.map(\.code)
        self.weight = weight
    }

    private enum CodingKeys: String, CodingKey {
        case name, id, state, reasons, address, zone, weight, backend, keys, replicas, leading, incarnation, boot
        case version, partitions, unflushed, level, quarantines, drained, removing
        case reasonCodes = "reason_codes"
        case verificationMismatches = "verification_mismatches"
        case peerAddress = "peer_address"
        case bytesOnDisk = "bytes_on_disk"
        case backendName = "backend_name"
        case backendChange = "backend_change"
        case gainsFromMigration = "gains_from_migration"
        case bytesReusable = "bytes_reusable"
        case bytesReserved = "bytes_reserved"
        case bytesFree = "bytes_free"
        case storageLatency = "storage_latency"
        case lastHeartbeatMsAgo = "last_heartbeat_ms_ago"
    }
}
