import KVProtocols

/// The controller's durable state, apart from the map and the events.
struct ControllerState: Hashable, Sendable, Codable {
    /// The data directory format that binaries of cluster level 5 read and write.
    static let oldestFormat = 1

    /// The data directory format for a cluster level. From level 6 on, the format equals the level, so that an
    /// older binary rejects the data directory.
    static func format(level: Int) -> Int { level > ClusterLevel.oldestStored ? level : oldestFormat }

    var format = ControllerState.oldestFormat
    var cluster: UInt64
    var name: String
    /// The ID for the next new member. It only increases, and is stored before an ID is assigned.
    var nextNode: UInt32 = 1
    /// The shared settings of an embedded controller. They take precedence over the configuration file.
    var settings: SharedSettings?
    /// The node records, in order of first contact.
    var nodes: [NodeRecord] = []
    /// Removed nodes that memberships still list. They are kept so that their names can be shown.
    var former: [FormerNode] = []
    /// The re-replication, drain and rebalancing tasks in progress.
    var work: [MoveTask] = []
    /// The unused invitations, including those that have expired or were withdrawn.
    var invitations: [Invitation]?
    /// The access tokens and their revocations; `nil` in a cluster without security.
    var tokens: TokenLedger?
    /// Failed nodes whose alarm an operator has acknowledged.
    var acknowledged: [NodeID] = []
    /// The policy that an operator set with `kv policy`; `nil` if the configuration file's policy applies.
    var policy: ReplicationPolicy?
    /// The configuration file's policy at the time when `kv policy` overrode it. It is kept to detect a later edit of
    /// the file.
    var overriddenPolicy: ReplicationPolicy?
    /// The partitions whose data was lost in a recovery and has not been restored yet.
    var lost: LostPartitions?
    /// The names of the nodes on the other side of a split that an operator has dismissed.
    var dismissed: [String]?

    /// The record with this name, even if the node was removed.
    func node(named name: String) -> NodeRecord? { nodes.first { $0.name == name } }

    /// The members of the cluster.
    var members: [NodeRecord] { nodes.filter { !$0.isRemoved } }
}

extension ControllerState {
    /// Turns the drain of a node whose data is lost into a repair, unless a repair has already started.
    mutating func convertDrainToRepair(_ node: NodeID) {
        guard let drain = work.firstIndex(where: { $0.kind == .drain && $0.node == node }) else { return }
        if work.contains(where: { $0.kind == .repair && $0.node == node }) {
            work.remove(at: drain)
        } else {
            work[drain].kind = .repair
        }
    }

    /// Decodes a stored state. Fields that are missing from the state of an earlier release get their defaults.
    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        format = try container.decode(Int.self, forKey: .format)
        cluster = try container.decode(UInt64.self, forKey: .cluster)
        name = try container.decode(String.self, forKey: .name)
        nextNode = try container.decode(UInt32.self, forKey: .nextNode)
        settings = try container.decodeIfPresent(SharedSettings.self, forKey: .settings)
        nodes = try container.decode([NodeRecord].self, forKey: .nodes)
        former = try container.decode([FormerNode].self, forKey: .former)
        work = try container.decodeIfPresent([MoveTask].self, forKey: .work) ?? []
        invitations = try container.decodeIfPresent([Invitation].self, forKey: .invitations)
        tokens = try container.decodeIfPresent(TokenLedger.self, forKey: .tokens)
        acknowledged = try container.decodeIfPresent([NodeID].self, forKey: .acknowledged) ?? []
        policy = try container.decodeIfPresent(ReplicationPolicy.self, forKey: .policy)
        overriddenPolicy = try container.decodeIfPresent(ReplicationPolicy.self, forKey: .overriddenPolicy)
        lost = try container.decodeIfPresent(LostPartitions.self, forKey: .lost)
        dismissed = try container.decodeIfPresent([String].self, forKey: .dismissed)
    }
}

/// The partitions that had no complete replica left in a recovery. Each stays listed until it is restored.
struct LostPartitions: Hashable, Sendable, Codable {
    let numbers: [Int]
    /// The time of the last such recovery, in milliseconds since 1970.
    let wall: Int
}

/// The controller's stored record of a node.
struct NodeRecord: Hashable, Sendable, Codable {
    var name: String
    var id: NodeID
    var incarnation: UInt64
    /// The highest boot counter (`boot`) and durable journal position (`durable`) that the node has reported. Changes
    /// are saved within seconds.
    var boot: UInt64
    var durable: UInt64
    var address: String
    var peerAddress: String
    var controlAddress: String?
    var zone: String
    var isDraining = false
    /// Whether the completion of the drain has been logged.
    var isDrained = false
    /// Whether the node is to be removed once it has no replicas.
    var isRemoving = false
    /// `true` if the node is removed only after it has stopped, so that it serves its clients for as long as it runs.
    var isRemovalDeferred: Bool?
    var isRemoved = false
    /// The ID of the invitation with which the node joined.
    var invitation: UInt64?
    /// The earliest valid issue time for this node's certificates. See `NodeInfo.certifiedSince`.
    var certifiedSince: Int?
    /// The node's data directory and command line, for advice about starting it.
    var launch: NodeLaunch?
    /// Former incarnations of this node's data directory, which must not rejoin as this node.
    var retired: [UInt64] = []

    /// The node's share of replicas relative to other nodes; `nil` for the default.
    var weight: Int?

    static let maximumRetiredIncarnations = 64

    /// The change of incarnation, if the node's data directory was restored from a copy and a recovery gave it a new
    /// incarnation.
    var renewal: Renewal?

    struct Renewal: Hashable, Sendable, Codable {
        /// The previous incarnation, which the original directory also has.
        var incarnation: UInt64
        /// The recovery's fence epoch. The restored copy has stored this epoch and the original directory has not,
        /// which tells the two apart.
        var fence: UInt64
    }

    init(_ heartbeat: Heartbeat, id: NodeID) {
        name = heartbeat.name
        self.id = id
        incarnation = heartbeat.incarnation
        boot = heartbeat.boot
        invitation = heartbeat.ticket?.invitation
        durable = heartbeat.durable
        address = heartbeat.address
        peerAddress = heartbeat.peerAddress
        controlAddress = heartbeat.controlAddress
        zone = heartbeat.zone
        weight = heartbeat.weight
        launch = Self.launch(of: heartbeat)
    }

    static func launch(of heartbeat: Heartbeat) -> NodeLaunch? {
        guard var launch = heartbeat.launch else { return nil }
        (launch.backend, launch.weight) = launch.isJoined ? (heartbeat.backend, heartbeat.weight) : (nil, nil)
        return launch
    }

    /// Creates the record of a member that has not sent a heartbeat, from its entry in a map.
    init(_ info: NodeInfo) {
        name = info.name
        id = info.id
        incarnation = info.incarnation
        boot = info.boot
        durable = 0
        address = info.address
        peerAddress = info.peerAddress
        controlAddress = info.controlAddress
        certifiedSince = info.certifiedSince
        launch = info.launch
        zone = info.zone
        isDraining = info.isDraining
    }

    var info: NodeInfo {
        var info = NodeInfo(
            id: id, name: name, address: address, peerAddress: peerAddress, incarnation: incarnation, boot: boot,
            zone: zone, isDraining: isDraining)
        info.controlAddress = controlAddress
        info.certifiedSince = certifiedSince
        info.launch = launch
        return info
    }
}

/// The ID and name of a node that is no longer a member, but that some partition's membership still lists.
struct FormerNode: Hashable, Sendable, Codable {
    var id: NodeID
    var name: String
}
