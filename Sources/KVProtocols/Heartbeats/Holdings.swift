/// A node's map and the state of its replicas, as the node reports them to a controller that is recovering the cluster.
public struct Holdings: Hashable, Sendable, Codable {
    public struct Partition: Hashable, Sendable, Codable {
        public var partition: PartitionID
        /// The newest membership that the node has adopted.
        public var membership: Membership
        /// The counter of the highest ballot that the node promised.
        public var ballot: UInt64
        /// Whether the node stores any records of the partition, including tombstones.
        public var hasRecords: Bool
        /// `true` when the replica is corrupt and may lack acknowledged writes; otherwise absent.
        package var isQuarantined: Bool?

        public init(partition: PartitionID, membership: Membership, ballot: UInt64, hasRecords: Bool) {
            self.partition = partition
            self.membership = membership
            self.ballot = ballot
            self.hasRecords = hasRecords
        }

        private enum CodingKeys: String, CodingKey {
            case partition, ballot, hasRecords, isQuarantined
            case membership = "configuration"
        }
    }

    /// The recovery's fence epoch, which the node made durable before sending this report. The node accepts nothing
    /// from a lower epoch.
    public var fence: UInt64
    /// The node's newest map.
    public var map: ClusterMap?
    /// The partitions for which the node has any state or records, sorted by number.
    public var partitions: [Partition]

    public init(fence: UInt64, map: ClusterMap?, partitions: [Partition]) {
        self.fence = fence
        self.map = map
        self.partitions = partitions
    }

    /// The highest epoch or ballot counter in this report.
    public var highest: UInt64 {
        partitions.reduce(max(fence, map?.epoch ?? 0)) { max($0, $1.membership.epoch, $1.ballot) }
    }
}

extension ClusterMap {
    /// The CRC-32C of the memberships and the node identities. If two maps have the same epoch but different checksums,
    /// two controllers published them. O(partitions).
    public var checksum: UInt32 {
        var checksum = CRC32C()
        func addToChecksum(_ set: [NodeID]?) {
            checksum.update(UInt64(set?.count ?? 0) + (set == nil ? 0 : 1 << 32))
            for node in set ?? [] { checksum.update(UInt64(node.rawValue)) }
        }
        func addToChecksum(_ quorum: Quorum?) {
            checksum.update(quorum.map { UInt64($0.write) << 32 + UInt64($0.read) } ?? 0)
        }
        for number in [cluster, epoch, UInt64(level)] { checksum.update(number) }
        for node in nodes {
            for number in [UInt64(node.id.rawValue), node.incarnation, node.boot] { checksum.update(number) }
        }
        for partition in partitions + (system.map { [$0] } ?? []) {
            checksum.update(partition.epoch)
            addToChecksum(partition.members)
            addToChecksum(partition.previous)
            addToChecksum(partition.quorum)
            addToChecksum(partition.previousQuorum)
        }
        return checksum.value
    }
}
