import KVPlacement
import KVProtocols

/// The leader of a partition, according to the heartbeats of live nodes.
struct LeaderReport: Hashable, Sendable {
    var node: NodeID
    var ballot: Ballot
    var epoch: UInt64
    /// Whether the leader knows the committed record of every key and, during a move, the new members have all records.
    var isSynced: Bool
    var laggingMembers: [NodeID]
    var progress: Heartbeat.Progress?
}

/// A read-only snapshot of the controller's stored state and the nodes' liveness. Creating one is O(1).
///
/// Unless a partition is mentioned, "member" here means a node that belongs to the cluster.
struct ClusterView {
    let settings: ControllerSettings
    /// The current time, in monotonic milliseconds.
    let now: Int
    let startedAt: Int
    let state: ControllerState
    let clusterMap: ClusterMap?
    let detector: FailureDetector
    /// The newest heartbeat of each member since this process started.
    let heartbeats: [NodeID: Heartbeat]
    /// When each member last sent a heartbeat from a release before 0.6.0, unless it has been upgraded since.
    let oldReleaseSeenAt: [NodeID: Int]
    /// The last report of each member whose event loop is blocked.
    let blockedEventLoops: [NodeID: NodeMonitor.Blockage]
    /// The time at which each missing link between live nodes was first noticed.
    let linksMissingSince: [PeerLink: Int]
    /// The context of a `Standby`, which reports the cluster's status while no controller is available. `nil` in a
    /// controller's view.
    let standbyContext: StandbyContext?

    // MARK: Nodes and partitions

    /// The name of a current or former member.
    func name(of node: NodeID) -> String {
        state.nodes.first { $0.id == node }?.name ?? state.former.first { $0.id == node }?.name ?? "node \(node)"
    }

    func member(_ name: String) throws(ControllerError) -> NodeRecord {
        guard let record = state.node(named: name), !record.isRemoved else {
            throw ControllerError(.unknownNode, "The cluster has no node named \(name).")
        }
        return record
    }

    /// Whether the name is that of a configured node that has never joined, or of a node that a recovery has dropped.
    func isKnownNonMember(_ name: String) -> Bool {
        state.node(named: name) == nil && (settings.nodes.contains(name) || clusterMap?.droppedNode(named: name) != nil)
    }

    /// Whether the node was added with `kv node --join`, as opposed to being listed in the configuration. `node.launch`
    /// takes precedence over `settings.nodes`, because the stored settings may have come from an invited node during a
    /// recovery, and then list only that node.
    func joinedByInvitation(_ node: NodeInfo) -> Bool {
        node.launch?.isJoined ?? !(settings.nodes.isEmpty || settings.nodes.contains(node.name))
    }

    /// The live nodes that know that a disaster recovery has dropped them from the cluster.
    var droppedNodes: [NodeRecord] {
        state.members.filter { detector.isLive($0.id) && heartbeats[$0.id]?.leftBehind != nil }
    }

    /// The number of partitions that have the node as a member, or as a previous member during a move.
    func replicaCount(_ node: NodeID) -> Int { clusterMap?.partitions.count { $0.contains(node) } ?? 0 }

    func currentMap() throws(ControllerError) -> ClusterMap {
        guard let map = clusterMap else {
            throw ControllerError(
                .notReady, "There is no cluster map yet: the controller is waiting for nodes to join.")
        }
        return map
    }

    /// Whether the map is still that of an old release. See `ClusterChanges.migrateIfDue`.
    var isMigrating: Bool { clusterMap.map { $0.level < ClusterLevel.oldestRunning } ?? false }

    /// Whether all nodes of a zone count as one node when replicas are placed.
    var isolatesZones: Bool { settings.isolatesZones }

    /// How many replicas of one partition these nodes can hold.
    func maximumReplicasPerPartition(on nodes: [NodeRecord]) -> Int {
        isolatesZones ? ZoneIsolation.distinctZoneCount(nodes.map(\.zone)) : nodes.count
    }

    /// The cluster's nodes in the order of the configuration file, followed by the unlisted ones in order of ID.
    var orderedNodes: [NodeRecord] {
        let rank = Dictionary(settings.nodes.enumerated().map { ($1, $0) }) { first, _ in first }
        return state.members.sorted {
            (rank[$0.name] ?? Int.max, $0.id) < (rank[$1.name] ?? Int.max, $1.id)
        }
    }

    /// Each partition's leader with the highest ballot, from the newest heartbeats of live members. O(partitions).
    func leaders() -> [LeaderReport?] {
        guard let map = clusterMap else { return [] }
        var leaders = [LeaderReport?](repeating: nil, count: map.partitions.count)
        for record in state.members where detector.isLive(record.id) {
            for leading in heartbeats[record.id]?.leading ?? [] {
                let partition = Int(leading.partition.rawValue)
                guard partition < leaders.count, map.partitions[partition].contains(record.id) else { continue }
                if let other = leaders[partition], other.ballot >= leading.ballot { continue }
                leaders[partition] = LeaderReport(
                    node: record.id, ballot: leading.ballot, epoch: leading.epoch, isSynced: leading.synced,
                    laggingMembers: leading.lagging, progress: leading.progress)
            }
        }
        return leaders
    }

    /// The partitions whose leader reaches its followers, but sends the controller no heartbeats.
    var partitionsWithSilentLeader: Set<PartitionID> {
        Set(heartbeats.filter { detector.isLive($0.key) }.values.flatMap { $0.following ?? [] })
    }

    /// Whether the heartbeat comes from a node whose data belongs to another cluster. A node without a map does not
    /// count, because it has no data.
    func isFromAnotherCluster(_ heartbeat: Heartbeat) -> Bool {
        heartbeat.cluster != 0 && heartbeat.cluster != state.cluster && heartbeat.mapEpoch > 0
    }

    // MARK: Partial failures

    /// The maximum number of conditions taken from one heartbeat.
    private static let maximumConditions = 16

    private static let isolatedCondition = HealthFinding(.isolated, "isolated from all its peers: check its network")

    /// The node's current conditions: partial failures such as a stalled disk. A node that has stopped sending
    /// heartbeats has none.
    func conditions(of node: NodeID) -> [HealthFinding] {
        if let blockage = blockedEventLoopCondition(of: node) { return [blockage] }
        guard detector.isLive(node) else { return [] }
        return (heartbeats[node]?.conditions ?? []).prefix(Self.maximumConditions)
            + (isIsolated(node) ? [Self.isolatedCondition] : [])
    }

    /// The problems that the node reports, followed by the conditions that only the controller knows.
    func findings(of node: NodeID) -> [HealthFinding] {
        let reported: [HealthFinding] = heartbeats[node]?.findings ?? []
        return reported + conditions(of: node).filter { condition in !reported.contains { $0.code == condition.code } }
    }

    /// Whether the node reports that it has quarantined its replica of the partition because of corruption.
    func isQuarantined(_ node: NodeID, in partition: Int) -> Bool {
        heartbeats[node]?.corruption?.quarantined.contains(PartitionID(UInt16(partition))) == true
    }

    /// Whether the node cannot contribute to any write quorum although it still reports to the controller: its disk is
    /// stalled, its event loop is blocked, or it is isolated from its peers.
    func isUnresponsive(_ node: NodeID) -> Bool {
        conditions(of: node).contains { [.diskStalled, .eventLoopBlocked, .isolated].contains($0.code) }
    }

    /// Whether the node is healthy enough to count towards the partition's quorums. Does not check that it has a
    /// replica of the partition.
    func canVote(_ node: NodeID, in partition: Int) -> Bool {
        detector.isLive(node) && !isQuarantined(node, in: partition) && !isUnresponsive(node)
    }

    /// The condition that the node reported if its event loop is blocked; `nil` if there is no recent report of that.
    func blockedEventLoopCondition(of node: NodeID) -> HealthFinding? {
        guard let blockage = blockedEventLoops[node] else { return nil }
        return now - blockage.at < max(3_000, settings.failAfterMilliseconds) ? blockage.condition : nil
    }

    /// Whether a node is up but degraded, for example by a full disk. It receives no new replicas. It keeps its
    /// existing ones, because re-replicating them would fill other disks that may be just as full.
    func isDegraded(_ node: NodeID) -> Bool {
        guard let health = heartbeats[node]?.health else { return false }
        return health.ok && !findings(of: node).isEmpty
    }

    /// Whether a link between live nodes has been missing for long enough to count as a network failure. The delay
    /// rules out a node that has just started, and a node that has exited but still counts as live.
    func isLinkDown(from node: NodeID, to other: NodeID) -> Bool {
        guard let since = linksMissingSince[PeerLink(from: node, to: other)] else { return false }
        return now - since >= settings.failAfterMilliseconds + 2 * settings.heartbeatMilliseconds
    }

    /// Whether a live node has no working link to any other live node and leads no partition, so that it cannot serve
    /// requests.
    func isIsolated(_ node: NodeID) -> Bool {
        guard !linksMissingSince.isEmpty, heartbeats[node]?.leading.isEmpty == true else { return false }
        let others = state.members.map(\.id).filter { $0 != node && detector.isLive($0) }
        return !others.isEmpty && others.allSatisfy { isLinkDown(from: node, to: $0) || isLinkDown(from: $0, to: node) }
    }

    func downLinks() -> [PeerLink] {
        linksMissingSince.keys.filter { isLinkDown(from: $0.from, to: $0.to) }
            .sorted { ($0.from, $0.to) < ($1.from, $1.to) }
    }

    /// The live nodes whose link to this node keeps breaking. Both ends must report the link as unstable. This rules
    /// out links that broke because a node restarted, since the restarted node does not report them.
    func unstablePeers(of node: NodeID) -> [NodeID] {
        guard let peers = heartbeats[node]?.unstable, detector.isLive(node) else { return [] }
        return peers.filter { detector.isLive($0) && heartbeats[$0]?.unstable?.contains(node) == true }
    }

    /// The live nodes that resolve this node's name but cannot reach its peer address. The node cannot detect this
    /// itself. A heartbeat's `unnamed` lists the nodes whose host names its sender cannot resolve.
    func peersUnableToReach(_ node: NodeID) -> [NodeID]? {
        let missing = downLinks().filter { $0.to == node && heartbeats[$0.from]?.unnamed?.contains(node) != true }
        return missing.isEmpty ? nil : missing.map(\.from)
    }
}
