/// The state that the controller publishes: every partition's membership, the nodes, the policy. A newer epoch replaces
/// an older one, whichever node it comes from.
public struct ClusterMap: Hashable, Sendable, Codable {
    /// Drawn at random when the cluster was created.
    public var cluster: UInt64
    public var name: String
    /// Only grows.
    public var epoch: UInt64
    /// The wanted number of copies, and the quorums for new memberships.
    public var policy: ReplicationPolicy
    /// The policy for memberships without quorum sizes of their own, which are older than level 6. `nil`: `policy`.
    public var formerPolicy: ReplicationPolicy?
    /// See `ClusterLevel`. Only grows.
    public var level: Int
    /// In order of node id. Removed nodes are absent.
    public var nodes: [NodeInfo]
    /// Entry i belongs to partition i; the count is a power of two fixed for the life of the cluster.
    public var partitions: [Membership]
    /// The membership of the system partition; `nil` with a separate controller.
    package var system: Membership?
    /// The controller's encoded state, only in a map that creates the system partition.
    package var seed: String?
    /// The nodes that recoveries have continued without, until their names have returned or were removed.
    package var dropped: [NodeInfo]?

    public init(
        cluster: UInt64, name: String, epoch: UInt64, policy: ReplicationPolicy, nodes: [NodeInfo],
        partitions: [Membership], level: Int = ClusterLevel.oldest, formerPolicy: ReplicationPolicy? = nil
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
        level = try container.decodeIfPresent(Int.self, forKey: .level) ?? ClusterLevel.oldest
        formerPolicy = try container.decodeIfPresent(ReplicationPolicy.self, forKey: .formerPolicy)
        system = try container.decodeIfPresent(Membership.self, forKey: .system)
        seed = try container.decodeIfPresent(String.self, forKey: .seed)
        dropped = try container.decodeIfPresent([NodeInfo].self, forKey: .dropped)
    }

    /// For a map of level 5, exactly the bytes that programs of that level write: later members are omitted.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(cluster, forKey: .cluster)
        try container.encode(name, forKey: .name)
        try container.encode(epoch, forKey: .epoch)
        try container.encode(policy, forKey: .policy)
        try container.encode(nodes, forKey: .nodes)
        try container.encode(partitions, forKey: .partitions)
        if level > ClusterLevel.oldest { try container.encode(level, forKey: .level) }
        try container.encodeIfPresent(formerPolicy, forKey: .formerPolicy)
        try container.encodeIfPresent(system, forKey: .system)
        try container.encodeIfPresent(seed, forKey: .seed)
        try container.encodeIfPresent(dropped, forKey: .dropped)
    }

    /// The policy that counts in memberships without quorum sizes of their own.
    public var unsizedPolicy: ReplicationPolicy { formerPolicy ?? policy }

    public func node(_ id: NodeID) -> NodeInfo? { nodes.first { $0.id == id } }
    public func node(named name: String) -> NodeInfo? { nodes.first { $0.name == name } }

    public func partition(of key: Key) -> PartitionID { key.partition(of: partitions.count) }
}

/// A node as the cluster knows it: its addresses, and the minimum that it must show to be accepted.
public struct NodeInfo: Hashable, Sendable, Codable {
    public var id: NodeID
    public var name: String
    /// `host:port` at which clients and the controller reach its HTTP server.
    public var address: String
    /// `host:port` at which peers reach it.
    public var peerAddress: String
    public var incarnation: UInt64
    /// The boot counter that the controller has seen; a peer that shows a lower one was rolled back.
    public var boot: UInt64
    /// Replicas of a partition are kept in different zones where there are enough. Empty: a zone of its own.
    public var zone: String
    /// Whether the node's replicas are being moved away.
    public var isDraining: Bool
    /// `host:port` of its admin API, if it can run the embedded controller.
    package var controlAddress: String?
    /// Certificates for this name that were issued earlier belong to a removed node or an unused invitation. In seconds
    /// since 1970. A date, unlike a fingerprint, admits renewed certificates without the controller.
    package var certifiedSince: Int?
    /// Absent for a node of a release before 0.5.0.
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
