import DequeModule
import KVProtocols
import KVReplication
import KVStorage

/// Commits the tombstones of the expired keys that a page omits (rule 9). Without them, a leader with another clock, or
/// this one after a clock step, would return those keys again.
final class ExpiryCommitter {
    private struct Expiry {
        let partition: PartitionID
        let key: Key
        let version: Version
        /// The leadership under which the key was found to have expired.
        let ballot: Ballot?
        let expiresAt: UInt64
        let deadline: UInt64
        let completion: (_ isCommitted: Bool) -> Void
    }

    /// After this long, a page ends before its first uncommitted expiry, so that it is returned within its deadline.
    private static let timeoutMilliseconds: UInt64 = 1_000
    private static let maximumInFlight: Int = 1_024

    private let context: CoreContext
    private let replicas: Replicas
    private let operations: OperationRunner
    private var queue: Deque<Expiry> = []
    private var inFlightCount: Int = 0

    init(context: CoreContext, replicas: Replicas, operations: OperationRunner) {
        self.context = context
        self.replicas = replicas
        self.operations = operations
    }

    /// Queues the records, which a scan has found in this turn. `completion` is called once for each of them, with
    /// whether that record can never be returned again. It may be called during a step of a state machine.
    func commit(_ expired: [KeyRecord], completion: @escaping (Key, PartitionID, _ isCommitted: Bool) -> Void) {
        for entry in expired {
            let partition: PartitionID = entry.key.partition(of: context.settings.partitions)
            queue.append(
                Expiry(
                    partition: partition, key: entry.key, version: entry.record.version,
                    ballot: replicas[partition]?.leadingBallot,
                    expiresAt: entry.record.expiresAt, deadline: context.now + Self.timeoutMilliseconds,
                    completion: { completion(entry.key, partition, $0) }))
        }
    }

    /// Starts queued expiries. Their number is limited, because clients' operations wait behind them.
    func endTurn() {
        guard !queue.isEmpty else { return }
        let limit: Int = min(
            Self.maximumInFlight / (context.prefetcher.isSlow ? 4 : 1), max(1, context.settings.maximumOperations / 4))
        while let next = queue.first, inFlightCount < limit || context.now >= next.deadline {
            begin(queue.removeFirst())
        }
    }

    func stop() {
        for expiry in exchange(&queue, with: []) { expiry.completion(false) }
    }

    private func begin(_ expiry: Expiry) {
        let partition: PartitionID = expiry.partition
        guard context.now < expiry.deadline, replicas[partition]?.machine.isLeading == true else {
            return expiry.completion(false)
        }
        inFlightCount += 1
        // No version meets this condition, so the delete only makes the leader replace an expired record with a
        // tombstone. A get would do that too, but only a delete waits for space on a full disk.
        operations.begin(
            partition, .delete(expiry.key, .version([])), deadline: expiry.deadline,
            from: .internalRead { [unowned self] outcome in
                inFlightCount -= 1
                expiry.completion(isCommitted(expiry, outcome))
            })
    }

    private func isCommitted(_ expiry: Expiry, _ outcome: Outcome) -> Bool {
        guard case .conditionFailed(let current) = outcome else { return false }
        guard let current else { return true }
        // A later write of this leader has found the key absent too, unless the clock has stepped back. Retrying after
        // each such write would starve the listings of keys that keep expiring and being created.
        return current != expiry.version && current.ballot == expiry.ballot && context.wallTime >= expiry.expiresAt
    }
}
