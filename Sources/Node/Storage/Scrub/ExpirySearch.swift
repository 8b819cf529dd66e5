import KVProtocols

/// Finds expired values that no client reads, which would otherwise occupy their space forever. The search only reports
/// them; the leader replaces them with tombstones, as it does when a client reads an expired value.
///
/// The search reads record headers, not values, and only in partitions where a value may have expired: all partitions
/// once after startup, and then those whose earliest expiry has passed. The search pauses much longer than it works,
/// however slow the backend is. A round is one visit to every partition.
///
/// `@unchecked Sendable`: only the thread that runs the steps touches `partition`, `lastScannedKey`, `earliestExpiry`
/// and `pauseMilliseconds`; `thread` is set before `init` returns; all other mutable state is behind the monitor.
final class ExpirySearch: StorageWorker, @unchecked Sendable {
    private struct State {
        var isStopping = false
        /// For each partition, the earliest time at which a value may expire, in milliseconds since 1970.
        var earliestExpiries: [UInt64]
    }

    /// The pause after each page, as a multiple of the time that the page took.
    private static let pauseFactor = 20
    private static let minimumPauseMilliseconds = 10
    /// The pause between two rounds. Without it, the search would spin while no partition has expired values.
    private static let roundPauseMilliseconds = 1_000
    private static let pageSize = 128
    /// The page size for backends that examine all keys for each page.
    private static let unorderedPageSize = BackendRequestLimits.scanRecords

    private let backend: any StorageBackend
    private let monitor: Monitor<State>
    private let clock: NodeClock
    private let report: @Sendable (StorageEvent) -> Void
    private var partition = 0
    private var lastScannedKey: Key?
    /// The earliest expiry in the partition's pages so far.
    private var earliestExpiry: UInt64 = .max
    /// Milliseconds until the next step.
    private var pauseMilliseconds = minimumPauseMilliseconds
    /// The search's thread; `nil` with `WorkerDriver.caller`, where the storage's creator calls `step` itself.
    private var thread: WorkerThread?

    init(
        _ backend: any StorageBackend, partitions: Int, driver: WorkerDriver, clock: NodeClock,
        report: @escaping @Sendable (StorageEvent) -> Void
    ) throws(StorageError) {
        self.backend = backend
        self.clock = clock
        self.report = report
        monitor = Monitor(State(earliestExpiries: [UInt64](repeating: 0, count: partitions)))
        if driver == .threads { thread = try WorkerThread("kv-expiry") { [self] in run() } }
    }

    /// Schedules a search of a partition in which the backend has stored a value with an expiry. May be called from any
    /// thread.
    /// - Parameter time: the earliest time for the search, in milliseconds since 1970.
    func scheduleSearch(_ partition: PartitionID, at time: UInt64 = 0) {
        monitor.withState {
            $0.earliestExpiries[Int(partition.rawValue)] = min($0.earliestExpiries[Int(partition.rawValue)], time)
        }
    }

    /// Stops the thread after the current page. Repeating the call is harmless.
    func finish() {
        monitor.update { $0.isStopping = true }
        thread?.join()
    }

    func step() -> WorkerStep {
        guard let count = monitor.withState({ $0.isStopping ? nil : $0.earliestExpiries.count }) else { return .ended }
        if lastScannedKey == nil {
            // Clear the partition's schedule before its first page. A `scheduleSearch` call during the scan then causes
            // another search in a later round, whether or not this scan sees the new values.
            let now: UInt64 = clock.cluster.milliseconds()
            let mayHaveExpiredValues: Bool = monitor.withState { state in
                guard state.earliestExpiries[partition] <= now else { return false }
                state.earliestExpiries[partition] = .max
                return true
            }
            guard mayHaveExpiredValues else { return advanceToNextPartition(partitionCount: count) }
            earliestExpiry = .max
        }
        let startedAt = clock.monotonicNanoseconds()
        let result: ScanPage
        do {
            let limit = backend.capabilities.orderedScan ? ExpirySearch.pageSize : ExpirySearch.unorderedPageSize
            result = try backend.scan(
                ScanRequest(
                    partition: PartitionID(UInt16(partition)), after: lastScannedKey, limit: limit, values: false))
        } catch {
            if error.code == .poisoned || error.code == .closed { return .ended }
            // The scrub reports unreadable records; the rest of the partition is searched in another round.
            scheduleSearch(PartitionID(UInt16(partition)))
            return advanceToNextPartition(partitionCount: count)
        }
        reportExpiredKeys(in: result)
        pauseMilliseconds = max(
            ExpirySearch.minimumPauseMilliseconds,
            Int((clock.monotonicNanoseconds() - startedAt) / 1_000_000) * ExpirySearch.pauseFactor
        )
        lastScannedKey = result.isLast ? nil : result.entries.last?.key
        if lastScannedKey == nil {
            scheduleSearch(PartitionID(UInt16(partition)), at: earliestExpiry)
            _ = advanceToNextPartition(partitionCount: count)
        }
        return .retryLater
    }

    private func reportExpiredKeys(in page: ScanPage) {
        let now = clock.cluster.milliseconds()
        var expiredKeys: [Key] = []
        for entry in page.entries {
            guard let record = entry.record, !record.isTombstone, record.expiresAt != 0 else { continue }
            earliestExpiry = min(earliestExpiry, record.expiresAt)
            if record.expiresAt <= now { expiredKeys.append(entry.key) }
        }
        if !expiredKeys.isEmpty { report(.expired(PartitionID(UInt16(partition)), expiredKeys)) }
    }

    private func advanceToNextPartition(partitionCount count: Int) -> WorkerStep {
        lastScannedKey = nil
        partition = (partition + 1) % count
        if partition == 0 { pauseMilliseconds = ExpirySearch.roundPauseMilliseconds }
        return partition == 0 ? .retryLater : .worked
    }

    func waitForWork() {}

    func waitForRetry() {
        _ = monitor.wait(milliseconds: pauseMilliseconds) { $0.isStopping ? () : nil }
    }
}
