import KVDocuments
import KVPlacement
import KVProtocols

/// Groups moves into tasks, and logs their start, progress and end.
final class WorkTracker {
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
        for leading in heartbeat.leading { speed.heard(leading, now: now) }
    }

    private func work(_ kind: Work.Kind, of node: NodeID = NodeID(0)) -> Int? {
        store.state.work.firstIndex { $0.kind == kind && $0.node == node }
    }

    /// Updates the tasks after the planner's steps have been published in the map. `before` holds the memberships
    /// before those steps.
    func recordSteps(_ steps: [MovePlanner.Step], before: [Membership], waiting: Int, now: Int) {
        let leaders = steps.contains { $0.kind == .finish } ? monitor.view.leaders() : []
        for step in steps {
            let old = before[step.partition]
            switch step.kind {
            case .start(.repair), .retarget:
                let gone = old.members.filter { !step.membership.members.contains($0) }
                if gone.isEmpty { countRebalanced(waiting: waiting, now: now) }
                for node in gone where !monitor.detector.isLive(node) && work(.repair, of: node) == nil {
                    beginRepair(of: node, before: before, now: now)
                }
            case .start(.rebalance):
                countRebalanced(waiting: waiting, now: now)
            case .finish:
                countCopied(step.partition, under: old, leader: leaders[step.partition]?.node)
            case .start(.drain), .revert, .evict:
                break
            }
        }
    }

    private func beginRepair(of node: NodeID, before: [Membership], now: Int) {
        let count = before.count { $0.members.contains(node) }
        let name = monitor.view.name(of: node)
        begin(Work(.repair, node: node, name: name, partitions: count, now: now, wall: clock.wall()))
        store.events.log(
            .rereplicationStarted, .warning,
            "Re-replicating \(Wording.partitions(count)) of \(name) to other nodes",
            node: name, ClusterEvent.Metrics(partitions: count))
    }

    private func countRebalanced(waiting: Int, now: Int) {
        if work(.rebalance) == nil {
            begin(Work(.rebalance, partitions: 0, now: now, wall: clock.wall()))
            let count = max(1, waiting)
            store.events.log(
                .rebalanceStarted, .info, "Rebalancing replicas and leaders across the nodes",
                ClusterEvent.Metrics(partitions: count))
        }
        if let index = work(.rebalance) { store.commitLater { $0.work[index].partitions += 1 } }
    }

    func beginDrain(of node: NodeRecord) -> Int {
        let held = monitor.view.replicaCount(node.id)
        if held > 0, work(.drain, of: node.id) == nil {
            begin(
                Work(
                    .drain, node: node.id, name: node.name, partitions: held, now: clock.monotonic(),
                    wall: clock.wall()))
        }
        return held
    }

    private func begin(_ work: Work) { store.commitLater { $0.work.append(work) } }

    private func countCopied(_ partition: Int, under membership: Membership, leader: NodeID?) {
        let isCopy = membership.members.contains { membership.previous?.contains($0) == false }
        let heard = speed.end(PartitionID(UInt16(partition)), epoch: membership.epoch)
        // A move that completes between two heartbeats is counted with the size of the leader's average partition.
        guard let progress = heard ?? (isCopy ? leader.flatMap(meanPartition) : nil) else { return }
        // A rebalancing task matches every move, so it counts only the moves that belong to no other task.
        let owners = store.state.work.indices.filter { store.state.work[$0].includes(membership) }
        let own = owners.filter { store.state.work[$0].kind != .rebalance }
        for index in own.isEmpty ? owners : own {
            // The addition wraps, because the nodes' statistics are only for display and must not crash the controller.
            store.commitLater { state in
                state.work[index].keys &+= progress.keys &+ progress.keysLeft
                state.work[index].bytes &+= progress.bytes &+ progress.bytesLeft
            }
        }
    }

    private func meanPartition(of node: NodeID) -> Heartbeat.Progress? {
        guard let report = monitor.reports[node] else { return nil }
        let held = UInt64(max(1, monitor.view.replicaCount(node)))
        return Heartbeat.Progress(
            keys: report.keys / held, keysLeft: 0, bytes: report.bytesOnDisk / held, bytesLeft: 0)
    }

    /// Periodically logs the progress of long tasks.
    func logProgress(_ map: ClusterMap, waiting: Int, now: Int) {
        for index in store.state.work.indices where now >= store.state.work[index].tellAt {
            let work = store.state.work[index]
            store.commitLater { state in
                state.work[index].tellAfter = min(work.tellAfter * 2, 24 * 3_600_000)
                state.work[index].tellAt = now + state.work[index].tellAfter
            }
            let progress = WorkProgress(speed: speed, waiting: waiting).document(work, map, now: now)
            let done = progress.partitions - progress.partitionsLeft
            let what =
                switch work.kind {
                case .repair: "Re-replication of \(work.name)"
                case .drain: "Draining \(work.name)"
                case .rebalance: "Rebalancing"
                }
            let rest = progress.msLeft.map { ", about \(Wording.duration($0)) left" } ?? ""
            store.events.log(
                .moveProgress, .info,
                "\(what): \(done) of \(Wording.partitions(progress.partitions)) done after "
                    + "\(Wording.duration(progress.runningMs))\(rest)",
                node: progress.node,
                ClusterEvent.Metrics(
                    partitions: done, durationMs: progress.runningMs, keys: progress.keys,
                    bytes: progress.bytes))
        }
    }

    /// Ends a task and returns its statistics for the event.
    func end(_ work: Work, partitions: Int, now: Int) -> ClusterEvent.Metrics {
        store.commitLater { state in state.work.removeAll { $0.kind == work.kind && $0.node == work.node } }
        return ClusterEvent.Metrics(
            partitions: partitions, durationMs: max(0, now - work.startedAt), keys: work.keys,
            bytes: work.bytes)
    }

    func endRepairs(_ map: ClusterMap, now: Int) {
        for repair in store.state.work where repair.kind == .repair {
            let held = map.partitions.count { $0.contains(repair.node) }
            let isInProgress = map.partitions.contains(where: repair.includes)
            let took = Wording.duration(now - repair.startedAt)
            if held == 0 {
                store.events.log(
                    .rereplicationFinished, .info,
                    "Re-replicated \(Wording.partitions(repair.partitions)) of \(repair.name) in \(took)",
                    node: repair.name, end(repair, partitions: repair.partitions, now: now))
            } else if monitor.detector.isLive(repair.node), monitor.reports[repair.node] != nil, !isInProgress {
                store.events.log(
                    .rereplicationFinished, .info,
                    "Re-replication of \(repair.name) was cancelled because it is no longer needed. The node keeps "
                        + "\(held) of its "
                        + Wording.partitions(repair.partitions),
                    node: repair.name, code: .cancelled,
                    end(repair, partitions: max(0, repair.partitions - held), now: now))
            }
        }
    }

    func endRebalance(_ map: ClusterMap, now: Int, isPlannerIdle: () -> Bool) {
        guard let index = work(.rebalance), !map.partitions.contains(where: \.isJoint) else { return }
        // The planner is also idle between two rounds of moves, but then some leader has not yet adopted the changes of
        // the last round.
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
        forgetFormer(map)
        let settings = monitor.view.settings
        speed.keep { partition, entry in
            let index = Int(partition.rawValue)
            return index < map.partitions.count && entry.epoch == map.partitions[index].epoch
                && (map.partitions[index].isJoint || now - entry.latestAt < 2 * settings.heartbeatMilliseconds)
        }
    }

    private func forgetFormer(_ map: ClusterMap) {
        guard !store.state.former.isEmpty else { return }
        let holders = Set(map.partitions.flatMap(\.everyone))
        let kept = store.state.former.filter { former in
            holders.contains(former.id) || store.state.work.contains { $0.node == former.id }
        }
        guard kept.count < store.state.former.count else { return }
        store.commitLater { $0.former = kept }
    }
}
