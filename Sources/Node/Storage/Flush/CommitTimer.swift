import KVProtocols
import Synchronization

/// Wraps a backend and measures the duration of its successful batches. All other calls are only forwarded.
final class CommitTimer: StorageBackend {
    /// The durations of the successful batches (commits), and the total number of operations in them.
    typealias Totals = (times: DurationHistogram, operations: UInt64)

    private let backend: any StorageBackend
    private let clock: NodeClock
    private let measuredTotals = Mutex<Totals>((DurationHistogram(), 0))

    init(_ backend: any StorageBackend, clock: NodeClock) {
        self.backend = backend
        self.clock = clock
    }

    var totals: Totals { measuredTotals.locked { $0 } }

    func apply(_ batch: [StorageOperation]) throws(StorageError) {
        let startedAt = clock.monotonicNanoseconds()
        try backend.apply(batch)
        let nanoseconds = clock.monotonicNanoseconds() &- startedAt
        measuredTotals.locked { totals in
            totals.times.record(nanoseconds)
            totals.operations &+= UInt64(batch.count)
        }
    }

    var capabilities: BackendCapabilities { backend.capabilities }

    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? { try backend.read(partition, key) }

    func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try backend.version(partition, key)
    }

    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try backend.scan(request) }

    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try backend.metadata(scope, name)
    }

    func statistics() throws(StorageError) -> BackendStatistics { try backend.statistics() }

    func close() throws(StorageError) { try backend.close() }

    func destroy() throws(StorageError) { try backend.destroy() }
}
