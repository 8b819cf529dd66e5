import KVDocuments
import KVProtocols

/// Estimates the progress of re-replication, drains and rebalancing.
struct MoveTaskProgress {
    let speed: MoveSpeed
    /// The number of partitions that should move but have not started yet.
    let waitingMoveCount: Int

    /// The number of the task's partitions that have not moved yet.
    private func partitionsLeft(_ task: MoveTask, _ map: ClusterMap) -> Int {
        switch task.kind {
        case .repair, .drain: map.partitions.count { $0.contains(task.node) }
        case .rebalance: map.partitions.count(where: \.isJoint) + waitingMoveCount
        }
    }

    /// The task as `GET /partitions` and `/stream` show it.
    func document(_ task: MoveTask, _ map: ClusterMap, now: Int) -> PartitionsDocument.Work {
        let left = partitionsLeft(task, map)
        let total = max(left, task.kind == .rebalance ? task.partitions + waitingMoveCount : task.partitions)
        var (keys, bytes) = (task.keys, task.bytes)
        var done = Double(total - left)
        for (index, membership) in map.partitions.enumerated() where task.includes(membership) {
            guard let entry = speed.entries[PartitionID(UInt16(index))], entry.epoch == membership.epoch else {
                continue
            }
            keys &+= entry.latest.keys
            bytes &+= entry.latest.bytes
            let totalKeys = entry.latest.keys &+ entry.latest.keysLeft
            if totalKeys > 0 { done += Double(entry.latest.keys) / Double(totalKeys) }
        }
        let elapsed = max(0, now - task.startedAt)
        let remaining = max(0, Double(total) - done)
        // A task that is waiting, for example for disk space, has no predictable end.
        let isWaiting = left > 0 && !map.partitions.contains(where: task.includes)
        let estimate = done > 0 && !isWaiting ? remaining * Double(elapsed) / done : .infinity
        return PartitionsDocument.Work(
            kind: task.kind.rawValue, node: task.name.isEmpty ? nil : task.name, partitions: total,
            partitionsLeft: left, keys: keys, bytes: bytes, runningMs: elapsed,
            msLeft: estimate < 1e12 ? Int(estimate) : nil)
    }

    func progress(of partition: Int, _ leader: LeaderReport) -> PartitionsDocument.Progress? {
        guard let progress = leader.progress else { return nil }
        return PartitionsDocument.Progress(
            keys: progress.keys, keysLeft: progress.keysLeft, bytes: progress.bytes, bytesLeft: progress.bytesLeft,
            msLeft: speed.millisecondsLeft(PartitionID(UInt16(partition)), epoch: leader.epoch))
    }
}
