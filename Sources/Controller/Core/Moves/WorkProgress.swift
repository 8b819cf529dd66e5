import KVDocuments
import KVProtocols

/// Estimates the progress of re-replication, drains and rebalancing.
struct WorkProgress {
    let speed: MoveSpeed
    /// The number of partitions that should move but have not started yet.
    let waiting: Int

    /// The number of the task's partitions that have not moved yet.
    private func partitionsLeft(_ work: Work, _ map: ClusterMap) -> Int {
        switch work.kind {
        case .repair, .drain: map.partitions.count { $0.contains(work.node) }
        case .rebalance: map.partitions.count(where: \.isJoint) + waiting
        }
    }

    /// The task as `GET /partitions` and `/stream` show it.
    func document(_ work: Work, _ map: ClusterMap, now: Int) -> PartitionsDocument.Work {
        let left = partitionsLeft(work, map)
        let total = max(left, work.kind == .rebalance ? work.partitions + waiting : work.partitions)
        var (keys, bytes) = (work.keys, work.bytes)
        var done = Double(total - left)
        for (index, membership) in map.partitions.enumerated() where work.includes(membership) {
            guard let entry = speed.entries[PartitionID(UInt16(index))], entry.epoch == membership.epoch else {
                continue
            }
            keys &+= entry.latest.keys
            bytes &+= entry.latest.bytes
            let all = entry.latest.keys &+ entry.latest.keysLeft
            if all > 0 { done += Double(entry.latest.keys) / Double(all) }
        }
        let elapsed = max(0, now - work.startedAt)
        let rest = max(0, Double(total) - done)
        // A task that is waiting, for example for disk space, has no predictable end.
        let isWaiting = left > 0 && !map.partitions.contains(where: work.includes)
        let estimate = done > 0 && !isWaiting ? rest * Double(elapsed) / done : .infinity
        return PartitionsDocument.Work(
            kind: work.kind.rawValue, node: work.name.isEmpty ? nil : work.name, partitions: total,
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
