import KVOperations
import KVProtocols
import KVRedisCommands

/// A `RecordSource` that aborts a job on the worker thread once the job is cancelled or times out, even if the job
/// reads no further records.
final class CancellableSource: RecordSource {
    /// How many milliseconds a request from a read-only token may run. The limit exists because the request delays
    /// writes, and those time out after 1.5 s by default.
    static let readOnlyTimeout: UInt64 = 1_000

    private let source: LeaderSource
    private var workerReader: (any PartitionReader)?
    private var deadline: UInt64?

    init(_ source: LeaderSource) { self.source = source }

    var nowMilliseconds: UInt64 { source.nowMilliseconds }
    var budgetMilliseconds: UInt64 { source.budgetMilliseconds }

    func continueOnWorker(with reader: any PartitionReader) {
        workerReader = reader
        source.continueOnWorker(with: reader)
    }

    /// Runs one request. If `hasTimeLimit` is set and the request runs on the worker thread, it is aborted after
    /// `readOnlyTimeout`.
    func run<Result>(hasTimeLimit: Bool, _ request: () throws -> Result) rethrows -> Result {
        if hasTimeLimit, workerReader != nil { deadline = nowMilliseconds + Self.readOnlyTimeout }
        defer { deadline = nil }
        return try request()
    }

    func read(_ keys: [Key]) throws -> [Record?] {
        try checkDeadline()
        return try source.read(keys)
    }

    func scan(prefix: Bytes, after: Key?, limit: Int) throws -> (keys: [Key], resumeAfter: Key?) {
        let page = try source.scan(prefix: prefix, after: after, limit: limit)
        try checkDeadline()
        return page
    }

    /// Throws if the job must stop. To detect cancellation, it makes an empty read, which throws on the worker thread
    /// once the job is cancelled.
    func checkMayContinue(totalWork: Int) throws {
        try source.checkMayContinue(totalWork: totalWork)
        _ = try workerReader?.read([])
        try checkDeadline()
    }

    private func checkDeadline() throws {
        guard let deadline, nowMilliseconds > deadline else { return }
        throw CommandAbort(
            CommandError(
                code: "BUSY",
                "the command was stopped after \(Self.readOnlyTimeout) ms, because a read-only token may not delay writes for longer; read less at a time"
            ))
    }
}
