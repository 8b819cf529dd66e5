import KVProtocols
import KVReplication
import KVStorage
import KVPeers

/// Serves backup and restore requests for the partitions that this node leads.
final class BackupRequests {
    private let maximumScans: Int
    private let bytesPerScan: Int
    private let context: CoreContext
    private let replicas: Replicas
    private let operations: OperationRunner
    private let integrityChecker: IntegrityChecker
    /// The partitions that may have active scans.
    private var partitionsWithScans: Set<PartitionID> = []

    init(context: CoreContext, replicas: Replicas, operations: OperationRunner, integrityChecker: IntegrityChecker) {
        self.context = context
        self.replicas = replicas
        self.operations = operations
        self.integrityChecker = integrityChecker
        // With little memory, a few scans that can finish are better than many that overflow.
        maximumScans = min(
            max(context.settings.maximumTotalBackupQueueBytes / PartitionMachine.maximumBackupQueueBytes, 2), 8)
        bytesPerScan = min(
            context.settings.maximumTotalBackupQueueBytes / maximumScans, PartitionMachine.maximumBackupQueueBytes)
    }

    /// Serves the next step of a backup scan. If too many scans are running, a new scan may displace one of a lower
    /// priority (`BackupRank`).
    func scan(
        _ partition: PartitionID, _ request: BackupRequest, deadline: UInt64,
        completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        guard context.storage.failure == nil, let replica = replicas[partition] else {
            return completion(.backup(BackupReply(.notLeader)))
        }
        partitionsWithScans = partitionsWithScans.filter { !ranks(in: $0).isEmpty }
        let (rank, running) = (BackupRank(request, now: context.now), partitionsWithScans.sorted().flatMap(ranks))
        let tokenScansAtLimit = rank.tokenScansIfAtQuota(among: running, limit: maximumScans)
        let mayBegin = running.count < maximumScans && tokenScansAtLimit == nil
        partitionsWithScans.insert(partition)
        var (reply, corruptKey) = replica.backUp(
            request, newScanBytes: mayBegin ? bytesPerScan : nil, now: context.now, wallTime: context.wallTime)
        if reply.state == .busy, let lowest = (tokenScansAtLimit ?? running).min(), rank.mayReplace(lowest) {
            dropScan(lowest)
            (reply, corruptKey) = replica.backUp(
                request, newScanBytes: bytesPerScan, now: context.now, wallTime: context.wallTime)
        }
        // The backup client polls, so nothing has to wait for the prefetches that this step has started.
        _ = context.prefetcher.takeMisses()
        if let corruptKey {
            let error = StorageError(.damaged, "a backup found a corrupt record")
            integrityChecker.handleCorruptRecord(partition, corruptKey, error, wasFoundInThisTurn: true)
        }
        guard reply.state == .complete else { return completion(.backup(reply)) }
        // The barrier confirms that the scanned records are committed. With the `.internalRead` origin it is never
        // retried or forwarded, so it can only succeed under the ballot with which the records were scanned.
        operations.begin(
            partition, .barrier, deadline: deadline,
            from: .internalRead { [reply] in completion(.backup($0 == .barrierPassed ? reply : BackupReply(.waiting))) }
        )
    }

    /// Raises the partition's ballot counter, which is the first component of new versions, to at least `counter`.
    /// - Returns: `.barrierPassed` if the ballot counter is already high enough. Otherwise a rejection, after which the
    ///   caller retries.
    func raiseVersions(in partition: PartitionID, to counter: UInt64) -> Outcome {
        guard let ballot = replicas[partition]?.leadingBallot else { return .rejected(.notLeader(leader: nil)) }
        guard ballot.counter < counter else { return .barrierPassed }
        replicas.step(partition, .versionFloor(counter))
        return .rejected(.electing)
    }

    /// Aborts a scan. Its client receives `.lost`, and restarts the scan of the partition.
    private func dropScan(_ rank: BackupRank) {
        guard let partition = partitionsWithScans.sorted().first(where: { ranks(in: $0).contains(rank) }) else {
            return
        }
        replicas[partition]?.dropBackup(rank)
    }

    /// The rank of each backup scan that is running in the partition.
    private func ranks(in partition: PartitionID) -> [BackupRank] { replicas[partition]?.machine.backupRanks ?? [] }
}
