public import KVProtocols

/// A node's own view of its status.
public struct NodeStatus: Hashable, Sendable {
    public var name: String
    /// The node's ID; `nil` until the controller has assigned one.
    public var id: NodeID?
    public var clusterName: String
    /// The cluster's ID; `nil` while the node has no cluster map.
    package var clusterID: UInt64?
    public var mapEpoch: UInt64
    /// The backend's type in the configuration, such as `lmdb` or `plugin`.
    public var backend: String
    /// Whether the node is ready to serve. It is `false` if the node cannot make writes durable, or has not joined a
    /// cluster yet.
    public var isReady: Bool
    /// Human-readable descriptions of problems; empty if the node is healthy.
    public var reasons: [String]
    /// The stable code of each element of `reasons`, in the same order.
    public var reasonCodes: [String] = []
    /// The number of partitions that have a replica on this node.
    public var replicas: Int
    /// The number of partitions that this node leads.
    public var leading: Int
    /// The number of partitions that have a replica on this node, but no leader known to this node.
    public var leaderless: Int
    /// The number of other nodes to which this node has a link.
    public var connectedPeers: Int
    /// The number of other nodes in the cluster map.
    public var peers: Int
    public var keys: UInt64
    public var bytesOnDisk: UInt64
    public var bytesFree: UInt64
    /// The size of the write buffer: the writes that have not been flushed to the backend.
    public var overlayBytes: Int
    /// The position up to which the journal is durable.
    public var journalDurable: UInt64
    /// Counters since the start of the process. Their names consist of `a-z0-9_` and lack the `kv_` prefix.
    public var counters: [Counter]
    /// Backend-specific statistics.
    public var backendMetrics: [Counter]
    /// Metrics that can rise and fall. Their names consist of `a-z0-9_` and lack the `kv_` prefix.
    public var gauges: [Counter]
    /// The problems in `reasons` that are also available in structured form: stalls, quarantined replicas and
    /// isolation.
    package var conditions: [HealthFinding] = []
    /// The duration of the longest disk stall in progress.
    package var stallMilliseconds: UInt64 = 0
    /// The name that the backend gives itself (`BackendLabel.name`), which differs from its type only for a plugin;
    /// `nil` means the same as `backend`.
    package var backendName: String?
    /// The space in the backend's files that it can reuse; at most `bytesOnDisk`.
    package var bytesReusable: UInt64 = 0
    package var histograms: [Histogram] = []

    /// A histogram of durations since the start of the process. Its name lacks the `kv_` prefix and the unit.
    package struct Histogram: Hashable, Sendable {
        package var name: String
        package var help: String
        package var durations: DurationHistogram

        package init(name: String, help: String, durations: DurationHistogram) {
            self.name = name
            self.help = help
            self.durations = durations
        }
    }

    public struct Counter: Hashable, Sendable {
        public var name: String
        public var help: String
        public var value: UInt64

        public init(name: String, help: String, value: UInt64) {
            self.name = name
            self.help = help
            self.value = value
        }
    }

    public init(
        name: String, id: NodeID?, clusterName: String, mapEpoch: UInt64, backend: String, isReady: Bool,
        reasons: [String], replicas: Int, leading: Int, leaderless: Int, connectedPeers: Int, peers: Int,
        keys: UInt64, bytesOnDisk: UInt64, bytesFree: UInt64, overlayBytes: Int, journalDurable: UInt64,
        counters: [Counter], backendMetrics: [Counter], gauges: [Counter] = []
    ) {
        self.name = name
        self.id = id
        self.clusterName = clusterName
        self.mapEpoch = mapEpoch
        self.backend = backend
        self.isReady = isReady
        self.reasons = reasons
        self.replicas = replicas
        self.leading = leading
        self.leaderless = leaderless
        self.connectedPeers = connectedPeers
        self.peers = peers
        self.keys = keys
        self.bytesOnDisk = bytesOnDisk
        self.bytesFree = bytesFree
        self.overlayBytes = overlayBytes
        self.journalDurable = journalDurable
        self.counters = counters
        self.backendMetrics = backendMetrics
        self.gauges = gauges
    }
}
