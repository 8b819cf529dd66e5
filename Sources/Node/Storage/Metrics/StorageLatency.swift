import KVProtocols

/// The durations of a node's storage operations since the storage was opened. Failed operations are not counted.
package struct StorageLatency: Hashable, Sendable {
    /// The durations of the batches that the flusher applied to the backend, including the backend's own fsync.
    package var commits = DurationHistogram()
    /// The total number of operations in the batches that `commits` counts.
    package var committedOperations: UInt64 = 0
    /// The durations of the lookups of one record or version that reached the backend. Scans and the background
    /// integrity check (the scrub) are excluded.
    package var reads = DurationHistogram()
    /// The durations of the fsyncs that made journal entries durable.
    package var journalSyncs = DurationHistogram()

    package init() {}
}

extension NodeStorage {
    /// The latency histograms. O(1), without waiting for the disk.
    package var latency: StorageLatency {
        var latency = StorageLatency()
        (latency.commits, latency.committedOperations) = flusher.commitTotals
        latency.reads = view.prefetcher.lookupTimes
        latency.journalSyncs = journal.syncTimes
        return latency
    }
}
