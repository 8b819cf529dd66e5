/// The report that a node sends to the controller every `heartbeat_ms`, as JSON in the body of
/// `POST /internal/heartbeat`.
public struct Heartbeat: Hashable, Sendable, Codable {
    public var name: String
    /// 0 until the controller has given one.
    public var node: NodeID
    /// 0 until the node belongs to a cluster.
    public var cluster: UInt64
    public var incarnation: UInt64
    public var boot: UInt64
    /// The highest journal position known to be durable; only grows. One that is lower than the controller has seen
    /// from this node shows a data folder that was rolled back, even within one boot.
    public var durable: UInt64
    public var address: String
    public var peerAddress: String
    public var zone: String
    public var mapEpoch: UInt64
    public var backend: String
    public var health: Health
    public var keys: UInt64
    public var bytesOnDisk: UInt64
    /// The partitions that this node leads.
    public var leading: [Leading]
    public var version: String
    /// The node's share of replicas compared with other nodes; absent: 100.
    public var weight: Int?

    // Members since level 6 are optional: programs of level 5 send none of them.

    /// The highest level that the program knows; absent: 5.
    public var level: Int?
    /// The node's wall clock when it sent this, in milliseconds since 1970.
    public var wallMilliseconds: UInt64?
    /// CRC-32C of the map that the node has: two controllers may publish different ones of one epoch.
    public var mapChecksum: UInt32?
    /// The policy in the node's own file, which has no effect; people are notified if it differs.
    public var policy: ReplicationPolicy?
    /// The cluster's name in the node's own file. A different name is reported to people, as the node may be meant for
    /// another cluster.
    public var clusterName: String?
    /// Members of the cluster that this node can't reach at their peer address.
    public var unreachable: [NodeID]?
    /// The members whose link to this node keeps breaking.
    package var unstable: [NodeID]?
    /// The unreachable members whose names can't be resolved.
    public var unnamed: [NodeID]?
    /// Whether the node was told to stop and is handing over its leadership.
    public var isStopping: Bool?
    /// Set while the node rejects new values, because its disk is full or read-only.
    package var isFull: Bool?
    /// Folders with data that the node held before it began anew, and that have not been removed yet.
    public var setAside: [String]?
    /// When the node's certificate expires, in seconds since 1970.
    public var certificateEnd: UInt64?
    /// When the first CA in the node's `ca.crt` expires, in seconds since 1970.
    package var authorityEnd: UInt64?
    /// How long before `authorityEnd` operators are warned. Every client needs the new CA, which takes time.
    package static let authorityWarningSeconds = 90 * 86_400
    /// The node's actions that the controller has not confirmed yet.
    package var audit: [AuditRecord]?
    /// Present if the node joined with `kv node --join`.
    package var ticket: JoinTicket?
    /// See `NodeInfo.certifiedSince`. It is not sent: the receiver takes it from the connection.
    package var certificateStart: Int?
    /// Present in a secured cluster.
    package var tokens: TokenReport?
    /// The settings behind `settingsChecksum`, every few seconds. A controller on a joined node has no other source.
    package var settings: String?
    /// How many changed keys are only in the journal yet: `keys` and `bytesOnDisk` do not count them.
    public var unflushed: UInt64?
    /// Every few seconds.
    public var traffic: Traffic?
    /// The node's holdings, in reply to a `fence`.
    public var holdings: Holdings?
    /// See `NodeInfo.controlAddress`.
    package var controlAddress: String?
    /// Set while the node leads the system partition.
    package var system: Leading?
    /// The fence of a recovery whose map the node has not received yet.
    package var pendingFence: UInt64?
    /// Set from a restart until a controller has welcomed this process, or a peer has reached it at the node's address.
    package var isUnconfirmed: Bool?
    /// Set once a controller has rejected this process as a copy of a running node.
    package var isCopy: Bool?
    /// Set while a node without a map receives heartbeats from an existing cluster, or its directory belongs to one.
    package var hearsCluster: Bool?
    /// The IDs in `ClusterMap.dropped`.
    package var dropped: [NodeID]?
    /// Set while the node and its peers can commit writes to a partition, or could when they were left behind.
    package var isServing: Bool?
    /// The last boot in which one of the node's partitions had a leader.
    package var servedBoot: UInt64?
    package var leftBehind: LeftBehind?
    /// The names of nodes that claim to have dropped this one, but are not believed.
    package var dropClaimants: [String]?
    package var launch: NodeLaunch?
    /// Present until the node passes its rollout probe.
    package var rollout: Rollout?
    /// Whether the node asks to be drained, and to be removed when it stops.
    package var isLeaving: Bool?
    /// Identifies the controller settings in the node's configuration file.
    package var settingsChecksum: UInt32?
    /// `health.reasons` repeats the messages, for controllers that predate this field.
    package var conditions: [NodeCondition]?
    /// Problems that do not degrade the node. Each continues a sentence that begins with its name.
    package var notes: [String]?
    /// Absent until the node detects corruption.
    package var corruption: CorruptionReport?
    /// The latest conversion or compaction since the process started.
    package var backendChange: BackendChange?
    /// Set if a compaction would move the data to a better disk format.
    package var gainsFromMigration: Bool?
    /// The backend's own name, if it differs from the type in `backend`, as a plugin's does.
    package var backendName: String?
    /// See `BackendStatistics.bytesReusable`.
    package var bytesReusable: UInt64?
    /// The space that the journal and the reserves take, besides `bytesOnDisk`.
    package var bytesReserved: UInt64?
    /// How much moves may still add to the node's disk. Absent if that has no known size.
    package var bytesForMoves: UInt64?
    /// Covers about the last minute, and changes every few seconds.
    package var latency: LatencyReport?
    /// Absent unless requests have failed in the last seconds.
    package var failures: [FailedRequests]?
    /// The partitions in which this node follows one of `HeartbeatReply.silent`.
    package var following: [PartitionID]?

    public struct Health: Hashable, Sendable, Codable {
        /// `false` when the node's storage failed: it is then treated as failed.
        public var ok: Bool
        /// Why the node is not, or what limits it, such as a full disk, in sentences for people. A limited node is
        /// degraded: it keeps its replicas and gets no more.
        public var reasons: [String]

        public init(ok: Bool, reasons: [String] = []) {
            self.ok = ok
            self.reasons = reasons
        }
    }

    public struct Leading: Hashable, Sendable, Codable {
        public var partition: PartitionID
        public var ballot: Ballot
        /// The epoch of the membership under which it leads.
        public var epoch: UInt64
        /// Whether the leader knows every key and, in the middle of a move, the new members hold everything.
        public var synced: Bool
        /// Members that currently lag behind, as far as known; empty when all replicas are equal.
        public var lagging: [NodeID]
        /// Present while keys are compared and copied: in the middle of a move, for a member that lags, or for a new
        /// leader.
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

    /// The progress of the walk through a partition's keys.
    public struct Progress: Hashable, Sendable, Codable {
        /// The number of keys already examined.
        public var keys: UInt64
        /// The number of remaining keys, estimated from the average of the leader's partitions.
        public var keysLeft: UInt64
        /// The size of those keys, estimated from the average of the leader's records on disk.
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
        case bytesForMoves = "bytes_for_moves"
        case latency, notes, failures, following, unstable
        case system
        case isUnconfirmed = "unconfirmed"
        case isCopy = "copy"
        case hearsCluster = "hears_cluster"
        case dropped, launch
        case isServing = "serving"
        case servedBoot = "served_boot"
        case leftBehind = "left_behind"
        case dropClaimants = "drop_claimants"
        case controlAddress = "control_address"
        case pendingFence = "pending_fence"
        case settingsChecksum = "settings_checksum"
        case certificateEnd = "certificate_end"
        case authorityEnd = "authority_end"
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

/// The controller's answer to a heartbeat.
public struct HeartbeatReply: Hashable, Sendable, Codable {
    public enum Verdict: String, Hashable, Sendable, Codable {
        /// The node may continue, and adopts `map` if there is one.
        case welcome
        /// The node must take `node` and `cluster` as its new identity, drop every replica of the old one, and send
        /// another heartbeat.
        case newIdentity = "new_identity"
        /// The data folder does not belong to the cluster; `reason` says why. The node serves nothing until a person
        /// acts.
        case refused
    }

    public var verdict: Verdict
    public var reason: String
    public var cluster: UInt64
    public var node: NodeID
    /// Present when newer than the epoch in the heartbeat.
    public var map: ClusterMap?
    /// The milliseconds until the next heartbeat, when it is wanted sooner than usual because a move waits for its
    /// content.
    public var nextMilliseconds: Int?

    // Members since level 6 are optional.

    /// A random number of each controller process, which distinguishes two that answer alternately.
    public var controller: UInt64?
    /// The epoch of the controller's own map, whether or not it is in this answer.
    public var mapEpoch: UInt64?
    /// Set while a cluster is being recovered: the node must accept nothing of an epoch below this one from now on, and
    /// confirm at once that this is durable, with what it holds. 0 only asks what it holds.
    public var fence: UInt64?
    /// The cluster's tokens, if the node's differ.
    package var tokens: TokenLedger?
    /// Whether the heartbeat's audit records are in the event log.
    package var audited: Bool?
    /// The term of an embedded controller; `.zero` while it creates or recovers a cluster.
    package var ballot: Ballot?
    /// The sender has not judged the node: only `map` and `nextMilliseconds` apply.
    package var isRelay: Bool?
    /// The receiver may be a copy of a running node. It must have no peer links until its next heartbeat has ended.
    package var suspendsLinks: Bool?
    /// The receiver is a copy of a running node. The rejection lasts as long as its process.
    package var isCopy: Bool?
    /// A recovery has dropped the receiver, which has continued to serve. It must not vote again.
    package var isDropped: Bool?
    /// The rejection lasts only until the controller has heard enough other nodes to decide.
    package var isProvisional: Bool?
    /// Live members that resolve this node's name but can't reach its peer address.
    public var missedBy: [NodeID]?
    /// The members whose heartbeats are missing. They may still lead partitions, which only their peers can report.
    package var silent: [NodeID]?
    /// Whether an operator has requested that this node transfer its leadership.
    package var isYielding: Bool?
    /// The number of an operator's request to compact the backend, until a heartbeat reports a change with that ID.
    package var compaction: UInt64?
    /// Present if the heartbeat of a member had a `rollout`, or if that member is being removed.
    package var rollout: Rollout.Status?
    /// Present if the heartbeat of a member had `isLeaving`.
    package var departure: Departure?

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
