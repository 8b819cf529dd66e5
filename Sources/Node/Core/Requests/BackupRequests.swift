import KVProtocols
import KVReplication
import KVStorage
import KVPeers

/// Serves backup and restore requests for the partitions that this node leads.
final class BackupRequests {
    private let maximumScans: Int
    private let scanBytes: Int
    private let context: CoreContext
    private let replicas: Replicas
    private let operations: OperationRunner
    private let integrityChecker: IntegrityChecker
    /// The partitions that may have active scans.
    private var scanned: Set<PartitionID> = []

    init(context: CoreContext, replicas: Replicas, operations: OperationRunner, integrityChecker: IntegrityChecker) {
        self.context = context
        self.replicas = replicas
        self.operations = operations
        self.integrityChecker = integrityChecker
        // With little memory, a few scans that can finish are better than many that overflow.
        maximumScans = min(max(context.settings.backupBytes / PartitionMachine.backupScanBytes, 2), 8)
        scanBytes = min(context.settings.backupBytes / maximumScans, PartitionMachine.backupScanBytes)
    }

    func scan(
        _ partition: PartitionID, _ request: BackupRequest, deadline: UInt64,
        completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        guard context.storage.failure == nil, let replica = replicas[partition] else {
            return completion(.backup(BackupReply(.notLeader)))
        }
        scanned = scanned.filter { !ranks(in: $0).isEmpty }
        let (rank, running) = (BackupRank(request, now: context.now), scanned.sorted().flatMap(ranks))
        let share = rank.exhaustedShare(of: running, limit: maximumScans)
        let mayBegin = running.count < maximumScans && share == nil
        scanned.insert(partition)
        var (reply, corrupt) = replica.backUp(
            request, newScanBytes: mayBegin ? scanBytes : nil, now: context.now, wall: context.wall)
        if reply.state == .busy, let lowest = (share ?? running).min(), rank.displaces(lowest) {
            dropScan(lowest)
            (reply, corrupt) = replica.backUp(request, newScanBytes: scanBytes, now: context.now, wall: context.wall)
        }
        // The backup client polls, so nothing has to wait for the prefetches that this step has started.
        _ = context.prefetcher.takeMisses()
        if let corrupt {
            let error = StorageError(.damaged, "a backup found a corrupt record")
            integrityChecker.foundCorrupt(partition, corrupt, error, isCurrent: true)
        }
        guard reply.state == .complete else { return completion(.backup(reply)) }
        // The barrier confirms that the scanned records are committed. With the `.listing` origin it is never retried
        // or forwarded, so it passes under the scan's ballot or not at all.
        operations.begin(
            partition, .barrier, deadline: deadline,
            from: .listing { [reply] in completion(.backup($0 == .passed ? reply : BackupReply(.waiting))) })
    }

    /// Raises the partition's ballot counter, which is the first component of new versions, to at least `counter`.
    /// - Returns: `.passed` if the ballot counter is already high enough. Otherwise a rejection, after which the caller
    ///   retries.
    func raiseVersions(in partition: PartitionID, to counter: UInt64) -> Outcome {
        guard let ballot = replicas[partition]?.leadingBallot else { return .refused(.notLeader(leader: nil)) }
        guard ballot.counter < counter else { return .passed }
        replicas.step(partition, .versionFloor(counter))
        return .refused(.electing)
    }

    /// Aborts a scan. Its client receives `.lost`, and restarts the scan of the partition.
    private func dropScan(_ rank: BackupRank) {
        guard let partition = scanned.sorted().first(where: { ranks(in: $0).contains(rank) }) else { return }
        replicas[partition]?.dropBackup(rank)
    }

    private func ranks(in partition: PartitionID) -> [BackupRank] { replicas[partition]?.machine.backupRanks ?? [] }
}
