import KVPlacement
import KVProtocols
import Logging

/// Runs the move planner and commits its steps.
struct MoveScheduler {
    var spaceEstimator = SpaceEstimator()
    private var planner: MovePlanner
    /// The last input for which the planner returned no steps.
    private var idleInput: MovePlanner.Input?
    private let store: StateStore

    init(settings: ControllerSettings, store: StateStore) {
        self.store = store
        let repairs = store.state.work.filter { $0.kind == .repair }
        let repairing = store.clusterMap?.partitions.enumerated().filter { partition in
            repairs.contains { $0.includes(partition.element) }
        }
        planner = MovePlanner(
            maximumMoves: settings.movesInFlight, maximumMovesPerNode: settings.movesPerNode,
            repairingPartitions: Set(repairing?.map(\.offset) ?? []))
    }

    /// The number of partitions that should move but have not started yet.
    var waitingMoveCount: Int { planner.waitingCount }
    var spaceShortage: SpaceShortage { planner.shortage }

    /// Whether the planner is known to have no steps for this input.
    func isIdle(_ input: MovePlanner.Input?) -> Bool { idleInput != nil && idleInput == input }

    /// Plans the next steps of the partitions' moves, and commits them to the cluster map.
    /// - Returns: the committed steps.
    mutating func planMoves(_ input: MovePlanner.Input) -> [MovePlanner.Step] {
        guard !store.isReadOnly, input != idleInput else { return [] }
        let steps = planner.plan(input)
        guard !steps.isEmpty else {
            idleInput = input
            return []
        }
        do {
            try store.commit { _, map in
                for step in steps { map?.partitions[step.partition] = step.membership }
            }
        } catch {
            store.events.logger.debug("partition moves postponed", metadata: ["reason": "\(error)"])
            return []
        }
        logSteps(steps)
        return steps
    }

    private func logSteps(_ steps: [MovePlanner.Step]) {
        for step in steps {
            store.events.logger.debug(
                "partition membership changed",
                metadata: [
                    "kv.partition": "\(step.partition)", "kv.epoch": "\(step.membership.epoch)",
                    "kind": "\(step.kind)",
                ])
        }
    }

    /// Builds the planner's input. Returns `nil` before the first map.
    /// - Parameters:
    ///   - isHalted: whether new moves are paused, for example by the alarm for a mass failure.
    ///   - yielding: the nodes that must transfer their leadership to their peers.
    func input(_ view: ClusterView, isHalted: Bool, yielding: Set<NodeID>, now: Int) -> MovePlanner.Input? {
        guard let map = view.clusterMap else { return nil }
        let nodes = view.orderedNodes.map { record in
            var condition = view.detector.status(of: record.id)?.condition ?? .lost
            // Do not wait for the return of a node that is being removed.
            if record.isRemoving, !condition.isLive { condition = .lost }
            // After a restart of the controller a node counts as up only once it has sent a heartbeat.
            if condition.isLive, view.heartbeats[record.id] == nil { condition = .down }
            // A degraded node, such as one with a full disk, keeps its replicas but receives no new ones, like a
            // suspect node.
            if condition == .up, view.isDegraded(record.id) { condition = .suspect }
            // A node that may have just been stopped receives no new replicas. If two replicas of a partition moved to
            // such nodes, the partition would lose its quorum.
            if condition == .up, view.detector.expectsStop(of: record.id) { condition = .suspect }
            var node = MovePlanner.Node(
                id: record.id, zone: record.zone, condition: condition,
                isStable: view.detector.isStable(record.id, now: now), isDraining: record.isDraining,
                weight: record.weight ?? PlacementNode.defaultWeight)
            node.requiresDistinctZone = view.isolatesZones
            return node
        }
        var input = MovePlanner.Input(
            partitions: map.partitions, nodes: nodes, policy: map.policy,
            leaders: view.leaders().map { $0?.plannerStatus },
            isHalted: isHalted, quorum: map.policy.quorum,
            yieldingNodes: yielding)
        input.quarantinedNodes = Self.quarantinedReplicas(in: map, view)
        input.space = spaceEstimator.budget(view)
        input.outOfSpaceNodes = spaceEstimator.outOfSpaceNodes
        return input
    }

    /// The nodes whose replica is quarantined as corrupt and is to be rebuilt, by partition.
    private static func quarantinedReplicas(in map: ClusterMap, _ view: ClusterView) -> [Int: Set<NodeID>] {
        var replicas: [Int: Set<NodeID>] = [:]
        for (node, heartbeat) in view.heartbeats {
            // A node that is about to discard its whole backend waits until no partition is moving. For such a node,
            // list only the partitions that are already moving, so that no new move starts.
            let isDiscarding = heartbeat.conditions?.contains { $0.code == .backendCorrupt } == true
            for partition in heartbeat.corruption?.quarantined ?? []
            where Int(partition.rawValue) < map.partitions.count {
                guard !isDiscarding || map.partitions[Int(partition.rawValue)].isJoint else { continue }
                replicas[Int(partition.rawValue), default: []].insert(node)
            }
        }
        return replicas
    }

    /// Whether the heartbeat's sender, as the leader of a moving partition, reports that all new members have every
    /// record. The move's next step is then sent in the reply to this heartbeat, without waiting for the next tick.
    /// O(partitions that the node leads).
    static func reportsMoveComplete(_ heartbeat: Heartbeat, _ view: ClusterView) -> Bool {
        guard let partitions = view.clusterMap?.partitions else { return false }
        return heartbeat.leading.contains { leading in
            let index = Int(leading.partition.rawValue)
            guard leading.synced, index < partitions.count, partitions[index].epoch == leading.epoch,
                let previous = partitions[index].previous
            else { return false }
            return partitions[index].members.allSatisfy { previous.contains($0) || !leading.lagging.contains($0) }
        }
    }
}
