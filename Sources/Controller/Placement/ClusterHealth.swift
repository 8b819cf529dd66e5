package import KVProtocols

/// Determines which operations each partition can serve now, and how many more failures it survives. This is the only
/// implementation of these rules: the health status, the metrics, the console, policy forecasts and recovery all use
/// it. The results depend only on the initializer's arguments.
package struct ClusterHealth: Sendable {
    package struct Node: Sendable {
        package var zone: String
        package var isUp: Bool = true
        /// Whether the node still votes, but is about to exit.
        package var isStopping: Bool = false
        /// Whether the node's disk hangs. It then confirms reads, but does not vote for writes.
        package var isStalled: Bool = false
        package var isDiskFull: Bool = false
        /// The partitions whose replica on this node is corrupt.
        package var quarantinedPartitions: Set<Int> = []
        /// The nodes to which this node has had no link for a while.
        package var unreachablePeers: Set<NodeID> = []
        /// The nodes whose link to this node keeps breaking. The failure tolerance must not rely on such a link.
        package var unstablePeers: [NodeID] = []
        /// The partitions that the node leads, and for which it has finished its sync (learned the chosen record of
        /// every key). With a small read quorum, the node can remain the leader even though another node, which it
        /// cannot reach, has been elected with a higher ballot.
        package var ledPartitions: Set<Int> = []

        package init(zone: String = "") { self.zone = zone }
    }

    package struct Partition: Hashable, Sendable {
        /// Whether enough replicas work to elect a leader and to commit its writes.
        package var hasQuorum: Bool
        /// Whether reads work. If `hasQuorum` is `false`, reads need a leader that has finished its sync and still
        /// reaches a read quorum. A new leader could not determine whether the records that it finds were committed.
        package var servesReads: Bool
        /// Whether values can be stored. Deletes need only `hasQuorum`.
        package var servesWrites: Bool
        /// The number of replicas that are up, not stopping, not corrupt, and not known to lack a record.
        package var completeReplicaCount: Int
        /// Whether a replica is down, stopping or corrupt.
        package var lacksReplica: Bool
        /// Whether the leader reports that every member has every record; `nil` if there is no report for the current
        /// membership.
        package var isInSync: Bool?
    }

    /// How many more failures a partition survives in the worst case.
    package struct Tolerance: Hashable, Sendable {
        package var nodeFailures: Int
        /// The number of zones that may fail; `nil` unless the nodes are in several zones. Nested zones are counted at
        /// the outermost level that has several zones.
        package var zoneFailures: Int?
    }

    /// How much of a partition's data its intact replicas are known to hold. A replica is intact if its node is up and
    /// the replica is not quarantined.
    package enum SurvivingData: Comparable, Sendable {
        /// The intact replicas form read and write quorums.
        case quorum
        /// The intact replicas have every acknowledged write, but no quorum. The missing replicas may still be serving
        /// reads.
        case complete
        /// An acknowledged write may be only on the missing replicas.
        case uncertain
    }

    private let partitions: [Membership]
    private let policy: ReplicationPolicy
    private let nodes: [NodeID: Node]
    private let leaders: [MovePlanner.LeaderStatus?]
    /// For each zone level that has several zones, outermost first, the zone of each node.
    private let zoneLevels: [[NodeID: String]]

    /// - Parameters:
    ///   - policy: supplies the quorum sizes for memberships that specify none.
    ///   - nodes: the state of each node. A member that is missing from this dictionary no longer exists.
    ///   - leaders: the leader's report for each partition, or an empty array.
    package init(
        partitions: [Membership], policy: ReplicationPolicy, nodes: [NodeID: Node],
        leaders: [MovePlanner.LeaderStatus?] = []
    ) {
        self.partitions = partitions
        self.policy = policy
        self.nodes = nodes
        self.leaders = leaders
        zoneLevels = Zones.levels(of: nodes.mapValues(\.zone))
    }

    // MARK: Availability

    /// The current health of one partition. O(replicas^2).
    package func partition(_ index: Int) -> Partition {
        let membership: Membership = partitions[index]
        let allMembers: [NodeID] = membership.everyone
        let leader: MovePlanner.LeaderStatus? = leaders.indices.contains(index) ? leaders[index] : nil
        let working: [NodeID] = allMembers.filter { isIntact($0, in: index) && nodes[$0]?.isStopping == false }
        let isReportCurrent: Bool = leader?.epoch == membership.epoch
        let isSynced: Bool = isReportCurrent && leader?.isSynced == true
        var result = Partition(
            hasQuorum: true, servesReads: true, servesWrites: true,
            completeReplicaCount: working.count { node in
                leader?.lagging.contains(node) != true && (isSynced || membership.previous?.contains(node) != false)
            }, lacksReplica: working.count < allMembers.count,
            isInSync: isReportCurrent
                ? isSynced && leader?.lagging.contains(where: membership.members.contains) == false : nil
        )
        guard !allMembers.allSatisfy(isHealthy) else { return result }
        func reachableMembers(from node: NodeID) -> [NodeID] {
            nodes[node]?.isUp == true ? allMembers.filter { nodes[$0]?.isUp == true && areLinked($0, node) } : []
        }
        // A leader that is connected to a read quorum remains the leader, even if another node has better links.
        let reachableFromLeader: [NodeID] = leader?.node.map(reachableMembers) ?? []
        let hasLeader: Bool = membership.isReadQuorum(reachableFromLeader, policy: policy)
        let quorums: [[NodeID]] = (hasLeader ? [reachableFromLeader] : allMembers.map(reachableMembers))
            .map { $0.filter { nodes[$0]?.isStalled == false } }
            .filter {
                hasLeader ? membership.isWriteQuorum($0, policy: policy) : membership.canWork(with: $0, policy: policy)
            }
        result.hasQuorum = !quorums.isEmpty
        result.servesReads =
            result.hasQuorum
            || allMembers.contains {
                nodes[$0]?.ledPartitions.contains(index) == true
                    && membership.isReadQuorum(reachableMembers(from: $0), policy: policy)
            }
        result.servesWrites = quorums.contains { voters in
            membership.isWriteQuorum(voters.filter { nodes[$0]?.isDiskFull == false }, policy: policy)
        }
        return result
    }

    private func isHealthy(_ id: NodeID) -> Bool {
        nodes[id].map { $0.isUp && !$0.isStalled && !$0.isDiskFull && $0.unreachablePeers.isEmpty } ?? false
    }

    /// Whether the node is up, and its replica of the partition is not quarantined.
    func isIntact(_ id: NodeID, in partition: Int) -> Bool {
        nodes[id].map { $0.isUp && !$0.quarantinedPartitions.contains(partition) } ?? false
    }

    private func areLinked(_ one: NodeID, _ other: NodeID) -> Bool {
        nodes[one]?.unreachablePeers.contains(other) != true && nodes[other]?.unreachablePeers.contains(one) != true
    }

    // MARK: Data

    /// Classifies the intact replicas of a membership. During a move, both member sets are checked, each with its own
    /// quorum sizes. The previous set has the older writes, and the new set shows whether the move has already finished
    /// without the controller's knowledge. A replica that is being rebuilt is only in the new set.
    package func survivingData(of membership: Membership, in index: Int) -> SurvivingData {
        let intact: [NodeID] = membership.everyone.filter { isIntact($0, in: index) }
        if membership.canWork(with: intact, policy: policy) { return .quorum }
        return membership.intersectsEveryWriteQuorum(intact, policy: policy) ? .complete : .uncertain
    }

    // MARK: Failure tolerance

    /// How many more failures the partition survives with both reads and writes working. A failure may hit the leader,
    /// and an election needs both quorums. Storing a value also needs a write quorum of disks that are not full.
    package func tolerance(_ index: Int) -> Tolerance {
        let allMargins: [FailureMargin] = margins(index).flatMap { [$0, excludingFullDisks($0)] }
        return Tolerance(
            nodeFailures: max(0, allMargins.map(\.spareCount).min() ?? 0),
            zoneFailures: zoneLevels.first.map { zones in
                allMargins.map { margin in
                    var remainingSpare: Int = margin.spareCount
                    return Self.zoneSizes(of: margin.voters, in: zones).prefix { zone in
                        remainingSpare -= zone.count
                        return remainingSpare >= 0
                    }.count
                }.min() ?? 0
            })
    }

    /// The innermost zone whose failure would leave the partition without a quorum, although the failure of a single
    /// node would not.
    package func criticalZone(_ index: Int) -> String? {
        guard !zoneLevels.isEmpty, case let allMargins = margins(index), allMargins.allSatisfy({ $0.spareCount > 0 })
        else {
            return nil
        }
        for zones in zoneLevels.reversed() {
            for margin in allMargins {
                if let zone = Self.zoneSizes(of: margin.voters, in: zones).first, zone.count > margin.spareCount {
                    return zone.name
                }
            }
        }
        return nil
    }

    /// The reliable voters of a member set, and how many of them may fail.
    private struct FailureMargin {
        let voters: [NodeID]
        /// The number of voters that must keep working.
        let requiredCount: Int
        let writeQuorum: Int

        var spareCount: Int { voters.count - requiredCount }
    }

    private func excludingFullDisks(_ margin: FailureMargin) -> FailureMargin {
        FailureMargin(
            voters: margin.voters.filter { nodes[$0]?.isDiskFull == false }, requiredCount: margin.writeQuorum,
            writeQuorum: margin.writeQuorum)
    }

    /// Returns one `FailureMargin` for each of the partition's member sets, of which there are two during a move.
    private func margins(_ index: Int) -> [FailureMargin] {
        let membership: Membership = partitions[index]
        let sets: [([NodeID]?, Quorum?)] = [
            (membership.members, membership.quorum), (membership.previous, membership.previousQuorum),
        ]
        return sets.compactMap { set, quorum in
            guard let set else { return nil }
            let voters: [NodeID] = set.filter { id in
                guard isIntact(id, in: index), let node = nodes[id], !node.isStopping, !node.isStalled else {
                    return false
                }
                // If the link between two members is down or unstable, exclude the member that has more such links.
                return !set.contains { other in
                    guard let peer = nodes[other], peer.isUp,
                        !areLinked(id, other) || node.unstablePeers.contains(other)
                    else { return false }
                    return (node.unreachablePeers.count + node.unstablePeers.count, id) > (
                        peer.unreachablePeers.count + peer.unstablePeers.count, other
                    )
                }
            }
            let sizes: Quorum = quorum ?? policy.quorum
            return FailureMargin(
                voters: voters, requiredCount: sizes.both(of: set.count), writeQuorum: min(sizes.write, set.count))
        }
    }

    /// The number of `voters` in each zone, largest first.
    private static func zoneSizes(of voters: [NodeID], in zones: [NodeID: String]) -> [(name: String, count: Int)] {
        Dictionary(grouping: voters) { zones[$0] ?? "" }.map { (name: $0.key, count: $0.value.count) }
            .sorted { ($1.count, $0.name) < ($0.count, $1.name) }
    }
}
