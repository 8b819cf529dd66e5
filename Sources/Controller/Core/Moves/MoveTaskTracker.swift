import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// Groups moves into tasks, and logs their start, progress and end.
final class MoveTaskTracker {
    private(set) var speed = MoveSpeed()
    private let store: StateStore
    private let monitor: NodeMonitor
    private let clock: ControllerClock

    init(store: StateStore, monitor: NodeMonitor, clock: ControllerClock) {
        self.store = store
        self.monitor = monitor
        self.clock = clock
    }

    func recordHeartbeat(_ heartbeat: Heartbeat, now: Int) {
        for leading in heartbeat.leading { speed.recordProgress(leading, now: now) }
    }

    private func taskIndex(_ kind: MoveTask.Kind, of node: NodeID = NodeID(0)) -> Int? {
        store.state.work.firstIndex { $0.kind == kind && $0.node == node }
    }

    /// Updates the tasks after the planner's steps have been published in the map. `before` holds the memberships
    /// before those steps.
    func recordSteps(_ steps: [MovePlanner.Step], before: [Membership], waitingMoveCount: Int, now: Int) {
        let leaders = steps.contains { $0.kind == .finish } ? monitor.view.leaders() : []
        for step in steps {
            let old = before[step.partition]
            switch step.kind {
            case .start(.repair), .retarget:
                let removedMembers = old.members.filter { !step.membership.members.contains($0) }
                if removedMembers.isEmpty { recordRebalanceMove(waitingMoveCount: waitingMoveCount, now: now) }
                for node in removedMembers where !monitor.detector.isLive(node) && taskIndex(.repair, of: node) == nil {
                    beginRepair(of: node, before: before, now: now)
                }
            case .start(.rebalance):
                recordRebalanceMove(waitingMoveCount: waitingMoveCount, now: now)
            case .finish:
                recordCopiedData(step.partition, under: old, leader: leaders[step.partition]?.node)
            case .start(.drain), .revert, .evict:
                break
            }
        }
    }

    private func beginRepair(of node: NodeID, before: [Membership], now: Int) {
        let count = before.count { $0.members.contains(node) }
        let name = monitor.view.name(of: node)
        begin(MoveTask(.repair, node: node, name: name, partitions: count, now: now, wall: clock.wall()))
        store.events.log(
            .rereplicationStarted, .warning,
            "Re-replicating \(Wording.partitions(count)) of \(name) to other nodes",
            node: name, ClusterEvent.Metrics(partitions: count))
    }

    private func recordRebalanceMove(waitingMoveCount: Int, now: Int) {
        if taskIndex(.rebalance) == nil {
            begin(MoveTask(.rebalance, partitions: 0, now: now, wall: clock.wall()))
            let count = max(1, waitingMoveCount)
            store.events.log(
                .rebalanceStarted, .info, "Rebalancing replicas and leaders across the nodes",
                ClusterEvent.Metrics(partitions: count))
        }
        if let index = taskIndex(.rebalance) { store.updateAndSaveLater { $0.work[index].partitions += 1 } }
    }

    /// Starts a drain task if the node has replicas, and returns their number.
    func beginDrain(of node: NodeRecord) -> Int {
        let replicaCount = monitor.view.replicaCount(node.id)
        if replicaCount > 0, taskIndex(.drain, of: node.id) == nil {
            begin(
                MoveTask(
                    .drain, node: node.id, name: node.name, partitions: replicaCount, now: clock.monotonic(),
                    wall: clock.wall()))
        }
        return replicaCount
    }

    private func begin(_ task: MoveTask) { store.updateAndSaveLater { $0.work.append(task) } }

    /// Adds the keys and bytes of a finished move to its tasks. `membership` is the partition's membership during the
    /// move.
    private func recordCopiedData(_ partition: Int, under membership: Membership, leader: NodeID?) {
        let hasNewMember = membership.members.contains { membership.previous?.contains($0) == false }
        let reported = speed.removeEntry(PartitionID(UInt16(partition)), epoch: membership.epoch)
        // A move that completes between two heartbeats has no progress report. Assume that it copied as much as the
        // leader's average partition holds.
        guard let progress = reported ?? (hasNewMember ? leader.flatMap(averagePartitionSize) : nil) else { return }
        // A rebalancing task matches every move, so it counts only the moves that belong to no other task.
        let matchingTasks = store.state.work.indices.filter { store.state.work[$0].includes(membership) }
        let repairsAndDrains = matchingTasks.filter { store.state.work[$0].kind != .rebalance }
        for index in repairsAndDrains.isEmpty ? matchingTasks : repairsAndDrains {
            // The addition wraps, because the nodes' statistics are only for display and must not crash the controller.
            store.updateAndSaveLater { state in
                state.work[index].keys &+= progress.keys &+ progress.keysLeft
                state.work[index].bytes &+= progress.bytes &+ progress.bytesLeft
            }
        }
    }

    private func averagePartitionSize(of node: NodeID) -> Heartbeat.Progress? {
        guard let report = monitor.lastHeartbeats[node] else { return nil }
        let replicaCount = UInt64(max(1, monitor.view.replicaCount(node)))
        return Heartbeat.Progress(
            keys: report.keys / replicaCount, keysLeft: 0, bytes: report.bytesOnDisk / replicaCount, bytesLeft: 0)
    }

    /// Periodically logs the progress of long tasks.
    func logProgress(_ map: ClusterMap, waitingMoveCount: Int, now: Int) {
        for index in store.state.work.indices where now >= store.state.work[index].tellAt {
            let task = store.state.work[index]
            store.updateAndSaveLater { state in
                state.work[index].tellAfter = min(task.tellAfter * 2, 24 * 3_600_000)
                state.work[index].tellAt = now + state.work[index].tellAfter
            }
            let progress = MoveTaskProgress(speed: speed, waitingMoveCount: waitingMoveCount).document(
                task, map, now: now)
            let done = progress.partitions - progress.partitionsLeft
            let title =
                switch task.kind {
                case .repair: "Re-replication of \(task.name)"
                case .drain: "Draining \(task.name)"
                case .rebalance: "Rebalancing"
                }
            let timeLeftText = progress.msLeft.map { ", about \(Wording.duration($0)) left" } ?? ""
            store.events.log(
                .moveProgress, .info,
                "\(title): \(done) of \(Wording.partitions(progress.partitions)) done after "
                    + "\(Wording.duration(progress.runningMs))\(timeLeftText)",
                node: progress.node,
                ClusterEvent.Metrics(
                    partitions: done, durationMs: progress.runningMs, keys: progress.keys,
                    bytes: progress.bytes))
        }
    }

    /// Ends a task and returns its statistics for the event.
    func end(_ task: MoveTask, partitions: Int, now: Int) -> ClusterEvent.Metrics {
        store.updateAndSaveLater { state in state.work.removeAll { $0.kind == task.kind && $0.node == task.node } }
        return ClusterEvent.Metrics(
            partitions: partitions, durationMs: max(0, now - task.startedAt), keys: task.keys,
            bytes: task.bytes)
    }

    func endRepairs(_ map: ClusterMap, now: Int) {
        for repair in store.state.work where repair.kind == .repair {
            let replicaCount = map.partitions.count { $0.contains(repair.node) }
            let isInProgress = map.partitions.contains(where: repair.includes)
            let durationText = Wording.duration(now - repair.startedAt)
            if replicaCount == 0 {
                store.events.log(
                    .rereplicationFinished, .info,
                    "Re-replicated \(Wording.partitions(repair.partitions)) of \(repair.name) in \(durationText)",
                    node: repair.name, end(repair, partitions: repair.partitions, now: now))
            } else if monitor.detector.isLive(repair.node), monitor.lastHeartbeats[repair.node] != nil, !isInProgress {
                store.events.log(
                    .rereplicationFinished, .info,
                    "Re-replication of \(repair.name) was cancelled because it is no longer needed. The node keeps "
                        + "\(replicaCount) of its "
                        + Wording.partitions(repair.partitions),
                    node: repair.name, code: .cancelled,
                    end(repair, partitions: max(0, repair.partitions - replicaCount), now: now))
            }
        }
    }

    func endRebalance(_ map: ClusterMap, now: Int, isPlannerIdle: () -> Bool) {
        guard let index = taskIndex(.rebalance), !map.partitions.contains(where: \.isJoint) else { return }
        // An idle planner does not prove that the rebalancing is over, because the planner is also idle between two
        // rounds of moves. Between rounds, however, some leader has not yet adopted its partition's latest membership.
        let leaders = monitor.view.leaders()
        guard map.partitions.indices.allSatisfy({ leaders[$0]?.epoch == map.partitions[$0].epoch }),
            isPlannerIdle()
        else { return }
        let rebalance = store.state.work[index]
        store.events.log(
            .rebalanceFinished, .info,
            "Rebalanced \(Wording.partitions(rebalance.partitions)) in "
                + Wording.duration(now - rebalance.startedAt),
            end(rebalance, partitions: rebalance.partitions, now: now))
    }

    /// Drops the records of removed nodes and the speed measurements that no move needs any longer.
    func prune(_ map: ClusterMap, now: Int) {
        pruneFormerNodes(map)
        let settings = monitor.view.settings
        speed.retainEntries { partition, entry in
            let index = Int(partition.rawValue)
            return index < map.partitions.count && entry.epoch == map.partitions[index].epoch
                && (map.partitions[index].isJoint || now - entry.latestAt < 2 * settings.heartbeatMilliseconds)
        }
    }

    private func pruneFormerNodes(_ map: ClusterMap) {
        guard !store.state.former.isEmpty else { return }
        let nodesWithReplicas = Set(map.partitions.flatMap(\.everyone))
        let kept = store.state.former.filter { former in
            nodesWithReplicas.contains(former.id) || store.state.work.contains { $0.node == former.id }
        }
        guard kept.count < store.state.former.count else { return }
        store.updateAndSaveLater { $0.former = kept }
    }
}
