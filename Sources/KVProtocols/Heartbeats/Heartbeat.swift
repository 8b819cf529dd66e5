/// The report that a node sends to the controller every `heartbeat_ms`, as JSON in the body of
/// `POST /internal/heartbeat`.
public struct Heartbeat: Hashable, Sendable, Codable {
    public var name: String
    /// The node's ID; 0 until the controller has assigned one.
    public var node: NodeID
    /// The cluster ID; 0 until the node belongs to a cluster.
    public var cluster: UInt64
    /// The random ID of the node's data directory (`NodeIdentity.incarnation`).
    public var incarnation: UInt64
    /// The number of times that a process has opened the data directory (`NodeIdentity.boot`).
    public var boot: UInt64
    /// The highest journal position that is known to be durable. The position only increases. If it is lower than one
    /// that the controller has already seen from this node, the data directory has been rolled back. This check works
    /// even if the node has not restarted.
    public var durable: UInt64
    public var address: String
    public var peerAddress: String
    public var zone: String
    public var mapEpoch: UInt64
    /// The backend's `type` in the node's configuration file.
    public var backend: String
    public var health: Health
    public var keys: UInt64
    public var bytesOnDisk: UInt64
    /// The partitions that this node leads.
    public var leading: [Leading]
    /// The release of the node's binary.
    public var version: String
    /// The node's share of replicas relative to other nodes. Defaults to 100 if absent.
    public var weight: Int?

    // Fields added in level 6 or later are optional, because level 5 binaries do not send them.

    /// The highest cluster level that the node's binary supports. Defaults to 5 if absent.
    public var level: Int?
    /// The node's wall clock time when it sent this heartbeat, in milliseconds since 1970.
    public var wallMilliseconds: UInt64?
    /// The CRC-32C of the node's map. The epoch alone is not enough, because two controllers may publish different maps
    /// with the same epoch.
    public var mapChecksum: UInt32?
    /// The policy in the node's configuration file. It has no effect, but operators are notified if it matches neither
    /// the cluster's policy nor the controller's configuration.
    public var policy: ReplicationPolicy?
    /// The cluster name in the node's configuration file. A mismatch is reported to operators, because the node may be
    /// meant for another cluster.
    public var clusterName: String?
    /// The peers that this node cannot reach at their peer addresses.
    public var unreachable: [NodeID]?
    /// The peers whose link to this node disconnects repeatedly.
    package var unstable: [NodeID]?
    /// The unreachable peers whose host names cannot be resolved.
    public var unnamed: [NodeID]?
    /// Whether the node is shutting down and transferring its leadership.
    public var isStopping: Bool?
    /// Set while the node rejects new values, because its disk is full or read-only.
    package var isFull: Bool?
    /// The directories into which the node moved its old data before it restarted with an empty store. Each is listed
    /// until it is deleted.
    public var setAside: [String]?
    /// When the node's certificate expires, in seconds since 1970.
    public var certificateEnd: UInt64?
    /// When the first CA in the node's `ca.crt` expires, in seconds since 1970.
    package var caExpiry: UInt64?
    /// How long before `caExpiry` operators are warned. Distributing a new CA to every client takes time.
    package static let caWarningSeconds = 90 * 86_400
    /// The node's audit records that the controller has not acknowledged yet.
    package var audit: [AuditRecord]?
    /// The join ticket, if the node joined with `kv node --join`.
    package var ticket: JoinTicket?
    /// When the node's certificate was issued; see `NodeInfo.certifiedSince`. This field is not sent: the receiver
    /// takes it from the TLS certificate of the connection.
    package var certificateStart: Int?
    /// The state of the node's copy of the cluster's access tokens. Present in a secured cluster.
    package var tokens: TokenReport?
    /// The controller settings in the node's configuration file, as JSON, sent every few seconds. `settingsChecksum` is
    /// their checksum. A controller needs them from other nodes if its own node was added with `kv node --join`,
    /// because such a node has no configured settings.
    package var settings: String?
    /// The number of changed keys that are still only in the journal. `keys` and `bytesOnDisk` do not include them.
    public var unflushed: UInt64?
    /// Request statistics, sent every few seconds.
    public var traffic: Traffic?
    /// The node's map and the state of its replicas, sent in response to `HeartbeatReply.fence`.
    public var holdings: Holdings?
    /// See `NodeInfo.controlAddress`.
    package var controlAddress: String?
    /// The node's leadership of the system partition, if it is the leader.
    package var system: Leading?
    /// The fence epoch of a recovery (`HeartbeatReply.fence`), while the node has not yet received the map that results
    /// from that recovery.
    package var pendingFence: UInt64?
    /// Set after a restart, until this process is confirmed to be the node itself and not a copy: a controller has
    /// accepted it, or a peer has reached it at the node's address.
    package var isUnconfirmed: Bool?
    /// Set once a controller has rejected this process because it runs on a copy of a running node's data directory.
    package var isCopy: Bool?
    /// Set while the node has no map, but has evidence that a cluster already exists: it receives that cluster's
    /// heartbeats, or its data directory belongs to that cluster.
    package var hasDetectedCluster: Bool?
    /// The IDs of the nodes that recoveries have dropped, according to this node's `ClusterMap.dropped`.
    package var dropped: [NodeID]?
    /// Set while at least one of the node's partitions has a leader and a connected write quorum, and so can commit
    /// writes. Once a recovery has dropped the node, this field reports `LeftBehind.wasServing` instead.
    package var isServing: Bool?
    /// The value of `boot` when one of the node's partitions last had a leader.
    package var servedBoot: UInt64?
    /// The node's evidence that a recovery has dropped it, if any.
    package var leftBehind: LeftBehind?
    /// The names of untrusted nodes that claim that a recovery has dropped this node.
    package var dropClaimants: [String]?
    /// The node's data directory and command line.
    package var launch: NodeLaunch?
    /// Asks the controller whether a rolling restart may continue. Present until the node's `/readyz/rollout` probe
    /// succeeds.
    package var rollout: RolloutQuery?
    /// Whether the node requests to be drained, and to be removed when it stops.
    package var isLeaving: Bool?
    /// The checksum of the controller settings in the node's configuration file.
    package var settingsChecksum: UInt32?
    /// The node's partial failures.
    package var conditions: [HealthFinding]?
    /// Problems that do not degrade the node. Each note completes a sentence that begins with the node's name.
    package var notes: [String]?
    /// The request size limits in the node's configuration. Absent before 0.6.0.
    package var limits: RequestSizeLimits?
    /// The corruption that the node has detected, if any.
    package var corruption: CorruptionReport?
    /// The latest conversion or compaction since the process started.
    package var backendChange: BackendChange?
    /// Set if a compaction would convert the data to a better disk format.
    package var gainsFromMigration: Bool?
    /// The name that the backend reports, if that differs from the configured type in `backend`, as it does for a
    /// plugin.
    package var backendName: String?
    /// See `BackendStatistics.bytesReusable`.
    package var bytesReusable: UInt64?
    /// The disk space that the node uses in addition to `bytesOnDisk`: its journal, and the space that it holds in
    /// reserve in case the disk fills up.
    package var bytesReserved: UInt64?
    /// The free space on the data directory's disk. Absent before 0.6.0, and if the backend has no files.
    package var bytesFree: UInt64?
    /// The disk space that is still available for incoming replicas. Absent if the disk's size is unknown.
    package var bytesForMoves: UInt64?
    /// Storage latencies over about the last minute, updated every few seconds.
    package var latency: LatencyReport?
    /// The node's failed requests, grouped into series by cause. Absent unless requests have failed in the last few
    /// seconds.
    package var failures: [FailedRequests]?
    /// The partitions in which this node follows a leader whose heartbeats the controller is missing
    /// (`HeartbeatReply.silent`).
    package var following: [PartitionID]?
    /// The node's recent and current periods without some replicas, oldest first.
    package var absences: [Absence]?
    /// Present if the node offers to keep a copy of the traffic history. Not empty while the node returns its copy to
    /// a new controller.
    package var history: [TrafficSample]?

    public struct Health: Hashable, Sendable, Codable {
        /// `false` if the node's storage has failed. The node is then treated as failed.
        public var ok: Bool
        /// Human-readable sentences that explain why the node has failed or is limited, for example by a full disk. A
        /// limited node is degraded: it keeps its replicas but receives no new ones.
        public var reasons: [String]
        /// The typed form of `reasons`; see `Heartbeat.findings`.
        package internal(set) var findings: [HealthFinding]?

        public init(ok: Bool, reasons: [String] = []) {
            self.ok = ok
            self.reasons = reasons
        }
    }

    /// The state of one partition that the node leads.
    public struct Leading: Hashable, Sendable, Codable {
        public var partition: PartitionID
        public var ballot: Ballot
        /// The epoch of the membership in which the node is the leader.
        public var epoch: UInt64
        /// Whether the leader knows the chosen record of every key and, during a move, the new members have all
        /// records.
        public var synced: Bool
        /// The members that are known to be lagging; empty if all replicas are equal.
        public var lagging: [NodeID]
        /// The leader's progress. Present while the leader compares and copies keys: during a move, while it repairs a
        /// lagging member, or after an election.
        public var progress: Progress?

        public init(
            partition: PartitionID, ballot: Ballot, epoch: UInt64, synced: Bool, lagging: [NodeID],
            progress: Progress? = nil
        ) {
            self.partition = partition
            self.ballot = ballot
            self.epoch = epoch
            self.synced = synced
            self.lagging = lagging
            self.progress = progress
        }
    }

    /// The leader's progress in comparing and copying a partition's keys.
    public struct Progress: Hashable, Sendable, Codable {
        /// The number of keys already examined.
        public var keys: UInt64
        /// The number of remaining keys, estimated from the average number of keys in the leader's partitions.
        public var keysLeft: UInt64
        /// The size of the examined keys, estimated from the average on-disk size of the leader's records.
        public var bytes: UInt64
        public var bytesLeft: UInt64

        public init(keys: UInt64, keysLeft: UInt64, bytes: UInt64, bytesLeft: UInt64) {
            self.keys = keys
            self.keysLeft = keysLeft
            self.bytes = bytes
            self.bytesLeft = bytesLeft
        }

        private enum CodingKeys: String, CodingKey {
            case keys, bytes
            case keysLeft = "keys_left"
            case bytesLeft = "bytes_left"
        }
    }

    public init(
        name: String, node: NodeID, cluster: UInt64, incarnation: UInt64, boot: UInt64, durable: UInt64,
        address: String, peerAddress: String, zone: String, mapEpoch: UInt64, backend: String, health: Health,
        keys: UInt64, bytesOnDisk: UInt64, leading: [Leading], version: String, weight: Int? = nil, level: Int? = nil,
        wallMilliseconds: UInt64? = nil, policy: ReplicationPolicy? = nil
    ) {
        self.name = name
        self.node = node
        self.cluster = cluster
        self.incarnation = incarnation
        self.boot = boot
        self.durable = durable
        self.address = address
        self.peerAddress = peerAddress
        self.zone = zone
        self.mapEpoch = mapEpoch
        self.backend = backend
        self.health = health
        self.keys = keys
        self.bytesOnDisk = bytesOnDisk
        self.leading = leading
        self.version = version
        self.weight = weight
        self.level = level
        self.wallMilliseconds = wallMilliseconds
        self.policy = policy
    }

    private enum CodingKeys: String, CodingKey {
        case name, node, cluster, incarnation, boot, durable, address, zone, backend, health, keys, leading, version
        case weight, level, policy, unreachable, unnamed, holdings, traffic, unflushed, conditions, corruption
        case clusterName = "cluster_name"
        case setAside = "set_aside"
        case backendChange = "backend_change"
        case gainsFromMigration = "gains_from_migration"
        case backendName = "backend_name"
        case bytesReusable = "bytes_reusable"
        case bytesReserved = "bytes_reserved"
        case bytesFree = "bytes_free"
        case bytesForMoves = "bytes_for_moves"
        case latency, notes, failures, following, unstable, limits, absences, history
        case system
        case isUnconfirmed = "unconfirmed"
        case isCopy = "copy"
        case hasDetectedCluster = "hears_cluster"
        case dropped, launch
        case isServing = "serving"
        case servedBoot = "served_boot"
        case leftBehind = "left_behind"
        case dropClaimants = "drop_claimants"
        case controlAddress = "control_address"
        case pendingFence = "pending_fence"
        case settingsChecksum = "settings_checksum"
        case certificateEnd = "certificate_end"
        case caExpiry = "authority_end"
        case ticket, tokens, settings, audit, rollout
        case wallMilliseconds = "wall_ms"
        case mapChecksum = "map_checksum"
        case isStopping = "stopping"
        case isLeaving = "leaving"
        case isFull = "full"
        case peerAddress = "peer_address"
        case mapEpoch = "map_epoch"
        case bytesOnDisk = "bytes_on_disk"
    }
}

/// The controller's response to a heartbeat.
public struct HeartbeatReply: Hashable, Sendable, Codable {
    /// Whether the controller accepts the node.
    public enum Verdict: String, Hashable, Sendable, Codable {
        /// The node may continue, and adopts `map` if there is one.
        case welcome
        /// The node must adopt `node` and `cluster` as its new identity, drop all replicas of its old identity, and
        /// send another heartbeat.
        case newIdentity = "new_identity"
        /// The data directory does not belong to the cluster, as `reason` explains. The node serves no requests until
        /// an operator intervenes.
        case refused
    }

    public var verdict: Verdict
    public var reason: String
    public var cluster: UInt64
    public var node: NodeID
    /// The cluster map, if it is newer than the epoch in the heartbeat.
    public var map: ClusterMap?
    /// The delay until the next heartbeat, in milliseconds. Present if the controller needs that heartbeat sooner than
    /// usual, for example because a move is waiting for it.
    public var nextMilliseconds: Int?

    // Fields added in level 6 or later are optional.

    /// A random ID of the controller process. If the ID alternates between replies, the node knows that two controllers
    /// are responding.
    public var controller: UInt64?
    /// The epoch of the controller's own map, whether or not this reply includes the map.
    public var mapEpoch: UInt64?
    /// The fence epoch of a disaster recovery in progress. From now on, the node must accept nothing from an epoch
    /// below the fence. The node must make the fence durable, and confirm this immediately by sending its map and
    /// replica states (`Holdings`). A fence of 0 only requests that report.
    public var fence: UInt64?
    /// The cluster's access tokens, if the node's copy differs.
    package var tokens: TokenLedger?
    /// Whether the heartbeat's audit records are in the event log.
    package var audited: Bool?
    /// The ballot under which an embedded controller leads the system partition; `.zero` while that controller creates
    /// or recovers a cluster.
    package var ballot: Ballot?
    /// Set if the reply neither accepts nor rejects the node, regardless of `verdict`: the reply's sender only relays a
    /// map, or postpones its decision. Only `map`, `nextMilliseconds` and `suspendsLinks` apply.
    package var isRelay: Bool?
    /// Set if the node may be a copy, which means that it runs on a copy of a running node's data directory. The node
    /// must keep its peer links closed until its next heartbeat has completed or failed.
    package var suspendsLinks: Bool?
    /// Set if the node is rejected because it runs on a copy of a running node's data directory. The rejection lasts
    /// until the rejected process exits.
    package var isCopy: Bool?
    /// Set if the node has continued to serve after a recovery dropped it. The node must not vote again.
    package var isDropped: Bool?
    /// Set if the rejection lasts only until the controller has received heartbeats from enough other nodes to decide.
    package var isProvisional: Bool?
    /// The live peers that can resolve this node's host name, but cannot reach its peer address.
    public var missedBy: [NodeID]?
    /// The nodes whose heartbeats the controller is not receiving. They may still lead partitions, which only their
    /// followers can then report (`Heartbeat.following`).
    package var silent: [NodeID]?
    /// Whether an operator has requested that this node transfer its leadership.
    package var isYielding: Bool?
    /// The ID of an operator's request to compact the backend. Present until a heartbeat reports a `BackendChange` with
    /// that ID.
    package var compaction: UInt64?
    /// Whether a rolling restart may continue. Present if the controller has accepted the node, and either the
    /// heartbeat had a `rollout` or the node is being removed.
    package var rollout: RolloutQuery.Status?
    /// The response to a request to leave. Present if the controller has accepted the node and the heartbeat had
    /// `isLeaving`.
    package var departure: Departure?
    /// The partitions that a recovery has lost, until they are restored.
    package var lostPartitions: [Int]?
    /// The time of that recovery, in milliseconds since 1970.
    package var lostAt: Int?
    /// The samples that the node's copy of the traffic history lacks.
    package var history: [TrafficSample]?

    public init(
        verdict: Verdict, reason: String = "", cluster: UInt64, node: NodeID, map: ClusterMap? = nil,
        nextMilliseconds: Int? = nil
    ) {
        self.verdict = verdict
        self.reason = reason
        self.cluster = cluster
        self.node = node
        self.map = map
        self.nextMilliseconds = nextMilliseconds
    }
}
