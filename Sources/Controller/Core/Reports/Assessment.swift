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
        /// Whether reads (`reads`) and writes (`writes`) are expected to work, and are not observed to fail.
        let reads: Bool
        let writes: Bool
    }

    let health: ClusterHealth
    let observed: ObservedFailures
    /// The assessment of each partition. Empty before the first map.
    let partitions: [Partition]

    /// Assesses all partitions. O(partitions).
    init(_ view: ClusterView, _ changes: PlannedChanges) {
        let (leaders, history): ([LeaderReport?], HealthHistory) = (view.leaders(), changes.healthHistory)
        let (health, memberships): (ClusterHealth, [Membership]) = (
            view.health(leaders: leaders), view.clusterMap?.partitions ?? []
        )
        let wanted: Int = min(view.clusterMap?.policy.replicas ?? 0, PolicyStatus(view: view).replicaCapacity)
        let isMoving: Bool =
            memberships.contains(where: \.isJoint) || view.now < history.map.since + HealthHistory.planningMilliseconds
        let observed = ObservedFailures(view, history, health)
        let followed: Set<PartitionID> = Set(
            view.reports.filter { view.detector.isLive($0.key) }.values.flatMap { $0.following ?? [] })
        self.health = health
        self.observed = observed
        partitions = memberships.enumerated().map { index, membership in
            let partition: ClusterHealth.Partition = health.partition(index)
            let replicas: ReplicaGaps.State = history.replicas.state(of: index, partition, isMoving: membership.isJoint)
            let isShort: Bool = membership.members.count < wanted
            let state: PartitionsDocument.State =
                if leaders[index] == nil, partition.hasQuorum, followed.contains(PartitionID(UInt16(index))) {
                    .underReplicated
                } else if leaders[index] == nil {
                    changes.leaderlessState(index, membership)
                } else if replicas == .incomplete || isShort {
                    .underReplicated
                } else {
                    membership.isJoint ? .moving : .ok
                }
            let hadLeader: Bool = history.gaps.hadLeader(index) || history.gaps.isFault(index)
            var tolerance: ClusterHealth.Tolerance = health.tolerance(index)
            if observed.reads.contains(index) || observed.writes.contains(index) {
                tolerance.nodes = 0
                tolerance.zones? = 0
            }
            return Partition(
                health: partition, leader: leaders[index], state: state,
                redundancy: RedundancyDocument(copies: partition.copies, tolerance),
                hasLostLeader: state == .leaderless && hadLeader,
                hasLostReplica: replicas == .incomplete || isShort && !isMoving,
                isStarting: state == .leaderless && !hadLeader || replicas == .unknown,
                isGrowing: replicas != .incomplete && isShort && isMoving,
                reads: partition.reads && state != .leaderless && !observed.reads.contains(index),
                writes: partition.writes && state != .leaderless && !observed.writes.contains(index))
        }
    }

    /// The number of partitions in which reads and writes are unavailable; `nil` before the first map.
    var unavailable: UnavailableDocument? {
        guard !partitions.isEmpty else { return nil }
        return UnavailableDocument(reads: partitions.count { !$0.reads }, writes: partitions.count { !$0.writes })
    }

    var redundancy: RedundancyDocument? { RedundancyDocument(weakestOf: partitions.map(\.redundancy)) }
}

extension RedundancyDocument {
    init(copies: Int, _ tolerance: ClusterHealth.Tolerance) {
        self.init(copies: copies, nodeFailures: tolerance.nodes, zoneFailures: tolerance.zones)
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
            let report: Heartbeat? = reports[record.id]
            var node = ClusterHealth.Node(zone: record.zone)
            node.isUp = detector.isLive(record.id) && blockage(of: record.id) == nil
            (node.isStopping, node.isFull) = (report?.isStopping == true, report?.isFull == true)
            node.isStalled = conditions(of: record.id).contains { $0.code == .diskStalled }
            node.quarantined = Set((report?.corruption?.quarantined ?? []).map { Int($0.rawValue) })
            node.leads = Set((report?.leading ?? []).filter(\.synced).map { Int($0.partition.rawValue) })
            node.unstable = unstablePeers(of: record.id)
            nodes[record.id] = node
        }
        for link in downLinks() {
            nodes[link.from]?.unreachable.insert(link.to)
            nodes[link.to]?.unreachable.insert(link.from)
        }
        return ClusterHealth(
            partitions: clusterMap?.partitions ?? [], policy: clusterMap?.unsizedPolicy ?? .standard, nodes: nodes,
            leaders: leaders.map { $0?.forPlacement })
    }
}
