import KVOperations
import KVProtocols
import KVRedisCommands

/// Reads a group commit's records from the leader's replica, on the event loop or from the worker thread.
final class LeaderSource: RecordSource {
    /// Aborts the current attempt, which the executor then runs again.
    enum Interruption: Error {
        /// The work is too long for the event loop.
        case needsWorker
        /// A scan has to wait until the replica is known to be complete.
        case needsCompleteReplica
        /// The database's root record marks an unfinished `WriteSet`, which has to be finished first.
        case hasUnfinishedWriteSet
    }

    enum ScanPolicy {
        /// Scans are allowed, and check expiry against the same time as the job's reads. A scan could otherwise omit a
        /// key that the job renews.
        case allowed(wallTime: UInt64)
        /// The replica may lack committed keys. A deferred scan interrupts the job, which runs again later. A rejected
        /// scan aborts the request.
        case deferred, rejected
    }

    private static let maximumEventLoopBytes = 2 << 20
    /// The maximum work of a group commit on the event loop, in the units of `RequestBudget`.
    private static let maximumEventLoopWork = 12_000_000

    private var reader: any PartitionReader
    private var isOnEventLoop = true
    private var readBytes = 0
    private var work = 0
    private let scanPolicy: ScanPolicy

    init(_ reader: any PartitionReader, scanPolicy: ScanPolicy) {
        self.reader = reader
        self.scanPolicy = scanPolicy
    }

    func continueOnWorker(with reader: any PartitionReader) { (self.reader, isOnEventLoop) = (reader, false) }

    /// The monotonic time in milliseconds.
    var nowMilliseconds: UInt64 { reader.monotonicMilliseconds }
    /// How long a group commit may keep starting requests. On the event loop, this drops to 0 once the work exceeds
    /// half of `maximumEventLoopWork`. A series of short requests could otherwise reach that limit, and would have to
    /// run again on the worker thread.
    var budgetMilliseconds: UInt64 { !isOnEventLoop ? 100 : work > Self.maximumEventLoopWork / 2 ? 0 : 10 }

    func checkMayContinue(totalWork: Int) throws {
        work = totalWork
        if isOnEventLoop, totalWork > Self.maximumEventLoopWork { throw Interruption.needsWorker }
    }

    func read(_ keys: [Key]) throws -> [Record?] {
        guard isOnEventLoop else { return try reader.read(keys) }
        guard readBytes <= Self.maximumEventLoopBytes else { throw Interruption.needsWorker }
        let records = try reader.read(keys)
        for record in records { readBytes += record?.value?.count ?? 0 }
        return records
    }

    func scan(prefix: Bytes, after: Key?, limit: Int) throws -> (keys: [Key], resumeAfter: Key?) {
        if isOnEventLoop { throw Interruption.needsWorker }
        if case .deferred = scanPolicy { throw Interruption.needsCompleteReplica }
        guard case .allowed(let wallTime) = scanPolicy,
            let page = try reader.keys(prefix: prefix, after: after, limit: limit, liveAt: wallTime)
        else {
            throw CommandAbort(CommandError("keys cannot be listed while the partition is being repaired; retry later"))
        }
        return page
    }
}
