/// `GET /map`.
package struct MapDocument: Codable, Hashable, Sendable {
    package struct Node: Codable, Hashable, Sendable {
        package var name: String
        package var id: UInt32
        package var address: String
        package var peerAddress: String
        package var zone: String
        package var draining: Bool
        /// The URL for clients, if the configuration specifies a URL other than `address`.
        package var publicURL: String?

        package init(
            name: String, id: UInt32, address: String, peerAddress: String, zone: String, draining: Bool,
            publicURL: String? = nil
        ) {
            self.name = name
            self.id = id
            self.zone = zone
            self.draining = draining
            self.address = address
            self.peerAddress = peerAddress
            self.publicURL = publicURL
        }

        private enum CodingKeys: String, CodingKey {
            case name, id, address, zone, draining
            case peerAddress = "peer_address"
            case publicURL = "public_url"
        }
    }

    package struct Partition: Codable, Hashable, Sendable {
        package var partition: Int
        package var epoch: UInt64
        package var members: [String]
        /// The previous members while a move is in progress; otherwise `nil` (null).
        @OrNull package var previous: [String]?
        /// `nil` (null) while the partition has no leader.
        @OrNull package var leader: String?

        package init(partition: Int, epoch: UInt64, members: [String], previous: [String]?, leader: String?) {
            self.partition = partition
            self.epoch = epoch
            self.members = members
            self.previous = previous
            self.leader = leader
        }
    }

    package struct Policy: Codable, Hashable, Sendable {
        package var replicas: Int
        package var writeQuorum: Int
        package var readQuorum: Int

        package init(replicas: Int, writeQuorum: Int, readQuorum: Int) {
            self.replicas = replicas
            self.writeQuorum = writeQuorum
            self.readQuorum = readQuorum
        }

        private enum CodingKeys: String, CodingKey {
            case replicas
            case writeQuorum = "write_quorum"
            case readQuorum = "read_quorum"
        }
    }

    package var cluster: String
    /// The cluster ID, in decimal.
    package var clusterID: String?
    package var epoch: UInt64
    package var policy: Policy
    package var nodes: [Node]
    package var partitions: [Partition]

    package init(
        cluster: String, clusterID: String? = nil, epoch: UInt64, policy: Policy, nodes: [Node], partitions: [Partition]
    ) {
        self.cluster = cluster
        self.epoch = epoch
        self.policy = policy
        self.clusterID = clusterID
        self.nodes = nodes
        self.partitions = partitions
    }

    private enum CodingKeys: String, CodingKey {
        case cluster, epoch, policy, nodes, partitions
        case clusterID = "cluster_id"
    }
}

/// `GET /map?key=`.
package struct KeyMapDocument: Codable, Hashable, Sendable {
    package var key: String
    package var slot: Int
    package var partition: Int
    package var epoch: UInt64
    /// The name of the preferred leader, which may differ from the current `leader`.
    package var primary: String
    /// `nil` (null) while the partition has no leader.
    @OrNull package var leader: String?
    package var replicas: [String]
    /// The addresses of the replicas, by node name.
    package var addresses: [String: String]

    package init(
        key: String, slot: Int, partition: Int, epoch: UInt64, primary: String, leader: String?, replicas: [String],
        addresses: [String: String]
    ) {
        self.key = key
        self.slot = slot
        self.partition = partition
        self.epoch = epoch
        self.primary = primary
        self.leader = leader
        self.replicas = replicas
        self.addresses = addresses
    }
}
