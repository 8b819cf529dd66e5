import KVDocuments
import KVPlacement
import KVProtocols
import Logging

/// The leader of a partition, according to the heartbeats of live nodes.
struct LeaderReport: Hashable, Sendable {
    var node: NodeID
    var ballot: Ballot
    var epoch: UInt64
    var isSynced: Bool
    var lagging: [NodeID]
    var progress: Heartbeat.Progress?
}

extension Controller {
    /// The leader of highest ballot of each partition, from the newest heartbeats of live members. O(partitions).
    func leaders() -> [LeaderReport?] {
        guard let map = clusterMap else { return [] }
        var leaders = [LeaderReport?](repeating: nil, count: map.partitions.count)
        for record in state.members where detector.isLive(record.id) {
            for leading in reports[record.id]?.leading ?? [] {
                let partition = Int(leading.partition.rawValue)
                guard partition < leaders.count, map.partitions[partition].contains(record.id) else { continue }
                if let other = leaders[partition], other.ballot >= leading.ballot { continue }
                leaders[partition] = LeaderReport(
                    node: record.id, ballot: leading.ballot, epoch: leading.epoch, isSynced: leading.synced,
                    lagging: leading.lagging, progress: leading.progress)
            }
        }
        return leaders
    }

    /// Members in the order of the configuration file; names that it lacks follow in order of number.
    var orderedMembers: [NodeRecord] {
        let rank = Dictionary(settings.nodes.enumerated().map { ($1, $0) }) { first, _ in first }
        return state.members.sorted {
            (rank[$0.name] ?? Int.max, $0.id) < (rank[$1.name] ?? Int.max, $1.id)
        }
    }

    // MARK: The first map

    /// Waits for all configured nodes; after a while for as many as a replica set and a majority need.
    func makeFirstMap(now: Int) {
        guard clusterMap == nil, let firstContact, !isRolledBack else { return }
        let present = orderedMembers.filter { detector.isLive($0.id) && !$0.isDraining }
        let isComplete = !settings.nodes.isEmpty && present.count >= settings.nodes.count
        let policy = wantedPolicy
        let needed =
            settings.nodes.isEmpty
            ? policy.replicas : max(min(policy.replicas, settings.nodes.count), settings.nodes.count / 2 + 1)
        let waited = now - max(firstContact, startedAt) >= settings.bootstrapWaitMilliseconds
        guard isComplete || waited && present.count >= needed else { return }
        let nodes = present.map { node in
            PlacementNode(id: node.id, zone: node.zone, weight: node.weight ?? PlacementNode.standardWeight)
        }
        let sets = Assignment.initial(
            nodes: nodes, partitions: settings.partitions, replicas: policy.replicas)
        // All present nodes must know the new level.
        let level = min(ClusterLevel.newest, present.map { reports[$0.id]?.level ?? ClusterLevel.oldest }.min() ?? 0)
        let quorum = level >= ClusterLevel.quorums ? policy.quorum : nil
        do {
            try commit { state, map in
                map = ClusterMap(
                    cluster: state.cluster, name: state.name, epoch: 1, policy: policy,
                    nodes: state.members.map(\.info).sorted { $0.id < $1.id },
                    partitions: sets.map { Membership(initial: $0, quorum: quorum) }, level: level)
            }
            log(
                .clusterCreated, .info,
                "Created cluster \(state.name) with \(Controller.partitions(settings.partitions)) and "
                    + "replication factor \(min(policy.replicas, present.count)) on \(present.count) "
                    + "\(present.count == 1 ? "node" : "nodes")")
        } catch {
            logger.debug("cluster creation postponed", metadata: ["reason": "\(error)"])
        }
    }

    // MARK: Losses

    func watchForLosses(now: Int) {
        guard let map = clusterMap else { return }
        // The holders of replicas matter only while a node is down.
        let isAllUp = state.members.allSatisfy { detector.isLive($0.id) }
        let holders = isAllUp ? [] : Set(map.partitions.flatMap(\.everyone))
        var losses: [LossAlarm.Loss] = []
        var total = 0
        for record in state.members {
            let isLive = detector.isLive(record.id)
            guard isLive || holders.contains(record.id) else { continue }
            total += 1
            if !isLive, let status = detector.status(of: record.id) {
                losses.append(LossAlarm.Loss(node: record.id, since: status.since))
            }
        }
        let unheard = Set(state.members.map(\.id).filter { reports[$0] == nil && detector.isLive($0) })
        let change = alarm.step(losses: losses, total: total, unheard: unheard)
        keepAcknowledged()
        switch change {
        case .raised(let nodes):
            alarmedAt = now
            log(
                .alarmRaised, .error,
                "At least half of the nodes failed together (\(nodes.map(name).joined(separator: ", "))). "
                    + "Re-replication is paused until they return or you acknowledge the alarm (kv alarm)",
                ClusterEvent.Figures(
                    partitions: map.partitions.count { $0.everyone.contains(where: nodes.contains) }))
        case .cleared:
            let lasted = max(0, now - alarmedAt)
            log(
                .alarmCleared, .info,
                "Enough nodes have returned after \(Controller.seconds(lasted)). Re-replication is no longer "
                    + "paused",
                ClusterEvent.Figures(durationMs: lasted))
        case nil:
            break
        }
    }

    /// Stores acknowledged losses, so that a restart does not repeat their alarm.
    func keepAcknowledged() {
        guard state.acknowledged != alarm.acknowledged else { return }
        state.acknowledged = alarm.acknowledged
        isDirty = true
    }

    // MARK: Moves

    /// The input for the planner's decisions.
    func plannerInput(now: Int) -> MovePlanner.Input? {
        guard let map = clusterMap else { return nil }
        let nodes = orderedMembers.map { record in
            var condition = detector.status(of: record.id)?.condition ?? .lost
            // A node that is being removed is not waited for.
            if record.isRemoving, !condition.isLive { condition = .lost }
            // After a restart of the controller a node counts as up only once it has sent a heartbeat.
            if condition.isLive, reports[record.id] == nil { condition = .down }
            // A node without disk space keeps its replicas and gets no more, like a suspect one.
            if condition == .up, isDegraded(record.id) { condition = .suspect }
            return MovePlanner.Node(
                id: record.id, zone: record.zone, condition: condition,
                isSettled: detector.isSettled(record.id, now: now), isDraining: record.isDraining,
                weight: record.weight ?? PlacementNode.standardWeight)
        }
        var input = MovePlanner.Input(
            partitions: map.partitions, nodes: nodes, policy: map.policy,
            leaders: leaders().map { leader in
                leader.map {
                    MovePlanner.Leader(epoch: $0.epoch, isSynced: $0.isSynced, node: $0.node, lagging: $0.lagging)
                }
            },
            isHalted: alarm.isRaised, quorum: map.level >= ClusterLevel.quorums ? map.policy.quorum : nil,
            yielding: yieldingNodes(now: now))
        input.quarantined = quarantinedReplicas(in: map)
        return input
    }

    func planMoves(now: Int) {
        guard !isRolledBack, let input = plannerInput(now: now), input != idlePlan else { return }
        let steps = planner.plan(input)
        guard !steps.isEmpty else {
            idlePlan = input
            return
        }
        do {
            try commit { _, map in
                for step in steps { map?.partitions[step.partition] = step.membership }
            }
        } catch {
            logger.debug("partition moves postponed", metadata: ["reason": "\(error)"])
            return
        }
        announce(steps, before: input.partitions, now: now)
    }

    private func announce(_ steps: [MovePlanner.Step], before: [Membership], now: Int) {
        for step in steps {
            logger.debug(
                "partition membership changed",
                metadata: [
                    "kv.partition": "\(step.partition)", "kv.epoch": "\(step.membership.epoch)",
                    "kind": "\(step.kind)",
                ])
        }
        followWork(steps, before: before, now: now)
    }
}
