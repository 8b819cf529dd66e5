import KVProtocols

/// The controller's durable state, besides the map and the events.
struct ControllerState: Hashable, Sendable, Codable {
    /// The format of folders that programs of level 5 read and write.
    static let oldestFormat = 1

    /// From level 6 on the format equals the level, so that an older program refuses the folder.
    static func format(level: Int) -> Int { level > ClusterLevel.oldest ? level : oldestFormat }

    var format = ControllerState.oldestFormat
    var cluster: UInt64
    var name: String
    /// The number that the next new member gets. Only grows, and is stored before a number is given.
    var nextNode: UInt32 = 1
    /// Set with an embedded controller. They take precedence over the configuration file.
    var settings: SharedSettings?
    /// In order of first contact.
    var nodes: [NodeRecord] = []
    /// Removed nodes that memberships still list, for their names.
    var former: [FormerNode] = []
    /// Current moves, grouped by purpose.
    var work: [Work] = []
    /// The unused invitations, including those that have expired or were withdrawn.
    var invitations: [Invitation]?
    /// `nil` in a cluster without security.
    var tokens: TokenLedger?
    /// Lost nodes whose alarm a person has acknowledged.
    var acknowledged: [NodeID] = []
    /// The policy that a person set with `kv policy`; `nil`: that of the configuration file.
    var policy: ReplicationPolicy?
    /// The configuration's policy at that time, so that a later edit of the file is noticed.
    var overriddenPolicy: ReplicationPolicy?
    var lost: LostPartitions?

    /// The record of a name, of a removed node too.
    func node(named name: String) -> NodeRecord? { nodes.first { $0.name == name } }

    /// The members of the cluster.
    var members: [NodeRecord] { nodes.filter { !$0.isRemoved } }
}

extension ControllerState {
    /// Turns the drain of a lost node into a repair, unless that has begun already.
    mutating func lose(_ node: NodeID) {
        guard let drain = work.firstIndex(where: { $0.kind == .drain && $0.node == node }) else { return }
        if work.contains(where: { $0.kind == .repair && $0.node == node }) {
            work.remove(at: drain)
        } else {
            work[drain].kind = .repair
        }
    }

    /// Members missing from a folder of an earlier version get their defaults.
    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        format = try container.decode(Int.self, forKey: .format)
        cluster = try container.decode(UInt64.self, forKey: .cluster)
        name = try container.decode(String.self, forKey: .name)
        nextNode = try container.decode(UInt32.self, forKey: .nextNode)
        settings = try container.decodeIfPresent(SharedSettings.self, forKey: .settings)
        nodes = try container.decode([NodeRecord].self, forKey: .nodes)
        former = try container.decode([FormerNode].self, forKey: .former)
        work = try container.decodeIfPresent([Work].self, forKey: .work) ?? []
        invitations = try container.decodeIfPresent([Invitation].self, forKey: .invitations)
        tokens = try container.decodeIfPresent(TokenLedger.self, forKey: .tokens)
        acknowledged = try container.decodeIfPresent([NodeID].self, forKey: .acknowledged) ?? []
        policy = try container.decodeIfPresent(ReplicationPolicy.self, forKey: .policy)
        overriddenPolicy = try container.decodeIfPresent(ReplicationPolicy.self, forKey: .overriddenPolicy)
        lost = try container.decodeIfPresent(LostPartitions.self, forKey: .lost)
    }
}

/// The partitions that recoveries have continued without a replica of, until a restore covers them.
struct LostPartitions: Hashable, Sendable, Codable {
    let numbers: [Int]
    /// The time of the last such recovery, in milliseconds since 1970.
    let wall: Int
}

/// A node as the controller last knew it.
struct NodeRecord: Hashable, Sendable, Codable {
    var name: String
    var id: NodeID
    var incarnation: UInt64
    /// The highest boot counter and durable position seen; stored within seconds.
    var boot: UInt64
    var durable: UInt64
    var address: String
    var peerAddress: String
    var controlAddress: String?
    var zone: String
    var isDraining = false
    /// Whether the end of draining was announced.
    var isDrained = false
    /// Whether a person wants the node removed once it holds nothing.
    var isRemoving = false
    /// `true` if the removal waits until the node has stopped, so that the node serves its clients until then.
    var isRemovalDeferred: Bool?
    var isRemoved = false
    /// The ID of the invitation with which the node joined.
    var invitation: UInt64?
    /// See `NodeInfo.certifiedSince`.
    var certifiedSince: Int?
    var launch: NodeLaunch?
    /// Former incarnations of this node's folder, which must not return as this node.
    var retired: [UInt64] = []

    /// The node's share of replicas compared with other nodes; `nil`: the standard.
    var weight: Int?

    static let maximumRetired = 64

    /// Set when the node's folder was restored from a copy, and a recovery gave it a new incarnation.
    var renewal: Renewal?

    struct Renewal: Hashable, Sendable, Codable {
        /// The previous incarnation, which the original machine of the copy has, too.
        var incarnation: UInt64
        /// The fence of that recovery, which only the copy knows.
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
        launch = heartbeat.launch
    }

    /// A member that has not sent a heartbeat, with what a map says about it.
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

struct FormerNode: Hashable, Sendable, Codable {
    var id: NodeID
    var name: String
}
