import KVDocuments
import KVPlacement
import KVProtocols

/// Builds the document of `GET /partitions`.
struct PartitionsReport {
    let view: ClusterView
    let assessment: Assessment
    let taskProgress: MoveTaskProgress

    /// All partitions, problems first. Empty before the first map.
    func document() -> PartitionsDocument {
        guard let map = view.clusterMap else {
            return PartitionsDocument(summary: PartitionCountsDocument(), work: [], partitions: [])
        }
        let now = view.now
        var summary = PartitionCountsDocument()
        summary.total = map.partitions.count
        summary.waiting = taskProgress.waitingMoveCount
        var list = map.partitions.enumerated().map { index, membership in
            let assessed: Assessment.Partition = assessment.partitions[index]
            let (leader, state) = (assessed.leader, assessed.state)
            let quarantined = membership.everyone.filter { view.isQuarantined($0, in: index) }
            let lagging = (leader?.laggingMembers ?? []).filter { !quarantined.contains($0) } + quarantined
            switch state {
            case .ok: summary.ok += 1
            case .moving: summary.moving += 1
            case .underReplicated: summary.underReplicated += 1
            default: summary.leaderless += 1
            }
            var row = PartitionsDocument.Partition(
                partition: index, epoch: membership.epoch, members: membership.members.map(view.name),
                previous: membership.previous?.map(view.name), leader: leader.map { view.name(of: $0.node) },
                synced: leader.map { $0.isSynced && $0.epoch == membership.epoch } ?? false,
                lagging: lagging.map(view.name), state: state,
                progress: leader.flatMap { taskProgress.progress(of: index, $0) })
            (row.reads, row.writes, row.redundancy) = (
                assessed.isReadable, assessed.isWritable, assessed.redundancy
            )
            if !quarantined.isEmpty { row.quarantined = quarantined.map(view.name) }
            let (quorum, count) = (membership.quorum ?? map.unsizedPolicy.quorum, membership.members.count)
            let quorumSizes = (write: quorum.write(of: count), read: quorum.read(of: count))
            if quorumSizes != (count / 2 + 1, count / 2 + 1) {
                (row.writeQuorum, row.readQuorum) = (quorumSizes.write, quorumSizes.read)
            }
            return row
        }
        let rank = PartitionsDocument.State.worstFirst
        list.sort { left, right in
            (rank.firstIndex(of: left.state) ?? 0, left.partition)
                < (rank.firstIndex(of: right.state) ?? 0, right.partition)
        }
        return PartitionsDocument(
            summary: summary, work: view.state.work.map { taskProgress.document($0, map, now: now) }, partitions: list)
    }
}
