import KVProtocols
import KVReplication

/// Expired values are deleted without a client's help: the leader reads them, which turns them into tombstones.
extension NodeCore {
    /// The limit of expiries per tick of the machines, as clients share the node.
    private static let expiriesAtOnce = 256
    private static let timeoutMilliseconds: UInt64 = 5_000

    /// Queues a value with an expiry that this leader has written.
    func noteExpiry(_ partition: PartitionID, _ operation: Operation, _ outcome: Outcome) {
        if case .transaction(let transaction) = operation, case .transacted(let isCommitted, let outcomes) = outcome {
            for (part, outcome) in zip(isCommitted ? transaction.then : transaction.otherwise, outcomes) {
                noteExpiry(partition, part, outcome)
            }
        }
        // An increment that created its key returns its amount. Queueing another one by chance only costs a read.
        if case .increment(let key, let amount, let expiresAt) = operation, expiresAt != 0,
            case .written(_, _, _, let sum) = outcome, sum == amount
        {
            expiries.add(partition, key, at: expiresAt)
        }
        guard case .put(let key, _, let expiresAt, _) = operation, expiresAt != 0, case .written = outcome else {
            return
        }
        expiries.add(partition, key, at: expiresAt)
    }

    func endExpired() {
        for (partition, key) in expiries.take(upTo: wall, limit: Self.expiriesAtOnce) { end(partition, key) }
    }

    /// The storage's search found expired values, in a partition that another node may lead.
    func foundExpired(_ partition: PartitionID, _ keys: [Key]) {
        for key in keys { end(partition, key) }
    }

    private func end(_ partition: PartitionID, _ key: Key) {
        guard replicas[Int(partition.rawValue)]?.machine.isSynced == true, !refusesWrites else { return }
        // No client asked for this read, so it must not slow the repair of members as client traffic does.
        let served = servedAt
        begin(partition, .get(key), deadline: now + Self.timeoutMilliseconds, from: .listing { _ in })
        servedAt = served
    }
}
