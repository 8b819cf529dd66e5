import KVProtocols
import KVReplication
import KVStorage

/// Holds operations back until the reader threads have fetched their records. Operations on the same key stay in order.
/// An operation that needs no read may overtake queued operations on other keys.
struct OperationPrefetch {
    enum Decision {
        case ready, queued
        /// The operation needs a read, and the reader pool is too far behind.
        case rejected
    }

    private var queue = PrefetchQueue<(id: UInt64, keys: [Key])>()
    /// The number of queued operations on each key.
    private var keyCounts: [Key: Int] = [:]

    var isEmpty: Bool { queue.isEmpty }
    var count: Int { queue.count }
    var ids: [UInt64] { queue.items.map(\.id) }

    /// Starts the operation's reads.
    /// - Parameter isBackupRunning: whether a backup may need the value that a write replaces.
    mutating func admit(
        _ id: UInt64, _ operation: Operation, in partition: PartitionID, storage: NodeStorage, isBackupRunning: Bool
    ) -> Decision {
        let needsValues =
            switch operation {
            case .put(_, _, Operation.keptExpiry, _): true
            case .put(_, _, _, .none), .delete(_, .none): isBackupRunning
            default: true
            }
        let keys = operation.keys
        let lane: ReadLane = .client(keyCount: keys.count)
        let isBacklogged: Bool = storage.prefetcher.isBacklogged(lane)
        for key in keys { _ = storage.prefetch(partition, key, value: needsValues, lane: lane) }
        let fetches = storage.prefetcher.takeMisses()
        if isBacklogged, !fetches.isEmpty { return .rejected }
        guard !fetches.isEmpty || keys.contains(where: { keyCounts[$0] != nil }) else { return .ready }
        for key in keys { keyCounts[key, default: 0] += 1 }
        queue.append((id, keys), in: partition, after: fetches)
        return .queued
    }

    mutating func takeReady() -> [UInt64] {
        let ready = queue.takeReady()
        for key in ready.lazy.flatMap(\.keys) {
            if let count = keyCounts.removeValue(forKey: key), count > 1 { keyCounts[key] = count - 1 }
        }
        return ready.map(\.id)
    }

    func checkInvariants() -> [String] {
        let counted = Dictionary(queue.items.flatMap(\.keys).map { ($0, 1) }, uniquingKeysWith: +)
        return counted == keyCounts ? [] : ["the counts of prefetched keys differ from the queue"]
    }
}
