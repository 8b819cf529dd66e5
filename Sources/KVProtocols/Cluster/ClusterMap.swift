/// The state that the controller publishes: each partition's membership, the nodes and the replication policy. A map
/// with a higher epoch replaces an older map, regardless of which node it comes from.
public struct ClusterMap: Hashable, Sendable, Codable {
    /// The cluster ID, chosen at random when the cluster is created.
    public var cluster: UInt64
    public var name: String
    /// The map's version, which only increases.
    public var epoch: UInt64
    /// The desired replication factor, and the quorum sizes for new memberships.
    public var policy: ReplicationPolicy
    /// The policy for memberships that predate cluster level 6, and so have no quorum sizes of their own. If `nil`,
    /// `policy` applies.
    public var formerPolicy: ReplicationPolicy?
    /// The cluster level, which only increases. See `ClusterLevel`.
    public var level: Int
    /// The cluster's nodes, sorted by ID. Removed nodes are not listed.
    public var nodes: [NodeInfo]
    /// The membership of each partition, indexed by partition number. The count is a power of two, and is fixed for the
    /// life of the cluster.
    public var partitions: [Membership]
    /// The membership of the system partition, which stores the embedded controller's state; `nil` with a separate
    /// controller.
    package var system: Membership?
    /// The controller's encoded initial state. Present only in a map that creates the system partition.
    package var seed: String?
    /// The nodes that a disaster recovery (`kv recover`) has excluded from the cluster. A node stays listed until a
    /// node with that name rejoins, or the name is removed from the cluster.
    package var dropped: [NodeInfo]?

    public init(
        cluster: UInt64, name: String, epoch: UInt64, policy: ReplicationPolicy, nodes: [NodeInfo],
        partitions: [Membership], level: Int = ClusterLevel.oldestStored, formerPolicy: ReplicationPolicy? = nil
    ) {
        self.cluster = cluster
        self.name = name
        self.epoch = epoch
        self.policy = policy
        self.nodes = nodes
        self.partitions = partitions
        self.level = level
        self.formerPolicy = formerPolicy
    }

    private enum CodingKeys: String, CodingKey {
        case cluster, name, epoch, policy, nodes, partitions, level, system, seed, dropped
        case formerPolicy = "former_policy"
    }

    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        cluster = try container.decode(UInt64.self, forKey: .cluster)
        name = try container.decode(String.self, forKey: .name)
        epoch = try container.decode(UInt64.self, forKey: .epoch)
        policy = try container.decode(ReplicationPolicy.self, forKey: .policy)
        nodes = try container.decode([NodeInfo].self, forKey: .nodes)
        partitions = try container.decode([Membership].self, forKey: .partitions)
        level = try container.decodeIfPresent(Int.self, forKey: .level) ?? ClusterLevel.oldestStored
        formerPolicy = try container.decodeIfPresent(ReplicationPolicy.self, forKey: .formerPolicy)
        system = try container.decodeIfPresent(Membership.self, forKey: .system)
        seed = try container.decodeIfPresent(String.self, forKey: .seed)
        dropped = try container.decodeIfPresent([NodeInfo].self, forKey: .dropped)
    }

    /// A level 5 map encodes to exactly the bytes that level 5 binaries write, because newer fields are omitted.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(cluster, forKey: .cluster)
        try container.encode(name, forKey: .name)
        try container.encode(epoch, forKey: .epoch)
        try container.encode(policy, forKey: .policy)
        try container.encode(nodes, forKey: .nodes)
        try container.encode(partitions, forKey: .partitions)
        if level > ClusterLevel.oldestStored { try container.encode(level, forKey: .level) }
        try container.encodeIfPresent(formerPolicy, forKey: .formerPolicy)
        try container.encodeIfPresent(system, forKey: .system)
        try container.encodeIfPresent(seed, forKey: .seed)
        try container.encodeIfPresent(dropped, forKey: .dropped)
    }

    /// The policy that supplies the quorum sizes for memberships that have none of their own (see
    /// `Membership.isSized`).
    public var unsizedPolicy: ReplicationPolicy { formerPolicy ?? policy }

    public func node(_ id: NodeID) -> NodeInfo? { nodes.first { $0.id == id } }
    public func node(named name: String) -> NodeInfo? { nodes.first { $0.name == name } }

    public func partition(of key: Key) -> PartitionID { key.partition(of: partitions.count) }
}

/// A node's entry in the cluster map: its addresses, and the identity that it must present to be accepted.
public struct NodeInfo: Hashable, Sendable, Codable {
    public var id: NodeID
    public var name: String
    /// The `host:port` at which clients and the controller reach the node's HTTP server.
    public var address: String
    /// The `host:port` at which peers reach the node.
    public var peerAddress: String
    /// The random ID of the node's data directory (`NodeIdentity.incarnation`).
    public var incarnation: UInt64
    /// The last boot counter (`NodeIdentity.boot`) that the controller has seen. If the node presents a lower counter,
    /// its data directory has been rolled back.
    public var boot: UInt64
    /// The node's failure domain. A partition's replicas are placed in different zones if there are enough zones. If
    /// empty, the node is in a zone of its own.
    public var zone: String
    /// Whether the node's replicas are being moved away.
    public var isDraining: Bool
    /// The `host:port` of the node's admin API, if it can run the embedded controller.
    package var controlAddress: String?
    /// The earliest valid issue time for this node's certificates, in seconds since 1970. An earlier certificate for
    /// this name belongs to a removed node or an unused invitation. The map stores this time instead of a certificate's
    /// fingerprint, so that a renewed certificate is accepted without involving the controller.
    package var certifiedSince: Int?
    /// The node's data directory and command line. Absent for releases before 0.5.0.
    package var launch: NodeLaunch?

    public init(
        id: NodeID, name: String, address: String, peerAddress: String, incarnation: UInt64, boot: UInt64,
        zone: String = "", isDraining: Bool = false
    ) {
        self.id = id
        self.name = name
        self.address = address
        self.peerAddress = peerAddress
        self.incarnation = incarnation
        self.boot = boot
        self.zone = zone
        self.isDraining = isDraining
    }

    private enum CodingKeys: String, CodingKey {
        case id, name, address, incarnation, boot, zone, launch
        case peerAddress = "peer_address"
        case isDraining = "draining"
        case controlAddress = "control_address"
        case certifiedSince = "certified_since"
    }
}
