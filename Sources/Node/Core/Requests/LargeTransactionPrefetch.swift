import KVProtocols
import KVReplication
import KVStorage

/// Prefetches the records of transactions with many keys on the reader threads, one batch of keys at a time. The state
/// machine reads all keys of a transaction in one step, which would otherwise block the event loop even on a fast
/// backend.
struct LargeTransactionPrefetch {
    private struct Job {
        let id: UInt64
        let partition: PartitionID
        /// The keys to fetch. The values are fetched only for the first `valueCount` keys.
        let keys: [Key]
        let valueCount: Int
        var nextIndex: Int = 0
    }

    /// The longest time for which a transaction has exclusive use of the prefetch cache once its records are fetched,
    /// in milliseconds. The transaction usually has its outcome much sooner.
    private static let maximumHoldMilliseconds: UInt64 = 5_000

    private let keysPerBatch: Int
    private var jobs: [Job] = []
    private var fetches: [Fetch] = []
    /// The transaction that has exclusive use of the cache, which can hold the records of only one large transaction.
    private var cacheHolder: (id: UInt64, until: UInt64)?

    init(keysPerBatch: Int) { self.keysPerBatch = max(1, keysPerBatch) }

    var isIdle: Bool { jobs.isEmpty && cacheHolder == nil }
    var ids: [UInt64] { jobs.map(\.id) }

    /// Queues the operation if it is a large transaction, and returns whether it was queued.
    /// - Parameter isBackupRunning: whether a backup may need the values that the operation replaces.
    mutating func enqueueIfLarge(_ id: UInt64, _ operation: Operation, in partition: PartitionID, isBackupRunning: Bool)
        -> Bool
    {
        // The cache's holder is submitted again if it had to wait for a flush, and must not be queued twice.
        guard case .transaction(let transaction) = operation, transaction.keys.count > 2 * keysPerBatch,
            cacheHolder?.id != id
        else { return false }
        let inputs: [Key] = isBackupRunning ? transaction.keys : transaction.inputKeys
        let keys: [Key] = inputs.count == transaction.keys.count ? inputs : inputs + transaction.keys
        jobs.append(Job(id: id, partition: partition, keys: keys, valueCount: inputs.count))
        return true
    }

    /// Starts fetching the next batch of keys if the previous batch has arrived, and returns the ID of the operation
    /// that is ready, if any.
    /// - Parameter isPending: whether an operation still lacks its outcome.
    mutating func advance(storage: NodeStorage, now: UInt64, isPending: (UInt64) -> Bool) -> UInt64? {
        defer { storage.prefetcher.keepsExpiredReads = !isIdle }
        jobs.removeAll { !isPending($0.id) }
        if let (id, until) = cacheHolder, isPending(id), now < until { return nil }
        cacheHolder = nil
        while !jobs.isEmpty, fetches.reversed().allSatisfy(\.isDone) {
            let job: Job = jobs[0]
            guard job.nextIndex < job.keys.count else {
                (cacheHolder, fetches) = ((job.id, now + Self.maximumHoldMilliseconds), [])
                return jobs.removeFirst().id
            }
            jobs[0].nextIndex = min(job.nextIndex + keysPerBatch, job.keys.count)
            for index in job.nextIndex..<jobs[0].nextIndex {
                _ = storage.prefetch(
                    job.partition, job.keys[index], value: index < job.valueCount, lane: .largeTransaction)
            }
            fetches = storage.prefetcher.takeMisses()
        }
        return nil
    }
}
