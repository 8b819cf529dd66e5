public import KVProtocols

/// The part of the configuration file about the cluster on which the controller acts.
public struct ControllerSettings: Hashable, Sendable {
    /// The cluster's name; free text for people.
    public var cluster: String
    /// A power of two from 1 to 16384. It applies when the cluster is created; later the stored number counts.
    public var partitions: Int
    /// It applies when the cluster is created; later the stored policy counts.
    public var policy: ReplicationPolicy
    /// The names of the nodes in the order in which the first map places them. Empty: any name may join.
    public var nodes: [String]
    /// The URLs for clients by node name, where they differ from the advertised address.
    package var publicURLs: [String: String] = [:]
    /// How often nodes send a heartbeat.
    public var heartbeatMilliseconds: Int
    /// Silence after which a node is down.
    public var failAfterMilliseconds: Int
    /// How long a node is down before its replicas go to others.
    public var replaceAfterMilliseconds: Int
    /// How long the first map waits for configured nodes that are missing.
    public var bootstrapWaitMilliseconds: Int
    /// How many partitions may be in the middle of a move at once.
    public var movesInFlight: Int
    /// The maximum number of those moves in which one node receives a copy, and in which it sends them.
    public var movesPerNode: Int
    /// The configuration that joining nodes start from. The controller does not interpret it.
    package var joinTemplate = ""
    /// Whether a controller without a map may create one.
    package var allowsBootstrap: Bool = true
    /// Whether the data directory is known to belong to an existing cluster, so that not even `kv bootstrap` applies.
    package var expectsCluster = false
    /// Whether other machines can reach the nodes, which tells a production cluster from a local one.
    package var isNetworked = false
    /// For the URLs in advice.
    package var isSecured = false
    /// The `host:port` of the separate controller, or else of the first node's control port.
    package var firstControlAddress = ""
    /// Whether no other cluster can have had these nodes, as in a test on ports that were just reserved. The founder
    /// then need not wait for the heartbeats of one.
    package var hasNoPredecessor = false
    /// See `ClusterView.isolatesZones`.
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

    /// The maximum number of different nodes in the registry, which bounds it against any number of claimants.
    static let maximumNodes = 256
}

/// Where a controller runs, and for what.
enum ControllerMode: Hashable, Sendable {
    /// In its own process, with its state in a data directory.
    case separate
    /// In the leader of the system partition.
    case embedded(node: String)
    /// In the first node, until the first map exists.
    case founding
    /// In any node while the system partition has no leader. It can only recover the cluster.
    case standIn
}
