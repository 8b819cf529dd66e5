import KVProtocols

/// Finds expired values that no client reads, which would otherwise occupy their space forever. The search only reports
/// them; the leader replaces them with tombstones, as it would for a read.
///
/// The search reads headers, not values, and only in partitions where a value may have expired: all partitions once
/// after startup, and then those whose earliest expiry has passed. The search pauses much longer than it works, however
/// slow the backend is. A round is one visit to every partition.
///
/// `@unchecked Sendable`: only the thread that runs the steps touches `partition`, `after`, `earliest` and
/// `pauseMilliseconds`; `thread` is set before `init` returns; all other mutable state is behind the monitor.
final class ExpirySearch: StorageWorker, @unchecked Sendable {
    private struct State {
        var isStopping = false
        /// For each partition, the earliest time at which a value may expire, in milliseconds since 1970.
        var dueAt: [UInt64]
    }

    /// The pause after each page, as a multiple of the time that the page took.
    private static let pauseFactor = 20
    private static let minimumPause = 10
    /// The pause between two rounds. Without it, the search would spin while no partition has expired values.
    private static let pauseBetweenRounds = 1_000
    private static let page = 128
    /// The page size for backends that examine all keys for each page.
    private static let unorderedPage = BackendLoad.scanRecords

    private let backend: any StorageBackend
    private let monitor: Monitor<State>
    private let clock: NodeClock
    private let report: @Sendable (StorageEvent) -> Void
    private var partition = 0
    private var after: Key?
    /// The earliest expiry in the partition's pages so far.
    private var earliest: UInt64 = .max
    /// Milliseconds until the next step.
    private var pauseMilliseconds = minimumPause
    /// The search's thread; `nil` if the caller runs the steps.
    private var thread: WorkerThread?

    init(
        _ backend: any StorageBackend, partitions: Int, driver: WorkerDriver, clock: NodeClock,
        report: @escaping @Sendable (StorageEvent) -> Void
    ) throws(StorageError) {
        self.backend = backend
        self.clock = clock
        self.report = report
        monitor = Monitor(State(dueAt: [UInt64](repeating: 0, count: partitions)))
        if driver == .threads { thread = try WorkerThread("kv-expiry") { [self] in run() } }
    }

    /// Schedules a search of a partition in which the backend has stored a value with an expiry. May be called from any
    /// thread.
    /// - Parameter time: the earliest time for the search, in milliseconds since 1970.
    func mark(_ partition: PartitionID, dueAt time: UInt64 = 0) {
        monitor.look { $0.dueAt[Int(partition.rawValue)] = min($0.dueAt[Int(partition.rawValue)], time) }
    }

    /// Stops the thread after the current page. Repeating the call is harmless.
    func finish() {
        monitor.update { $0.isStopping = true }
        thread?.join()
    }

    func step() -> WorkerStep {
        guard let count = monitor.look({ $0.isStopping ? nil : $0.dueAt.count }) else { return .ended }
        if after == nil {
            // If the partition is scheduled again from now on, it is searched in the next round, whether or not this
            // round sees its new values.
            let now: UInt64 = clock.wallMilliseconds()
            let isDue: Bool = monitor.look { state in
                guard state.dueAt[partition] <= now else { return false }
                state.dueAt[partition] = .max
                return true
            }
            guard isDue else { return leavePartition(of: count) }
            earliest = .max
        }
        let began = clock.monotonicNanoseconds()
        let result: ScanPage
        do {
            let limit = backend.capabilities.orderedScan ? ExpirySearch.page : ExpirySearch.unorderedPage
            result = try backend.scan(
                ScanRequest(partition: PartitionID(UInt16(partition)), after: after, limit: limit, values: false))
        } catch {
            if error.code == .poisoned || error.code == .closed { return .ended }
            // The scrub reports unreadable records; the rest of the partition is searched in another round.
            mark(PartitionID(UInt16(partition)))
            return leavePartition(of: count)
        }
        look(at: result)
        pauseMilliseconds = max(
            ExpirySearch.minimumPause,
            Int((clock.monotonicNanoseconds() - began) / 1_000_000) * ExpirySearch.pauseFactor
        )
        after = result.isLast ? nil : result.entries.last?.key
        if after == nil {
            mark(PartitionID(UInt16(partition)), dueAt: earliest)
            _ = leavePartition(of: count)
        }
        return .retryLater
    }

    private func look(at page: ScanPage) {
        let now = clock.wallMilliseconds()
        var expiredKeys: [Key] = []
        for entry in page.entries {
            guard let record = entry.record, !record.isTombstone, record.expiresAt != 0 else { continue }
            earliest = min(earliest, record.expiresAt)
            if record.expiresAt <= now { expiredKeys.append(entry.key) }
        }
        if !expiredKeys.isEmpty { report(.expired(PartitionID(UInt16(partition)), expiredKeys)) }
    }

    private func leavePartition(of count: Int) -> WorkerStep {
        after = nil
        partition = (partition + 1) % count
        if partition == 0 { pauseMilliseconds = ExpirySearch.pauseBetweenRounds }
        return partition == 0 ? .retryLater : .worked
    }

    func waitForWork() {}

    func waitForRetry() {
        _ = monitor.wait(milliseconds: pauseMilliseconds) { $0.isStopping ? () : nil }
    }
}
