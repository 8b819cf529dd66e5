import KVOperations
import KVProtocols
import KVRedisExecutor

@testable import KVRedisCommands
@testable import KVSimulator

/// The Redis settings of a run, drawn from the seed.
struct RedisScenario {
    static let database = "sim"
    static let layout = KeyLayout(database: database)!

    /// In milliseconds. The shortest makes listeners abandon batches.
    let timeout: UInt64
    let pageBytes: Int
    /// How often a message is lost or late, a read stale, or a commit's outcome unknown, apart from other faults.
    let mishapRate: Double
    /// Whether offloaded work takes time, as it does on a worker thread.
    let hasWorker: Bool
    /// Whether group commits often use up their time, and so run only a part of a batch.
    let isHurried: Bool
    /// Tiny limits make ordinary group commits use write sets.
    private(set) var largeCommits = LargeCommitLimits()

    init(_ profile: ClusterProfile, random: inout KVSimulator.Random) {
        let isCalm = profile == .redisHandOvers
        timeout = isCalm || profile == .fullRedis ? 5_000 : random.pick([100, 400, 1_500])
        pageBytes = random.pick([48, 128])
        mishapRate = isCalm ? 0 : random.pick([0, 0.05, 0.2, 0.2])
        hasWorker = random.chance(0.7)
        isHurried = random.chance(0.5)
        if random.chance(0.5), !isCalm {
            largeCommits.maximumUndividedRecords = random.pick([6, 12])
            largeCommits.stepRecords = 3
        }
    }

    func isMishap(_ time: Timeline) -> Bool { time.isInjectingFaults && time.random.chance(mishapRate) }

    func makeApplication(
        _ host: any ApplicationHost, process: NodeProcess, time: Timeline
    ) -> any PartitionApplication {
        var settings = RedisApplication.Settings { nil }
        (settings.limits.pageBytes, settings.largeCommits) = (pageBytes, largeCommits)
        return RedisApplication(
            host: UnreliableHost(host, scenario: self, process: process, time: time), settings: settings,
            seed: time.random.next())
    }
}

extension Key {
    /// A Redis counter can reach the value by which another client's put is recognized.
    var isOfRedis: Bool { hasPrefix(RedisScenario.layout.prefix) }
}

/// Wraps a leadership, and adds behavior that `ApplicationHost` permits but the simulated core rarely or never shows.
private final class UnreliableHost: ApplicationHost, PartitionReader {
    private static let parts = Array("{sim}!w/".utf8)

    private let base: any ApplicationHost
    private let scenario: RedisScenario
    private let process: NodeProcess
    private let time: Timeline
    private var extraMilliseconds: UInt64 = 0
    private var isJobCancelled = false
    private var hasPassedBarrier = false
    private var lastReads: [Key: Record] = [:]

    init(_ base: any ApplicationHost, scenario: RedisScenario, process: NodeProcess, time: Timeline) {
        self.base = base
        self.scenario = scenario
        self.process = process
        self.time = time
    }

    var now: UInt64 { base.now }
    var wallMilliseconds: UInt64 { base.wallMilliseconds }
    var reader: any PartitionReader { self }
    var areReadsSlow: Bool { base.areReadsSlow }
    var isFlushingBacklog: Bool { base.isFlushingBacklog }
    var droppedExpirationCount: UInt64 { base.droppedExpirationCount }
    var isSteppingDown: Bool { base.isSteppingDown }
    var endedLeadership: EndedLeadership? { base.endedLeadership }

    func directlyFollows(_ end: EndedLeadership) -> Bool? { base.directlyFollows(end) }
    func ownsKey(_ key: Key) -> Bool { base.ownsKey(key) }

    func submit(_ operation: Operation, completion: @escaping (Outcome) -> Void) {
        if Self.appliesStep(operation), scenario.isMishap(time) {
            time.count(.redisStalledSteps)
            return later { completion(.rejected(.full)) }
        }
        base.submit(operation) { [self] outcome in
            if outcome == .barrierPassed { hasPassedBarrier = true }
            if case .transacted(false, _) = outcome { time.count(.redisConflicts) }
            if operation.keys.contains(where: { $0.hasPrefix(Self.parts) }) { time.count(.redisWriteSetSteps) }
            let hasTimedOut = operation.isWrite && scenario.isMishap(time) && time.random.chance(0.3)
            completion(hasTimedOut ? .unknown(acked: 1, required: 2) : outcome)
        }
    }

    /// If a full disk rejects such a transaction, commands read and supersede the pending writes.
    private static func appliesStep(_ operation: Operation) -> Bool {
        guard case .transaction(let transaction) = operation, case .delete(let key, _) = transaction.then.last else {
            return false
        }
        return key.hasPrefix(parts) && transaction.then.first?.key == RedisScenario.layout.rootKey
    }

    func offload(_ work: @escaping (any PartitionReader) -> Void, then completion: @escaping () -> Void) -> () -> Void {
        guard scenario.hasWorker else { return base.offload({ [self] _ in work(self) }, then: completion) }
        var isCancelled = false
        later { [self] in
            if isCancelled { time.count(.redisCancellations) }
            isJobCancelled = isCancelled
            work(self)
            isJobCancelled = false
            later(completion)
        }
        return { isCancelled = true }
    }

    func suspendExpiry(of prefix: [UInt8]) {
        time.count(.redisExpiryHolds)
        base.suspendExpiry(of: prefix)
    }

    func resumeExpiry(of prefix: [UInt8]) { base.resumeExpiry(of: prefix) }

    func takeExpirations(tagged tag: [UInt8]) -> [Expiration] {
        let expirations = base.takeExpirations(tagged: tag)
        if !expirations.isEmpty { time.count(.redisExpirations, expirations.count) }
        return expirations
    }

    private func later(_ action: @escaping () -> Void) {
        process.after(time.duration(1, 1, 1, 20)) { [process] in process.perform { if $0 != nil { action() } } }
    }

    // MARK: PartitionReader

    var monotonicMilliseconds: UInt64 {
        if scenario.isHurried, time.random.chance(0.2) { extraMilliseconds += 100 }
        return base.reader.monotonicMilliseconds + extraMilliseconds
    }

    /// A replica is stale only briefly after an election, so this sometimes repeats the key's previous result.
    func read(_ keys: [Key]) throws -> [Record?] {
        if isJobCancelled { throw CancellationError() }
        return zip(keys, try base.reader.read(keys)).map { key, record in
            let previous = exchange(&lastReads[key], with: record)
            // After a barrier, only corruption can hide a collection from a blind write, which then leaks its pages.
            let isCollection = { (record: Record?) in record?.value.map(Envelope.isPresent) == true }
            if hasPassedBarrier, isCollection(record), !isCollection(previous) { return record }
            return previous != record && scenario.isMishap(time) ? previous : record
        }
    }

    func keys(prefix: [UInt8], after: Key?, limit: Int, liveAt wallTime: UInt64) throws -> (
        keys: [Key], resumeAfter: Key?
    )? {
        if isJobCancelled { throw CancellationError() }
        return try base.reader.keys(prefix: prefix, after: after, limit: limit, liveAt: wallTime)
    }
}
