public import KVProtocols

/// Plans a disaster recovery: computes the memberships with which a cluster continues, from the state that its nodes
/// report (rule 11 of docs/maintainers/protocol.md). The plan depends only on the initializer's arguments.
///
/// Each partition gets a move (a joint membership) in which all previous members must respond. The newest version of
/// each key wins, even if only one replica has it.
public struct RecoveryPlan: Hashable, Sendable {
    /// A node that has reported its state.
    public struct Witness: Hashable, Sendable {
        public var node: PlacementNode
        /// Whether the node's data directory was restored from an older copy.
        public var isRestored: Bool
        public var holdings: Holdings
        /// Whether the node knows that an earlier recovery has dropped it from the cluster.
        package var isLeftBehind = false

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
    public private(set) var incomplete: [Int] = []
    /// The partitions in `incomplete` that have no complete replica, not even an old one. Any of their keys may be
    /// missing.
    package private(set) var lost: [Int] = []
    /// The partitions whose intact replicas have every acknowledged write, but do not form a quorum.
    package private(set) var withoutQuorum: [Int] = []
    /// The nodes that the recovery drops from the partitions in `incomplete` and `withoutQuorum`. These nodes must not
    /// be running: otherwise the old and the new member set could serve concurrently.
    public private(set) var absent: [NodeID] = []

    /// - Parameters:
    ///   - epoch: the epoch of the new memberships, which is above all known epochs.
    ///   - maps: all known maps, at least one. The newest determines the policy.
    public init(epoch: UInt64, maps: [ClusterMap], witnesses: [Witness]) {
        guard let newest = maps.max(by: { $0.epoch < $1.epoch }) else { return }
        let reportedPartitions = witnesses.map { witness in
            Dictionary(witness.holdings.partitions.map { ($0.partition, $0) }) { first, _ in first }
        }
        let responded = Set(witnesses.map(\.node.id))
        var bases: [[Membership]] = []
        for index in newest.partitions.indices {
            let known =
                maps.compactMap { index < $0.partitions.count ? $0.partitions[index] : nil }
                + reportedPartitions.compactMap { $0[PartitionID(UInt16(index))]?.membership }
            bases.append(Self.newest(of: known))
        }
        let targets = Assignment.repaired(
            bases.map { $0.first?.members ?? [] }, nodes: witnesses.map(\.node), replicas: newest.policy.replicas)
        let restored: Set<NodeID> = Set(witnesses.filter(\.isRestored).map(\.node.id))
        let health: ClusterHealth = Self.health(of: witnesses, policy: newest.unsizedPolicy)
        // If an earlier recovery dropped one of these nodes, the recovered cluster may since have written to any
        // partition.
        let isSuperseded: Bool = witnesses.contains(where: \.isLeftBehind)
        var absent: Set<NodeID> = []
        for (index, base) in bases.enumerated() {
            // A quarantined replica does not vote, so it is not evidence that the data exists, and is not required to
            // respond.
            let sound: [NodeID] = witnesses.map(\.node.id).filter { health.isIntact($0, in: index) }
            let quorum = base.first?.quorum ?? newest.unsizedPolicy.quorum
            let survivors: ClusterHealth.Survivors? =
                isSuperseded ? .uncertain : base.map { health.survivors(of: $0, in: index) }.max()
            if survivors == .quorum {
                partitions.append(
                    Self.membershipWithQuorum(base, epoch: epoch, quorum: quorum, sound: sound, restored: restored))
                continue
            }
            if survivors == .complete {
                withoutQuorum.append(index)
                // Also list the restored nodes, because the machine from which a restored directory was copied may
                // still be running.
                absent.formUnion(base.flatMap(\.everyone).filter { !responded.contains($0) || restored.contains($0) })
                partitions.append(
                    Self.membershipWithoutQuorum(
                        base, epoch: epoch, members: targets[index].filter(responded.contains), quorum: quorum,
                        sound: sound, responded: responded))
                continue
            }
            incomplete.append(index)
            let hasReplica: Bool = zip(witnesses, reportedPartitions).contains { witness, reportedPartitions in
                Self.isComplete(reportedPartitions[PartitionID(UInt16(index))], on: witness.node.id, base)
            }
            if !hasReplica { lost.append(index) }
            absent.formUnion(base.flatMap(\.everyone).filter { !responded.contains($0) })
            let holders = zip(witnesses, reportedPartitions).filter { witness, reportedPartitions in
                let own = reportedPartitions[PartitionID(UInt16(index))]
                return own?.hasRecords == true || own?.membership.contains(witness.node.id) == true
                    || base.contains { $0.contains(witness.node.id) }
            }.map(\.0.node.id)
            partitions.append(
                Self.membershipAfterLoss(
                    epoch: epoch, members: targets[index].filter(responded.contains),
                    holders: holders, quorum: quorum))
        }
        self.absent = absent.sorted()
    }

    private static func health(of witnesses: [Witness], policy: ReplicationPolicy) -> ClusterHealth {
        var nodes: [NodeID: ClusterHealth.Node] = [:]
        for witness in witnesses where !witness.isRestored {
            nodes[witness.node.id, default: ClusterHealth.Node()].quarantined = Set(
                witness.holdings.partitions.filter { $0.isQuarantined == true }.map { Int($0.partition.rawValue) })
        }
        return ClusterHealth(partitions: [], policy: policy, nodes: nodes)
    }

    /// Whether the node had all keys of the partition at some time. A replica that is being copied has only some of the
    /// keys.
    private static func isComplete(_ held: Holdings.Partition?, on node: NodeID, _ base: [Membership]) -> Bool {
        guard let held, held.isQuarantined != true, held.hasRecords || held.membership.contains(node) else {
            return false
        }
        // A restored directory is evaluated against the membership that it had when it was copied.
        let own: [Membership] = held.hasRecords || base.isEmpty ? [held.membership] : base + [held.membership]
        return own.allSatisfy { membership in
            guard let previous = membership.previous else { return held.hasRecords || membership.contains(node) }
            // A recovery also lists nodes that start empty as previous members, so being listed is not sufficient.
            return previous.contains(node) && membership.joinEpoch(of: node) != membership.epoch
                && (held.hasRecords || membership.previousQuorum != .recovery)
        }
    }

    /// The memberships with the highest epoch. There is only one, unless two controllers gave that epoch to different
    /// memberships.
    private static func newest(of known: [Membership]) -> [Membership] {
        let epoch = known.map(\.epoch).max() ?? 0
        var newest: [Membership] = []
        for membership in known where membership.epoch == epoch && !newest.contains(membership) {
            newest.append(membership)
        }
        return newest
    }

    /// The membership for a partition whose intact replicas form a quorum, and so have all acknowledged writes. The
    /// members stay the same, and those with intact data directories supply the data. A member whose directory was
    /// restored drops its replica and receives a new one.
    private static func membershipWithQuorum(
        _ base: [Membership], epoch: UInt64, quorum: Quorum, sound: [NodeID], restored: Set<NodeID>
    ) -> Membership {
        let everyone = base.flatMap(\.everyone)
        let members = base.first?.members ?? []
        let previous = sound.filter(everyone.contains)
        let nodes = members + previous.filter { !members.contains($0) }
        let joined = nodes.map { node in
            let isRestored = restored.contains(node)
            let known = base.compactMap { $0.joinEpoch(of: node) }.min() ?? 0
            return Membership.Joined(node: node, epoch: isRestored ? epoch : known)
        }
        return Membership(
            epoch: epoch, members: members, previous: previous, joined: joined, quorum: quorum,
            previousQuorum: .recovery)
    }

    /// The membership for a partition whose intact replicas have all acknowledged writes, but no quorum. The intact
    /// replicas supply all data, and the other replicas start empty. All old members that responded are still listed as
    /// previous members, which ensures that they leave the old membership before the new membership commits a write.
    private static func membershipWithoutQuorum(
        _ base: [Membership], epoch: UInt64, members: [NodeID], quorum: Quorum, sound: [NodeID], responded: Set<NodeID>
    ) -> Membership {
        let previous: [NodeID] = responded.intersection(base.flatMap(\.everyone)).sorted()
        let joined: [Membership.Joined] = Set(members + previous).map { node in
            let known: UInt64? = sound.contains(node) ? base.compactMap { $0.joinEpoch(of: node) }.min() : nil
            return Membership.Joined(node: node, epoch: known ?? epoch)
        }
        return Membership(
            epoch: epoch, members: members, previous: previous, joined: joined, quorum: quorum,
            previousQuorum: .recovery)
    }

    /// The membership for a partition that may have lost writes. Every node in `holders` supplies its data, and no node
    /// drops any data.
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
