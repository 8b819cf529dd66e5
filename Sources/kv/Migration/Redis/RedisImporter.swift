#if Redis
import KVRedisCommands
import KVSystem

/// Copies the databases of a running Redis server through a Redis listener of the cluster.
struct RedisImporter {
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

    static func run(
        from source: RedisConnection, to target: RedisConnection, overwrites: Bool, isDryRun: Bool,
        _ report: ImportReport
    ) async throws {
        let copier = RedisKeyCopier(
            source: source, target: target, overwrites: overwrites, isDryRun: isDryRun,
            valueLimit: try await valueLimit(of: target), clockOffset: try await clockOffset(of: target))
        let importer = RedisImporter(copier: copier, report: report)
        for database in try await importer.databases() { try await importer.copy(database: database) }
    }

    private static func valueLimit(of target: RedisConnection) async throws -> Int {
        let reply = try await target.call(RedisCommand("CONFIG", Bytes("GET"), Bytes("proto-max-bulk-len")))
        return Int(try reply.pair().1.bytes().integer(or: .notAnInteger))
    }

    /// Returns how far the target's clock is ahead of this machine's, in milliseconds.
    private static func clockOffset(of target: RedisConnection) async throws -> Int64 {
        let (seconds, microseconds) = try await target.call(RedisCommand("TIME")).pair()
        guard let seconds = UInt32(try seconds.bytes().text), let microseconds = UInt32(try microseconds.bytes().text)
        else { throw Reply.unexpectedReplyError }
        return Int64(seconds) * 1_000 + Int64(microseconds) / 1_000 - Int64(clamping: Clocks.wallMilliseconds())
    }

    /// Returns the databases to copy: the one in the source URL, or else all databases that have keys.
    private func databases() async throws -> [Int] {
        let reply = try await source.call(RedisCommand("INFO"))
        let lines = reply.errorCode == nil ? try reply.bytes().text.split(whereSeparator: \.isNewline) : []
        if lines.contains("cluster_enabled:1") {
            report.warn("\(source.url)", "it is a node of a Redis Cluster; import each master separately")
        }
        if let database = source.url.database { return [database] }
        guard reply.errorCode == nil else {
            throw CommandFailure(
                .error, "cannot list the databases because \(source.url) rejects INFO; add one to the URL, such as /0")
        }
        let listed: [Int] = lines.filter { $0.hasPrefix("db") }.compactMap { Int($0.dropFirst(2).prefix { $0 != ":" }) }
        return try await (listed + databasesWithKeys(except: listed)).sorted()
    }

    /// Finds the non-empty databases that INFO did not list. Servers for which counting keys is expensive, including
    /// the Redis listeners of a kv cluster, may omit databases from INFO.
    private func databasesWithKeys(except listed: [Int]) async throws -> [Int] {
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
            throw CommandFailure(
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
        if let warning = result.warning { report.warn(name, warning) }
        var outcome = ImportOutcome()
        switch result.status {
        case .written: outcome.writtenCount = 1
        case .alreadyPresent: outcome.alreadyPresentCount = 1
        case .expired: outcome.expiredCount = 1
        case .conflicting: outcome.conflictingKeys = [name]
        case .failed(let reason): outcome.failures = ["\(name): \(reason)"]
        case .omitted: break
        }
        report.add(outcome)
    }
}
#endif
