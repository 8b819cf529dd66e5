import KVProtocols
import KVReplication
import KVStorage

/// Decides which failed requests are evidence of a fault, and attributes each such failure to a cause and to nodes. The
/// monitor never sees successful requests, so it adds no work to them. Times are in milliseconds.
///
/// A leader classifies the failures of the operations that it ran, because only the leader can distinguish contention
/// from slow replication. The node that forwarded an operation classifies only the failures that the leader may have
/// missed, for example because of a broken link.
final class OutcomeMonitor {
    private typealias Blame = (cause: FailedRequests.Cause, nodes: [NodeID])

    /// A request that times out counts as a failure only if its timeout was at least this long: 2 s, less an allowance
    /// for forwarding. Shorter timeouts can expire in a healthy cluster.
    private static let minimumTimeout: UInt64 = 1_900
    /// Like `minimumTimeout`, for a Redis listener, whose default timeout is 1.5 s. `checkCommits` uses half of this
    /// value, because a command may have to wait for two commits.
    private static let minimumCommandTimeout: UInt64 = 1_400
    /// While commits are faster than this, a queue for one key is attributed to contention between its clients.
    private static let fastCommitMilliseconds: UInt64 = 1_000
    /// If commits take at least this long, an `.overloaded` rejection is blamed on the replicas that the leader is
    /// waiting for. Otherwise it counts as ordinary load.
    private static let stalledCommitMilliseconds: UInt64 = 5_000

    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let replicas: Replicas
    private var log = FailureLog()
    /// The number of pending writes of each key. It is filled only while the node times out overdue operations; see
    /// `countPendingWrites`.
    private var pendingWriteCounts: [Key: Int] = [:]

    init(context: CoreContext, cluster: ClusterState, peers: Peers, replicas: Replicas) {
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.replicas = replicas
    }

    func report() -> [FailedRequests] { log.report(now: context.now) }

    /// Counts the pending writes of each key, to detect contention. Call this method before failing overdue operations,
    /// and pass all pending operations of the affected partitions. Call it again afterwards with an empty sequence.
    func countPendingWrites(in operations: some Sequence<PendingOperation>) {
        pendingWriteCounts = [:]
        for pending in operations where pending.operation.isWrite {
            for key in Set(pending.operation.keys) { pendingWriteCounts[key, default: 0] += 1 }
        }
    }

    /// Records an operation that was rejected, or whose outcome is unknown.
    /// - Parameter responder: the node that the outcome came from; `nil` if this node stopped waiting.
    func recordFailure(of pending: PendingOperation, _ outcome: Outcome, from responder: NodeID?) {
        // Internal reads are barriers for listings and backups, or reads that delete an expired key. They are retried,
        // so their failures do not count.
        if case .internalRead = pending.origin { return }
        if context.now >= pending.deadline, hasShortTimeout(pending) { return }
        guard let blame = blame(for: pending, outcome, from: responder) else { return }
        record(blame, isWrite: pending.operation.isWrite, in: pending.partition, begunAt: pending.begunAt)
    }

    /// Records a partition that a listing has omitted after all its attempts failed.
    func recordListingFailure(in partition: PartitionID, leader: NodeID?, begunAt: UInt64) {
        let blame: Blame =
            leader.map { $0 == cluster.me ? blameAwaitedReplicas(in: partition) : (.link, [$0]) }
            ?? blameMissingLeader(of: partition)
        record(blame, isWrite: false, in: partition, begunAt: min(begunAt, context.now))
    }

    /// Records a command that a Redis listener has stopped waiting for.
    func recordCommandTimeout(in partition: PartitionID, leader: NodeID?, isWrite: Bool, after duration: UInt64) {
        guard duration >= Self.minimumCommandTimeout else { return }
        let blame: Blame = leader.map { (.application, [$0]) } ?? blameMissingLeader(of: partition)
        record(blame, isWrite: isWrite, in: partition, begunAt: context.now - min(duration, context.now))
    }

    /// Records a failure if the partition's commits are slow. Call this method regularly for a partition that runs a
    /// `PartitionApplication`, such as Redis. `recordFailure` would miss slow commits there: a client's command times
    /// out, but the operation behind it keeps running and usually succeeds.
    func checkCommits(in partition: PartitionID) {
        guard commitDelay(in: partition) >= Self.minimumCommandTimeout / 2 else { return }
        record(
            (.slowCommit, replicas[partition]?.machine.awaitedMembers ?? []), isWrite: true, in: partition,
            begunAt: context.now)
    }

    private func record(_ blame: Blame, isWrite: Bool, in partition: PartitionID, begunAt: UInt64) {
        for node in blame.nodes {
            let cause: FailedRequests.Cause = blame.cause == .replica && node == cluster.me ? .storage : blame.cause
            let seriesKey = FailureLog.SeriesKey(isWrite: isWrite, cause: cause, node: node)
            log.record(seriesKey, in: partition, begunAt: begunAt, now: context.now)
        }
    }

    private func hasShortTimeout(_ pending: PendingOperation) -> Bool {
        let transferTime = UInt64(pending.operation.journalBytes / Operation.minimumBytesPerMillisecond)
        return pending.deadline < pending.begunAt + max(Self.minimumTimeout, transferTime)
    }

    private func blame(for pending: PendingOperation, _ outcome: Outcome, from responder: NodeID?) -> Blame? {
        let partition: PartitionID = pending.partition
        let isRemote: Bool = responder != nil && responder != cluster.me
        switch outcome {
        case .rejected(.tooLarge):
            return nil
        case .rejected(.notLeader), .rejected(.electing), .rejected(.noQuorum):
            // If another node sent the operation here because it took this node for the leader, that node retries it.
            return pending.origin.assumesLocalLeader ? nil : blameMissingLeader(of: partition)
        case .rejected(.overloaded):
            guard !isRemote else { return nil }
            if context.storage.isBackendBlockingWrites { return (.storage, [cluster.me]) }
            return commitDelay(in: partition) >= Self.stalledCommitMilliseconds
                ? blameAwaitedReplicas(in: partition) : nil
        case .rejected(.full):
            guard !isRemote else { return nil }
            return (.storage, fullReplicas(of: partition))
        case .rejected(.failed):
            return (.storage, [responder ?? cluster.me])
        default:
            break
        }
        switch pending.stage {
        case .waiting:
            return blameMissingLeader(of: partition)
        case .prefetching:
            return (.storage, [cluster.me])
        case .forwarded(let node):
            guard isRemote, !peers.silentNodes.contains(node) else { return (.link, [node]) }
            // The leader normally counts the failure. But if this node first had to search for the leader, the
            // remaining timeout may have been too short for the leader to count it. `lastRejection` is `.timeout` until
            // the first rejection.
            return pending.leaderlessSince != nil || pending.lastRejection != .timeout
                ? blameMissingLeader(of: partition) : nil
        case .inStateMachine:
            return isContended(pending) ? nil : blameAwaitedReplicas(in: partition)
        }
    }

    /// Whether the operation was delayed by other writes to its keys, in a partition that commits quickly.
    private func isContended(_ pending: PendingOperation) -> Bool {
        let ownWriteCount: Int = pending.operation.isWrite ? 1 : 0
        return pending.operation.keys.contains { pendingWriteCounts[$0, default: 0] > ownWriteCount }
            && replicas[pending.partition]?.machine.isSynced == true
            && commitDelay(in: pending.partition) < Self.fastCommitMilliseconds
    }

    /// The replicas whose disks are full. A leader with free space also rejects a write that too few followers can
    /// store. Without such replicas, the write was too large for this node's free space.
    private func fullReplicas(of partition: PartitionID) -> [NodeID] {
        guard let machine = replicas[partition]?.machine else { return [cluster.me] }
        let full: [NodeID] = machine.fullNodes.filter(machine.state.membership.contains)
        return full.isEmpty ? [cluster.me] : full
    }

    private func commitDelay(in partition: PartitionID) -> UInt64 {
        replicas[partition]?.machine.commitDelay(now: context.now) ?? 0
    }

    /// Blames the replicas whose responses the leader is waiting for. If there are none, blames a missing leader.
    private func blameAwaitedReplicas(in partition: PartitionID) -> Blame {
        let nodes: [NodeID] = replicas[partition]?.machine.awaitedMembers ?? []
        return nodes.isEmpty ? blameMissingLeader(of: partition) : (.replica, nodes)
    }

    /// Attributes a failure to a missing leader. Blames the replicas to which this node has no link, or all replicas if
    /// it has a link to each of them.
    private func blameMissingLeader(of partition: PartitionID) -> Blame {
        let members: [NodeID] = cluster.map?.partitions[Int(partition.rawValue)].everyone ?? []
        let unlinked: [NodeID] = members.filter { $0 != cluster.me && !peers.connected.contains($0) }
        return (.leader, unlinked.isEmpty ? members : unlinked)
    }
}
