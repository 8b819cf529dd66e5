import KVProtocols
import KVReplication
import KVStorage
import KVPeers

/// Serves backup and restore requests for the partitions that this node leads.
final class BackupRequests {
    private static let memoryCheckMilliseconds: UInt64 = 20

    /// The limit of scans. All scans of a backup from one moment count as one.
    private let maximumScans: Int
    private let bytesPerScan: Int
    private let context: CoreContext
    private let replicas: Replicas
    private let operations: OperationRunner
    private let integrityChecker: IntegrityChecker
    private let holds: NodeHolds
    private let expiries: ExpiryCommitter
    private var lastMemoryCheckAt: UInt64 = 0
    /// The partitions that may have active scans.
    private var partitionsWithScans: Set<PartitionID> = []

    init(
        context: CoreContext, replicas: Replicas, operations: OperationRunner, integrityChecker: IntegrityChecker,
        holds: NodeHolds
    ) {
        self.holds = holds
        expiries = ExpiryCommitter(context: context, replicas: replicas, operations: operations)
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
        let (rank, backups) = (BackupRank(request, now: context.now), backups())
        let running: [BackupRank] = singleScanRanks + backups.compactMap(\.rank)
        let tokenScansAtLimit = rank.tokenScansIfAtQuota(among: running, limit: maximumScans)
        let mayBegin: Bool =
            running.count < maximumScans && tokenScansAtLimit == nil
            || request.pass != nil && backups.contains { $0.id == request.backupID }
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
        guard reply.state == .complete else { return expireRecords(of: reply, completion: completion) }
        // The barrier confirms that the scanned records are committed. As an internal read it is never
        // retried or forwarded, so it can only succeed under the ballot with which the records were scanned.
        operations.beginBackgroundRead(.barrier, in: partition, deadline: deadline) { [reply] in
            completion(.backup($0 == .barrierPassed ? reply : BackupReply(.waiting)))
        }
    }

    /// Sends the reply once its expired records have tombstones, which then replace them in the next pass. If that
    /// fails, the backup keeps those records with their expiry times.
    private func expireRecords(of reply: BackupReply, completion: @escaping @Sendable (PeerReply?) -> Void) {
        let now: UInt64 = context.wallTime
        let expired: [KeyRecord] = reply.records.filter {
            !$0.record.isTombstone && $0.record.expiresAt != 0 && $0.record.expiresAt <= now
        }
        var remaining: Int = expired.count
        guard remaining > 0 else { return completion(.backup(reply)) }
        expiries.commit(expired) { _, _, _ in
            remaining -= 1
            if remaining == 0 { completion(.backup(reply)) }
        }
    }

    /// Round 1 of a cut: each scan of the backup begins a pass, and later writes are held.
    func cut(_ id: BackupID, in partitions: [PartitionID], limit: UInt32) -> PeerReply {
        let copied: [PartitionID] = partitions.filter { replicas[$0]?.cutBackup(id) == true }
        let (hold, held) = holds.begin(copied, range: HeldRange(prefix: id.prefix), limit: limit)
        return .held(id: hold, held)
    }

    /// Keeps the backup's scans alive, or ends them. Returns the partitions that the client should download now.
    func poll(_ id: BackupID, ends: Bool) -> [PartitionID] {
        let backups: [BackupMemory] = backups()
        guard let backup = backups.first(where: { $0.id == id }) else { return [] }
        control(backup, ends ? .end : .keepAlive(now: context.now))
        return backup.urgentPartitions(share: share(of: backup, among: backups))
    }

    /// Starts queued expiries, and keeps each backup within its share of memory.
    func advance() {
        expiries.endTurn()
        guard !partitionsWithScans.isEmpty, context.now >= lastMemoryCheckAt + Self.memoryCheckMilliseconds else {
            return
        }
        lastMemoryCheckAt = context.now
        let all: [BackupMemory] = backups()
        for backup in all {
            let share: Int = share(of: backup, among: all)
            control(backup, .limitQueue(bytes: share / 2))
            guard backup.exceeds(share) else { continue }
            // Another cut costs the client less than another copy of a partition.
            control(backup, .dropCut)
            while let rest = backups().first(where: { $0.id == backup.id }), rest.exceeds(share),
                let partition = rest.largestScan
            {
                replicas[partition]?.controlBackup(backup.id, .overflow)
            }
        }
    }

    /// The memory is divided evenly, and a backup with a read-only token gets at most half.
    private func share(of backup: BackupMemory, among backups: [BackupMemory]) -> Int {
        let count: Int = max(backups.count + singleScanRanks.count, backup.rank?.isReadOnly == true ? 2 : 1)
        return context.settings.maximumTotalBackupQueueBytes / count
    }

    private func backups() -> [BackupMemory] {
        partitionsWithScans = partitionsWithScans.filter { replicas[$0]?.machine.activeBackups ?? 0 > 0 }
        var backups: [BackupMemory] = []
        for partition in partitionsWithScans.sorted() {
            for usage in replicas[partition]?.machine.backupUsages ?? [] {
                if let index = backups.firstIndex(where: { $0.id == usage.id }) {
                    backups[index].scans.append((partition, usage))
                } else {
                    backups.append(BackupMemory(id: usage.id, scans: [(partition, usage)]))
                }
            }
        }
        return backups
    }

    private func control(_ backup: BackupMemory, _ control: BackupControl) {
        for scan in backup.scans { replicas[scan.partition]?.controlBackup(backup.id, control) }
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
        if let backup = backups().first(where: { $0.rank == rank }) { return control(backup, .end) }
        guard let partition = partitionsWithScans.sorted().first(where: { ranks(in: $0).contains(rank) }) else {
            return
        }
        replicas[partition]?.dropBackup(rank)
    }

    private var singleScanRanks: [BackupRank] { partitionsWithScans.sorted().flatMap(ranks) }

    /// The rank of each scan in the partition that does not belong to a backup from one moment.
    private func ranks(in partition: PartitionID) -> [BackupRank] { replicas[partition]?.machine.backupRanks ?? [] }
}
