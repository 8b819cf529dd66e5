public import KVProtocols

/// The cluster settings from the configuration file that the controller uses.
public struct ControllerSettings: Hashable, Sendable {
    /// The cluster's display name, which is free text.
    public var cluster: String
    /// The number of partitions: a power of two from 1 to 16384. It applies when the cluster is created. Afterwards,
    /// the stored number takes precedence.
    public var partitions: Int
    /// The replication policy with which the cluster is created. Afterwards, the stored policy takes precedence.
    public var policy: ReplicationPolicy
    /// The names of the nodes, in the order in which the first map places them. If it is empty, any name may join.
    public var nodes: [String]
    /// The URLs for clients by node name, where they differ from the advertised address.
    package var publicURLs: [String: String] = [:]
    /// How often nodes send a heartbeat.
    public var heartbeatMilliseconds: Int
    /// The time without a heartbeat after which a node counts as down.
    public var failAfterMilliseconds: Int
    /// How long a node must be down before its replicas are rebuilt on other nodes.
    public var replaceAfterMilliseconds: Int
    /// How long the controller waits for missing configured nodes before it creates the first cluster map without them.
    public var bootstrapWaitMilliseconds: Int
    /// The maximum number of partitions that move concurrently.
    public var movesInFlight: Int
    /// The maximum number of concurrent moves in which one node receives a replica. The same limit applies to the moves
    /// in which a node sends one.
    public var movesPerNode: Int
    /// The configuration that joining nodes start from. The controller does not interpret it.
    package var joinTemplate = ""
    /// Whether a controller without a map may create one.
    package var allowsBootstrap: Bool = true
    /// Whether the data directory is known to belong to an existing cluster. If so, not even `kv bootstrap` creates a
    /// new cluster.
    package var expectsCluster = false
    /// Whether the cluster uses TLS, so that the URLs in the controller's advice to the operator start with `https`.
    package var usesTLS = false
    /// The `host:port` of the separate controller if there is one, and otherwise of the first node's control port.
    package var firstControlAddress = ""
    /// Whether it is certain that these nodes never belonged to an earlier cluster, as in a test on ports that were
    /// just reserved. The node that creates the cluster then need not wait for heartbeats from an earlier cluster.
    package var hasNoEarlierCluster = false
    /// Whether the configuration requests that no two replicas of a partition share a zone. `ClusterView.isolatesZones`
    /// tells whether that is in effect.
    package var isolatesZones: Bool = false
    var mode = ControllerMode.separate

    public init(
        cluster: String, partitions: Int = 64, policy: ReplicationPolicy = .standard, nodes: [String],
        heartbeatMilliseconds: Int = 500, failAfterMilliseconds: Int = 3000, replaceAfterMilliseconds: Int = 5000,
        bootstrapWaitMilliseconds: Int = 10_000, movesInFlight: Int = 8,
        movesPerNode: Int = 4
    ) {
        self.cluster = cluster
        self.partitions = partitions
        self.policy = policy
        self.nodes = nodes
        self.heartbeatMilliseconds = heartbeatMilliseconds
        self.failAfterMilliseconds = failAfterMilliseconds
        self.replaceAfterMilliseconds = replaceAfterMilliseconds
        self.bootstrapWaitMilliseconds = bootstrapWaitMilliseconds
        self.movesInFlight = movesInFlight
        self.movesPerNode = movesPerNode
    }

    /// The maximum number of node records that the controller keeps, however many processes try to join.
    static let maximumNodes = 256
}

/// Where a controller runs, and for what purpose.
enum ControllerMode: Hashable, Sendable {
    /// In its own process, with its state in a data directory.
    case separate
    /// In the node that leads the system partition, the replicated partition that stores the controller's state.
    case embedded(node: String)
    /// In the first configured node, to create the cluster. This mode ends when the first map exists.
    case founding
    /// While no controller is available, as when the system partition has no leader. This mode only reports the
    /// cluster's status (`Standby`) or recovers the cluster.
    case standby
}
