public import KVProtocols

/// Plans a disaster recovery: computes the memberships with which a cluster continues, from the state that its nodes
/// report (rule 11 of docs/maintainers/protocol.md). The plan depends only on the initializer's arguments.
///
/// Each partition gets a move (a joint membership) in which all previous members must respond. The newest version of
/// each key wins, even if only one replica has it.
///
/// A replica is *intact* if its node has reported its state, its data directory was not restored from an older copy,
/// and it is not quarantined as corrupt.
public struct RecoveryPlan: Hashable, Sendable {
    /// A node that has reported its state.
    public struct ReportingNode: Hashable, Sendable {
        public var node: PlacementNode
        /// Whether the node's data directory was restored from an older copy.
        public var isRestored: Bool
        public var holdings: Holdings
        /// Whether the node knows that an earlier recovery has dropped it from the cluster.
        package var wasDroppedByRecovery = false

        public init(node: PlacementNode, isRestored: Bool, holdings: Holdings) {
            self.node = node
            self.isRestored = isRestored
            self.holdings = holdings
        }
    }

    /// The maximum number of voting nodes in one membership, including previous members.
    private static let maximumNodes = 32

    public private(set) var partitions: [Membership] = []
    /// The partitions whose newest writes may be missing, because some write quorum has no intact replica.
    public private(set) var incompletePartitions: [Int] = []
    /// The partitions in `incompletePartitions` for which no reported replica has ever held all keys, not even an
    /// outdated replica. Any of their keys may be missing.
    package private(set) var lostPartitions: [Int] = []
    /// The partitions whose intact replicas have every acknowledged write, but do not form a quorum.
    package private(set) var partitionsWithoutQuorum: [Int] = []
    /// The nodes that the recovery drops from the partitions in `incompletePartitions` and `partitionsWithoutQuorum`.
    /// These nodes must not be running: otherwise the old and the new member set could serve concurrently.
    public private(set) var droppedNodes: [NodeID] = []

    /// - Parameters:
    ///   - epoch: the epoch of the new memberships, which is above all known epochs.
    ///   - maps: all known maps, at least one. The newest determines the policy.
    public init(epoch: UInt64, maps: [ClusterMap], reporters: [ReportingNode]) {
        guard let newestMap = maps.max(by: { $0.epoch < $1.epoch }) else { return }
        let reportedPartitions = reporters.map { reporter in
            Dictionary(reporter.holdings.partitions.map { ($0.partition, $0) }) { first, _ in first }
        }
        let responded = Set(reporters.map(\.node.id))
        var newestByPartition: [[Membership]] = []
        for index in newestMap.partitions.indices {
            let reportedMemberships =
                maps.compactMap { index < $0.partitions.count ? $0.partitions[index] : nil }
                + reportedPartitions.compactMap { $0[PartitionID(UInt16(index))]?.membership }
            newestByPartition.append(Self.highestEpochMemberships(of: reportedMemberships))
        }
        let targets = Assignment.repaired(
            newestByPartition.map { $0.first?.members ?? [] }, nodes: reporters.map(\.node),
            replicas: newestMap.policy.replicas)
        let restored: Set<NodeID> = Set(reporters.filter(\.isRestored).map(\.node.id))
        let health: ClusterHealth = Self.health(of: reporters, policy: newestMap.unsizedPolicy)
        // If an earlier recovery dropped one of the reporting nodes, the cluster that continued without that node may
        // since have written to any partition.
        let mayHaveDiverged: Bool = reporters.contains(where: \.wasDroppedByRecovery)
        var droppedNodes: Set<NodeID> = []
        for (index, newestMemberships) in newestByPartition.enumerated() {
            // A quarantined replica does not vote, so it is not evidence that the data exists, and is not required to
            // respond.
            let intactNodes: [NodeID] = reporters.map(\.node.id).filter { health.isIntact($0, in: index) }
            let quorum = newestMemberships.first?.quorum ?? newestMap.unsizedPolicy.quorum
            let survivingData: ClusterHealth.SurvivingData? =
                mayHaveDiverged ? .uncertain : newestMemberships.map { health.survivingData(of: $0, in: index) }.max()
            if survivingData == .quorum {
                partitions.append(
                    Self.membershipWithQuorum(
                        newestMemberships, epoch: epoch, quorum: quorum, intactNodes: intactNodes, restored: restored))
                continue
            }
            if survivingData == .complete {
                partitionsWithoutQuorum.append(index)
                // Also list the restored nodes, because the machine from which a restored directory was copied may
                // still be running.
                droppedNodes.formUnion(
                    newestMemberships.flatMap(\.everyone).filter { !responded.contains($0) || restored.contains($0) })
                partitions.append(
                    Self.membershipWithoutQuorum(
                        newestMemberships, epoch: epoch, members: targets[index].filter(responded.contains),
                        quorum: quorum,
                        intactNodes: intactNodes, responded: responded))
                continue
            }
            incompletePartitions.append(index)
            let hasFullReplica: Bool = zip(reporters, reportedPartitions).contains { reporter, reportedPartitions in
                Self.hasHeldAllKeys(reportedPartitions[PartitionID(UInt16(index))], on: reporter, newestMemberships)
            }
            if !hasFullReplica { lostPartitions.append(index) }
            droppedNodes.formUnion(newestMemberships.flatMap(\.everyone).filter { !responded.contains($0) })
            let holders = zip(reporters, reportedPartitions).filter { reporter, reportedPartitions in
                let replica = reportedPartitions[PartitionID(UInt16(index))]
                return replica?.hasRecords == true || replica?.membership.contains(reporter.node.id) == true
                    || newestMemberships.contains { $0.contains(reporter.node.id) }
            }.map(\.0.node.id)
            partitions.append(
                Self.membershipAfterLoss(
                    epoch: epoch, members: targets[index].filter(responded.contains),
                    holders: holders, quorum: quorum))
        }
        self.droppedNodes = droppedNodes.sorted()
    }

    private static func health(of reporters: [ReportingNode], policy: ReplicationPolicy) -> ClusterHealth {
        var nodes: [NodeID: ClusterHealth.Node] = [:]
        for reporter in reporters where !reporter.isRestored {
            nodes[reporter.node.id, default: ClusterHealth.Node()].quarantinedPartitions = Set(
                reporter.holdings.partitions.filter { $0.isQuarantined == true }.map { Int($0.partition.rawValue) })
        }
        return ClusterHealth(partitions: [], policy: policy, nodes: nodes)
    }

    /// Whether the node had all keys of the partition at some time. A replica that is being copied has only some of the
    /// keys.
    private static func hasHeldAllKeys(
        _ replica: Holdings.Partition?, on reporter: ReportingNode, _ newestMemberships: [Membership]
    )
        -> Bool
    {
        let node: NodeID = reporter.node.id
        guard let replica, replica.isQuarantined != true, replica.hasRecords || replica.membership.contains(node) else {
            return false
        }
        // A copy from before a move is empty, but its node may have learned of the move before it noticed the rollback.
        if reporter.isRestored, !replica.hasRecords, replica.membership.joinEpoch(of: node) ?? 0 > 1 { return false }
        // A replica that has records is evaluated only against its own membership. For a restored directory, that is
        // the membership at the time of the copy.
        let memberships: [Membership] =
            replica.hasRecords || newestMemberships.isEmpty
            ? [replica.membership] : newestMemberships + [replica.membership]
        return memberships.allSatisfy { membership in
            guard let previous = membership.previous else { return replica.hasRecords || membership.contains(node) }
            // A recovery also lists nodes that start empty as previous members, so being listed is not sufficient.
            return previous.contains(node) && membership.joinEpoch(of: node) != membership.epoch
                && (replica.hasRecords || membership.previousQuorum != .recovery)
        }
    }

    /// The memberships with the highest epoch. There is only one, unless two controllers gave that epoch to different
    /// memberships.
    private static func highestEpochMemberships(of reportedMemberships: [Membership]) -> [Membership] {
        let epoch = reportedMemberships.map(\.epoch).max() ?? 0
        var newest: [Membership] = []
        for membership in reportedMemberships where membership.epoch == epoch && !newest.contains(membership) {
            newest.append(membership)
        }
        return newest
    }

    /// The membership for a partition whose intact replicas form a quorum, and so have all acknowledged writes. The
    /// members stay the same, and those with intact data directories supply the data. A member whose directory was
    /// restored drops its replica and receives a new one.
    private static func membershipWithQuorum(
        _ newestMemberships: [Membership], epoch: UInt64, quorum: Quorum, intactNodes: [NodeID], restored: Set<NodeID>
    ) -> Membership {
        let allMembers = newestMemberships.flatMap(\.everyone)
        let members = newestMemberships.first?.members ?? []
        let previous = intactNodes.filter(allMembers.contains)
        let nodes = members + previous.filter { !members.contains($0) }
        let joined = nodes.map { node in
            let isRestored = restored.contains(node)
            let joinEpoch = newestMemberships.compactMap { $0.joinEpoch(of: node) }.min() ?? 0
            return Membership.Joined(node: node, epoch: isRestored ? epoch : joinEpoch)
        }
        return Membership(
            epoch: epoch, members: members, previous: previous, joined: joined, quorum: quorum,
            previousQuorum: .recovery)
    }

    /// The membership for a partition whose intact replicas have all acknowledged writes, but no quorum. The intact
    /// replicas supply all data, and the other replicas start empty. All old members that responded are listed as
    /// previous members, intact or not. This ensures that they leave the old membership before the new membership
    /// commits a write.
    private static func membershipWithoutQuorum(
        _ newestMemberships: [Membership], epoch: UInt64, members: [NodeID], quorum: Quorum, intactNodes: [NodeID],
        responded: Set<NodeID>
    ) -> Membership {
        let previous: [NodeID] = responded.intersection(newestMemberships.flatMap(\.everyone)).sorted()
        let joined: [Membership.Joined] = Set(members + previous).map { node in
            let knownJoinEpoch: UInt64? =
                intactNodes.contains(node) ? newestMemberships.compactMap { $0.joinEpoch(of: node) }.min() : nil
            return Membership.Joined(node: node, epoch: knownJoinEpoch ?? epoch)
        }
        return Membership(
            epoch: epoch, members: members, previous: previous, joined: joined, quorum: quorum,
            previousQuorum: .recovery)
    }

    /// The membership for a partition that may have lost writes. No node drops any data.
    /// - Parameter holders: the reporting nodes that have records of the partition or are listed as its members. They
    ///   become the previous members, and so supply their data.
    private static func membershipAfterLoss(epoch: UInt64, members: [NodeID], holders: [NodeID], quorum: Quorum)
        -> Membership
    {
        let previous = Array(holders.prefix(maximumNodes - members.count))
        let nodes = members + previous.filter { !members.contains($0) }
        return Membership(
            epoch: epoch, members: members, previous: previous.isEmpty ? nil : previous,
            joined: nodes.map { Membership.Joined(node: $0, epoch: 0) }, quorum: quorum,
            previousQuorum: previous.isEmpty ? nil : .recovery)
    }
}
