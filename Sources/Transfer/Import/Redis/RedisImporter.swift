#if Redis
import KVRedisCommands
import KVSystem

/// Copies the databases of a running Redis server, or of the masters of a Redis Cluster, through a Redis listener of
/// the cluster.
package struct RedisImporter {
    /// The result of trying to copy a key with `RedisValueReader.Budget.small`. This is not a tuple, because Swift 6.3
    /// optimizes away the first element of `do { return (a, try await b) } catch { ... }`.
    private struct SmallCopyResult: Sendable {
        let key: Bytes
        /// The result; `nil` if the value needs the large budget.
        let result: RedisKeyCopier.Result?
    }

    private typealias Copies = ThrowingTaskGroup<SmallCopyResult, any Error>

    private static let maximumConcurrentCopies = 256
    private static let keysPerScan = Bytes("256")

    private let copier: RedisKeyCopier
    private let report: ImportReport
    private var source: RedisConnection { copier.source }
    private var target: RedisConnection { copier.target }

    package static func run(
        from sources: [RedisConnection], to target: RedisConnection, overwrites: Bool, isDryRun: Bool,
        report events: @escaping (TransferEvent) -> Void
    ) async throws {
        var databases: [[Int]] = []
        let slots: [[Substring]]
        do {
            slots = try await RedisSourceCheck.requireWhole(sources)
            for source in sources { databases.append(try await Self.databases(of: source)) }
        } catch let failure as TransferError {
            throw TransferError(.error, "nothing was imported: \(failure.message)")
        } catch let rejection as RedisConnection.Rejection {
            throw TransferError(.error, "nothing was imported: \(rejection.message)")
        }
        let report = ImportReport(isDryRun: isDryRun, to: events)
        defer { report.reportTotals() }
        do {
            for (source, numbers) in zip(sources, databases) {
                let copier = RedisKeyCopier(
                    source: source, target: target, overwrites: overwrites, isDryRun: isDryRun,
                    valueLimit: try await valueLimit(of: target), clockOffset: try await clockOffset(of: target))
                for number in numbers { try await RedisImporter(copier: copier, report: report).copy(database: number) }
            }
            if !slots.isEmpty, try await RedisSourceCheck.requireWhole(sources) != slots {
                throw TransferError(.error, "the Redis Cluster has moved slots, so keys may have been missed")
            }
        } catch let failure as TransferError {
            throw Self.importStoppedError(failure.message)
        } catch let rejection as RedisConnection.Rejection {
            throw Self.importStoppedError(rejection.message)
        } catch is RedisConnection.OutcomeUnknown {
            throw Self.importStoppedError("the cluster did not confirm a write, which may still take effect")
        }
        try report.requireComplete(ifEmpty: "the source has no keys")
    }

    private static func importStoppedError(_ cause: String) -> TransferError {
        TransferError(.error, "the import stopped: \(cause). To resume, fix the cause and run the same command again")
    }

    private static func valueLimit(of target: RedisConnection) async throws -> Int {
        let reply = try await target.call(RedisCommand("CONFIG", Bytes("GET"), Bytes("proto-max-bulk-len")))
        return Int(try reply.pair().1.bytes().integer(or: .notAnInteger))
    }

    /// Returns how far the target's clock is ahead of this machine's boot clock, in milliseconds.
    private static func clockOffset(of target: RedisConnection) async throws -> Int64 {
        let (seconds, microseconds) = try await target.call(RedisCommand("TIME")).pair()
        guard let seconds = UInt32(try seconds.bytes().text), let microseconds = UInt32(try microseconds.bytes().text)
        else { throw Reply.unexpectedReplyError }
        return Int64(seconds) * 1_000 + Int64(microseconds) / 1_000 - Int64(clamping: Clocks.bootMicroseconds() / 1_000)
    }

    /// Returns the databases to copy: the one in the source URL, or else all databases that have keys.
    private static func databases(of source: RedisConnection) async throws -> [Int] {
        guard let info = try await RedisSourceCheck.info(of: source) else {
            if let database = source.url.database { return [database] }
            throw TransferError(
                .error, "cannot list the databases because \(source.url) rejects INFO; add one to the URL, such as /0")
        }
        let listed: [Int] = info.filter { $0.hasPrefix("db") }.compactMap { Int($0.dropFirst(2).prefix { $0 != ":" }) }
        try RedisSourceCheck.requireNoFieldTTLs(info, in: source.url.database.map { [$0] } ?? listed, of: source)
        if let database = source.url.database { return [database] }
        return try await (listed + databasesWithKeys(of: source, except: listed)).sorted()
    }

    /// Finds the non-empty databases that INFO did not list. Servers for which counting keys is expensive, including
    /// the Redis listeners of a kv cluster, may omit databases from INFO.
    private static func databasesWithKeys(of source: RedisConnection, except listed: [Int]) async throws -> [Int] {
        var found: [Int] = []
        for database in 0..<CommandLimits.databaseCount where !listed.contains(database) {
            let selected: Reply = try await source.call(RedisCommand("SELECT", Bytes(decimal: database)))
            // A server can have fewer databases, but always has database 0.
            if database > 0, selected.errorCode != nil { break }
            try selected.requireSuccess()
            let scan: RedisCommand = RedisCommand("SCAN", Bytes("0"), Bytes("COUNT"), Bytes("1"))
            let (cursor, keys) = try await source.call(scan, replyBudget: RedisValueReader.Budget.large.rawValue).pair()
            if try cursor.bytes() != Bytes("0") || !keys.items().isEmpty { found.append(database) }
        }
        return found
    }

    private func copy(database: Int) async throws {
        let destination = target.url.database ?? database
        guard destination < CommandLimits.databaseCount else {
            return report.fail(
                "database \(database): the target has databases 0 to \(CommandLimits.databaseCount - 1); import it "
                    + "separately, with a database number in both URLs")
        }
        try await source.call(RedisCommand("SELECT", Bytes(decimal: database))).requireSuccess()
        try await target.call(RedisCommand("SELECT", Bytes(decimal: destination))).requireSuccess()
        if !copier.isDryRun { try await requireDistinctDatabases() }
        try await withThrowingTaskGroup(of: SmallCopyResult.self) { copies in
            var (cursor, runningCount) = (Bytes("0"), 0)
            repeat {
                let scan = RedisCommand("SCAN", cursor, Bytes("COUNT"), Self.keysPerScan)
                let (next, keys) = try await source.call(scan, replyBudget: RedisValueReader.Budget.large.rawValue)
                    .pair()
                cursor = try next.bytes()
                for key in try keys.items().map({ try $0.bytes() }) {
                    if runningCount < Self.maximumConcurrentCopies {
                        runningCount += 1
                    } else {
                        try await finishNextCopy(&copies, database)
                    }
                    copies.addTask { [copier] in try await Self.copyIfSmall(key, with: copier) }
                }
            } while cursor != Bytes("0")
            while !copies.isEmpty { try await finishNextCopy(&copies, database) }
        }
    }

    private static func copyIfSmall(_ key: Bytes, with copier: RedisKeyCopier) async throws -> SmallCopyResult {
        do {
            let result = try await copier.copy(key, budget: .small)
            return SmallCopyResult(key: key, result: result)
        } catch is RedisValueReader.OverBudget {
            return SmallCopyResult(key: key, result: nil)
        }
    }

    /// Throws if the source and the target are the same database. Writes a marker key to the target and looks for it in
    /// the source. Comparing addresses would not work, because every node serves the same data, and proxies hide
    /// servers.
    private func requireDistinctDatabases() async throws {
        let marker = RedisKeyCopier.temporaryKey()
        try await target.call(RedisCommand("SET", marker, [], Bytes("EX"), RedisKeyCopier.temporaryKeyTTLSeconds))
            .requireSuccess()
        let found = try await source.call(RedisCommand("EXISTS", marker))
        try await target.call(RedisCommand("DEL", marker)).requireSuccess()
        guard found != .integer(1) else {
            throw TransferError(
                .error, "cannot import a database into itself: \(source.url) and \(target.url) serve the same data")
        }
    }

    /// Waits for one of the concurrent copies and reports its result. If the value exceeded the small budget, copies it
    /// again with the large budget, and reports that result instead.
    private func finishNextCopy(_ copies: inout Copies, _ database: Int) async throws {
        guard let smallCopy = try await copies.next() else { return }
        let key = smallCopy.key
        let result = if let result = smallCopy.result { result } else { try await copier.copy(key, budget: .large) }
        var name: String { ImportReport.quoted(key) + (database == 0 ? "" : " in database \(database)") }
        var outcome = ImportOutcome()
        switch result {
        case .written: outcome.writtenCount = 1
        case .alreadyPresent: outcome.alreadyPresentCount = 1
        case .expired: outcome.expiredCount = 1
        case .conflicting: outcome.conflictingKeys = [name]
        case .failed(let reason): outcome.failures = ["\(name): \(reason)"]
        }
        report.add(outcome)
    }
}
#endif
