import KVProtocols
import KVReplication
import KVStorage
import KVTransport

/// Serves backup and restore requests for the partitions that this node leads.
final class BackupRequests {
    private static let maximumScans = 8

    private let context: CoreContext
    private let replicas: Replicas
    private let operations: OperationRunner
    private let auditor: Auditor
    /// The partitions that may have active scans.
    private var scanned: Set<PartitionID> = []

    init(context: CoreContext, replicas: Replicas, operations: OperationRunner, auditor: Auditor) {
        (self.context, self.replicas, self.operations, self.auditor) = (context, replicas, operations, auditor)
    }

    func scan(
        _ partition: PartitionID, _ request: BackupRequest, deadline: UInt64,
        completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        guard context.storage.failure == nil, let replica = replicas[partition] else {
            return completion(.backup(BackupReply(.notLeader)))
        }
        scanned = scanned.filter { activeScans(in: $0) > 0 }
        let mayBegin = scanned.reduce(0) { $0 + activeScans(in: $1) } < Self.maximumScans
        scanned.insert(partition)
        let (reply, damaged) = replica.backUp(request, mayBegin: mayBegin, now: context.now, wall: context.wall)
        // The sender polls, so nothing has to wait for the reads that the step has started.
        _ = context.prefetcher.takeMisses()
        if let damaged {
            let error = StorageError(.damaged, "a backup found a corrupt record")
            auditor.foundDamaged(partition, damaged, error, isCurrent: true)
        }
        guard reply.state == .complete else { return completion(.backup(reply)) }
        // The barrier of a listing is never retried or forwarded, so it passes under the scan's ballot or not at all.
        operations.begin(
            partition, .barrier, deadline: deadline,
            from: .listing { completion(.backup($0 == .passed ? reply : BackupReply(.waiting))) })
    }

    /// Returns `.passed` if the ballot counter is at least `counter`. Otherwise it starts to raise it.
    func raiseVersions(in partition: PartitionID, to counter: UInt64) -> Outcome {
        guard let ballot = replicas[partition]?.machine.leadingBallot else { return .refused(.notLeader(leader: nil)) }
        guard ballot.counter < counter else { return .passed }
        replicas.step(partition, .versionFloor(counter))
        return .refused(.electing)
    }

    private func activeScans(in partition: PartitionID) -> Int { replicas[partition]?.machine.activeBackups ?? 0 }
}
