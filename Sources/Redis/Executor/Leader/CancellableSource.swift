import KVOperations
import KVProtocols
import KVRedisCommands

/// A `RecordSource` that aborts a job on the worker thread once the job is cancelled or times out, even if the job
/// reads no further records.
final class CancellableSource: RecordSource {
    /// How many milliseconds a read-only token's request may delay writes, which time out after 1.5 s by default.
    static let readOnlyLimit: UInt64 = 1_000

    private let source: LeaderSource
    private var worker: (any PartitionReader)?
    private var deadline: UInt64?

    init(_ source: LeaderSource) { self.source = source }

    var milliseconds: UInt64 { source.milliseconds }
    var budgetMilliseconds: UInt64 { source.budgetMilliseconds }

    func continueOnWorker(with reader: any PartitionReader) {
        worker = reader
        source.continueOnWorker(with: reader)
    }

    /// Runs one request. If `isLimited` is set and the request runs on the worker thread, it is aborted after
    /// `readOnlyLimit`.
    func run<Result>(isLimited: Bool, _ request: () throws -> Result) rethrows -> Result {
        if isLimited, worker != nil { deadline = milliseconds + Self.readOnlyLimit }
        defer { deadline = nil }
        return try request()
    }

    func read(_ keys: [Key]) throws -> [Record?] {
        try checkTime()
        return try source.read(keys)
    }

    func scan(prefix: Bytes, after: Key?, limit: Int) throws -> (keys: [Key], reach: Key?) {
        let page = try source.scan(prefix: prefix, after: after, limit: limit)
        try checkTime()
        return page
    }

    func willWork(total: Int) throws {
        try source.willWork(total: total)
        _ = try worker?.read([])
        try checkTime()
    }

    private func checkTime() throws {
        guard let deadline, milliseconds > deadline else { return }
        throw CommandAbort(
            CommandError(
                code: "BUSY",
                "the command was stopped after \(Self.readOnlyLimit) ms, because a read-only token may not delay writes for longer; read less at a time"
            ))
    }
}
