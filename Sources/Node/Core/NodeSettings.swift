public import KVProtocols
public import KVReplication

/// The settings of a node, mostly from the configuration file.
public struct NodeSettings: Sendable {
    public var name: String
    public var clusterName: String
    public var policy: ReplicationPolicy
    /// The number of partitions in the cluster.
    public var partitions: Int
    /// The `host:port` at which clients reach this node, as advertised to others.
    public var address: String
    /// The `host:port` at which other nodes reach this node, as advertised to others.
    public var peerAddress: String
    /// `host:port` of the admin API, if this node can run the embedded controller.
    package var controlAddress: String?
    /// A checksum of the settings, which heartbeats carry: see `Heartbeat.settingsChecksum`.
    package var settingsChecksum: UInt32?
    /// How the node was started. If the node goes down, the advice to the operator uses this to show the commands to
    /// run.
    package var launch: NodeLaunch?
    public var zone: String
    /// The setting `isolate_zones`, which keeps two replicas of a partition out of one zone. If it is set, this node
    /// assumes that the other nodes of its zone run on the same machine.
    package var isolatesZones: Bool = false
    /// The node's share of replicas relative to other nodes; `nil` selects the default weight.
    public var weight: Int?
    /// The backend's type, for display.
    public var backend: String
    /// Returns the backend in use, and takes precedence over `backend`. Called on any thread for each heartbeat and
    /// status; it must not block.
    package var currentBackend: (@Sendable () -> BackendLabel)?
    public var heartbeatMilliseconds: UInt64
    public var maximumValueLength: Int
    /// The maximum number of client operations that are queued or running. Further ones are rejected as overloaded.
    public var maximumOperations: Int
    /// The version of the software.
    public var version: String
    /// The settings of the partitions' replication state machines.
    public var machine: MachineSettings
    /// Whether this node, as the leader, has a second replica confirm the versions that an operation's outcome depends
    /// on.
    public var verifiesReads = true
    /// The memory for the queues of all backup scans, in bytes.
    package var maximumTotalBackupQueueBytes = 512 << 20
    /// Creates the application, such as a Redis database, that runs on a partition while this node is its leader.
    package var makeApplication: (@Sendable (any ApplicationHost) -> any PartitionApplication)?

    public init(
        name: String, clusterName: String, policy: ReplicationPolicy, partitions: Int, address: String,
        peerAddress: String, zone: String, weight: Int? = nil, backend: String, heartbeatMilliseconds: UInt64 = 500,
        maximumValueLength: Int = 1 << 20, maximumOperations: Int = 20_000, version: String,
        machine: MachineSettings? = nil
    ) {
        self.name = name
        self.clusterName = clusterName
        self.policy = policy
        self.partitions = partitions
        self.address = address
        self.peerAddress = peerAddress
        self.zone = zone
        self.weight = weight
        self.backend = backend
        self.heartbeatMilliseconds = heartbeatMilliseconds
        self.maximumValueLength = maximumValueLength
        self.maximumOperations = maximumOperations
        self.version = version
        self.machine = machine ?? MachineSettings(partitions: partitions)
    }

    var backendLabel: BackendLabel { currentBackend?() ?? BackendLabel(type: backend) }

    /// The seed of the hash function for partition digests. It is the same on every node of a cluster, and is known
    /// before the cluster ID is.
    public var digestSeed: UInt64 {
        clusterName.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
    }
}

/// The link to the controller: one call per heartbeat.
public protocol ControllerLink: Sendable {
    /// Sends a heartbeat, and returns the controller's reply.
    /// - Throws: if the controller is unreachable or does not respond in time. The node keeps serving without the
    ///   controller.
    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply
}
