import KVProtocols
import KVReplication

/// Values with an expiry that this leader wrote. With this queue they are deleted, and watchers told, soon after they
/// expire. It is bounded and in memory only: the storage's search finds the remaining ones later.
struct ExpiryQueue {
    static let limit = 65_536
    /// Keys that expire within the same span of this many milliseconds share a slot.
    private static let grain: UInt64 = 100

    private var due: [UInt64: [(PartitionID, Key)]] = [:]
    private(set) var count = 0
    private var earliest = UInt64.max

    /// - Parameter time: in milliseconds since 1970.
    mutating func add(_ partition: PartitionID, _ key: Key, at time: UInt64) {
        guard count < ExpiryQueue.limit else { return }
        let slot = time / ExpiryQueue.grain + 1
        due[slot, default: []].append((partition, key))
        count += 1
        earliest = min(earliest, slot)
    }

    /// Queues the values with an expiry that the operation has written.
    mutating func note(_ operation: Operation, _ outcome: Outcome, in partition: PartitionID) {
        switch operation {
        case .transaction(let transaction):
            guard case .transacted(let isCommitted, let outcomes) = outcome else { return }
            for (part, outcome) in zip(isCommitted ? transaction.then : transaction.otherwise, outcomes) {
                note(part, outcome, in: partition)
            }
        case .increment(let key, let amount, let expiresAt) where expiresAt != 0:
            // An increment that created its key returns its amount. Queueing another one by chance only costs a read.
            if case .written(_, _, _, amount) = outcome { add(partition, key, at: expiresAt) }
        case .put(let key, _, let expiresAt, _) where expiresAt != 0:
            if case .written = outcome { add(partition, key, at: expiresAt) }
        default:
            break
        }
    }

    /// Removes and returns expired keys, the earliest first. Whole slots are taken, so there may be more than `limit`.
    /// Costs nothing while no key has expired.
    mutating func take(upTo time: UInt64, limit: Int) -> [(PartitionID, Key)] {
        let now = time / ExpiryQueue.grain
        guard earliest <= now else { return [] }
        var over: [(PartitionID, Key)] = []
        for slot in due.keys.filter({ $0 <= now }).sorted() {
            guard over.count < limit else { break }
            over += due.removeValue(forKey: slot) ?? []
        }
        count -= over.count
        earliest = due.keys.min() ?? .max
        return over
    }
}
