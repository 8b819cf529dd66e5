import KVDocuments
import KVPlacement
import KVProtocols

/// The health of every partition at one moment, with planned changes distinguished from faults. All status documents
/// are built from an assessment.
struct Assessment {
    struct Partition {
        let health: ClusterHealth.Partition
        let leader: LeaderReport?
        let state: PartitionsDocument.State
        let redundancy: RedundancyDocument
        /// Whether the partition lacks a leader (`hasLostLeader`) or a complete replica (`hasLostReplica`) without a
        /// planned change that explains it.
        let hasLostLeader: Bool
        let hasLostReplica: Bool
        /// Whether this controller process has not yet seen the partition working.
        let isStarting: Bool
        /// Whether the partition's number of replicas is increasing.
        let isGrowing: Bool
        /// Whether reads (`isReadable`) and writes (`isWritable`) are expected to work, and are not observed to fail.
        let isReadable: Bool
        let isWritable: Bool
    }

    let health: ClusterHealth
    let observedFailures: ObservedFailures
    /// The assessment of each partition. Empty before the first map.
    let partitions: [Partition]

    /// Assesses all partitions. O(partitions).
    init(_ view: ClusterView, _ changes: PlannedChanges) {
        let (leaders, history): ([LeaderReport?], HealthHistory) = (view.leaders(), changes.healthHistory)
        let (health, memberships): (ClusterHealth, [Membership]) = (
            view.health(leaders: leaders), view.clusterMap?.partitions ?? []
        )
        let targetReplicaCount: Int = min(
            view.clusterMap?.policy.replicas ?? 0, PolicyStatus(view: view).replicaCapacity)
        let areMovesInProgress: Bool =
            memberships.contains(where: \.isJoint)
            || view.now < history.lastMapChange.since + HealthHistory.maximumMovePauseMilliseconds
        let observedFailures = ObservedFailures(view, history, health)
        let ledByNodeWithoutHeartbeat: Set<PartitionID> = view.partitionsWithSilentLeader
        self.health = health
        self.observedFailures = observedFailures
        partitions = memberships.enumerated().map { index, membership in
            let partition: ClusterHealth.Partition = health.partition(index)
            let replicaState: ReplicaGaps.State = history.replicaGaps.state(
                of: index, partition, isMoving: membership.isJoint)
            let hasTooFewMembers: Bool = membership.members.count < targetReplicaCount
            let state: PartitionsDocument.State =
                if leaders[index] == nil, partition.hasQuorum,
                    ledByNodeWithoutHeartbeat.contains(PartitionID(UInt16(index)))
                {
                    .underReplicated
                } else if leaders[index] == nil {
                    changes.leaderlessState(index, membership)
                } else if replicaState == .incomplete || hasTooFewMembers {
                    .underReplicated
                } else {
                    membership.isJoint ? .moving : .ok
                }
            let hadLeader: Bool = history.leadershipGaps.hadLeader(index) || history.leadershipGaps.isFaulty(index)
            var tolerance: ClusterHealth.Tolerance = health.tolerance(index)
            if observedFailures.failingReadPartitions.contains(index)
                || observedFailures.failingWritePartitions.contains(index)
            {
                tolerance.nodeFailures = 0
                tolerance.zoneFailures? = 0
            }
            return Partition(
                health: partition, leader: leaders[index], state: state,
                redundancy: RedundancyDocument(copies: partition.completeReplicaCount, tolerance),
                hasLostLeader: state == .leaderless && hadLeader,
                hasLostReplica: replicaState == .incomplete || hasTooFewMembers && !areMovesInProgress,
                isStarting: state == .leaderless && !hadLeader || replicaState == .unknown,
                isGrowing: replicaState != .incomplete && hasTooFewMembers && areMovesInProgress,
                isReadable: partition.servesReads && state != .leaderless
                    && !observedFailures.failingReadPartitions.contains(index),
                isWritable: partition.servesWrites && state != .leaderless
                    && !observedFailures.failingWritePartitions.contains(index))
        }
    }

    /// The number of partitions that cannot be read, and the number that cannot be written; `nil` before the first map.
    var unavailable: UnavailableDocument? {
        guard !partitions.isEmpty else { return nil }
        return UnavailableDocument(
            reads: partitions.count { !$0.isReadable }, writes: partitions.count { !$0.isWritable })
    }

    var redundancy: RedundancyDocument? { RedundancyDocument(weakestOf: partitions.map(\.redundancy)) }
}

extension RedundancyDocument {
    init(copies: Int, _ tolerance: ClusterHealth.Tolerance) {
        self.init(copies: copies, nodeFailures: tolerance.nodeFailures, zoneFailures: tolerance.zoneFailures)
    }

    init?(weakestOf all: [RedundancyDocument]) {
        guard let copies = all.map(\.copies).min(), let nodes = all.map(\.nodeFailures).min() else { return nil }
        self.init(copies: copies, nodeFailures: nodes, zoneFailures: all.compactMap(\.zoneFailures).min())
    }
}

extension ClusterView {
    /// Builds the health model of the cluster. O(partitions + missing links).
    func health(leaders: [LeaderReport?]) -> ClusterHealth {
        var nodes: [NodeID: ClusterHealth.Node] = [:]
        for record in state.members {
            let report: Heartbeat? = heartbeats[record.id]
            var node = ClusterHealth.Node(zone: record.zone)
            node.isUp = detector.isLive(record.id) && blockedEventLoopCondition(of: record.id) == nil
            (node.isStopping, node.isDiskFull) = (report?.isStopping == true, report?.isFull == true)
            node.isStalled = conditions(of: record.id).contains { $0.code == .diskStalled }
            node.quarantinedPartitions = Set((report?.corruption?.quarantined ?? []).map { Int($0.rawValue) })
            node.ledPartitions = Set((report?.leading ?? []).filter(\.synced).map { Int($0.partition.rawValue) })
            node.unstablePeers = unstablePeers(of: record.id)
            nodes[record.id] = node
        }
        for link in downLinks() {
            nodes[link.from]?.unreachablePeers.insert(link.to)
            nodes[link.to]?.unreachablePeers.insert(link.from)
        }
        return ClusterHealth(
            partitions: clusterMap?.partitions ?? [], policy: clusterMap?.unsizedPolicy ?? .standard, nodes: nodes,
            leaders: leaders.map { $0?.plannerStatus })
    }
}
