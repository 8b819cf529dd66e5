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
        case needsBarrier
        /// The root shows that a write set has to be finished first.
        case needsWriteSet
    }

    enum Scans {
        /// Scans are allowed, and check expiry against the same time as the job's reads. A scan could otherwise omit a
        /// key that the job renews.
        case allowed(wall: UInt64)
        case deferred, rejected
    }

    private static let inlineBytes = 2 << 20
    /// The maximum work of a group commit on the event loop, in the units of `RequestBudget`.
    private static let inlineWork = 12_000_000

    private var reader: any PartitionReader
    private var isInline = true
    private var bytes = 0
    private var work = 0
    private let scans: Scans

    init(_ reader: any PartitionReader, scans: Scans) {
        self.reader = reader
        self.scans = scans
    }

    func continueOnWorker(with reader: any PartitionReader) { (self.reader, isInline) = (reader, false) }

    /// The monotonic time in milliseconds.
    var milliseconds: UInt64 { reader.milliseconds }
    /// How long a group commit may keep taking requests. On the event loop, this drops to 0 at half of `inlineWork`, so
    /// that a series of short requests does not reach that limit and have to run again on the worker thread.
    var budgetMilliseconds: UInt64 { !isInline ? 100 : work > Self.inlineWork / 2 ? 0 : 10 }

    func willWork(total: Int) throws {
        work = total
        if isInline, total > Self.inlineWork { throw Interruption.needsWorker }
    }

    func read(_ keys: [Key]) throws -> [Record?] {
        guard isInline else { return try reader.read(keys) }
        guard bytes <= Self.inlineBytes else { throw Interruption.needsWorker }
        let records = try reader.read(keys)
        for record in records { bytes += record?.value?.count ?? 0 }
        return records
    }

    func scan(prefix: Bytes, after: Key?, limit: Int) throws -> (keys: [Key], reach: Key?) {
        if isInline { throw Interruption.needsWorker }
        if case .deferred = scans { throw Interruption.needsBarrier }
        guard case .allowed(let wall) = scans,
            let page = try reader.keys(prefix: prefix, after: after, limit: limit, liveAt: wall)
        else {
            throw CommandAbort(CommandError("keys cannot be listed while the partition is being repaired; retry later"))
        }
        return page
    }
}
