import KVOperations
import KVProtocols
import KVRedisCommands

@testable import KVRedisExecutor

/// A partition in memory, with its leader's application and its listeners. Time passes only in `run`.
final class FakePartition: ApplicationHost, PartitionReader {
    static let layout = KeyLayout(database: "test")!

    var records: [Key: Record] = [:]
    var isFull = false
    var takesRemovals = false
    var isFlushingBacklog = false
    /// Offloaded work is skipped, as if no thread could be started.
    var hasWorker = true
    /// The replica lacks keys, as after an election: listings are empty, and barriers do not pass.
    var isIncomplete = false
    /// The next transaction that writes takes effect, but has an unknown outcome.
    var losesNextOutcome = false
    /// Added to the leader's wall clock, in milliseconds.
    var clockOffset: UInt64 = 0
    /// The milliseconds that each listing of the keys of database 0 takes.
    var listingTime: UInt64 = 0
    private(set) var listings = 0
    /// Records that change just before each transaction that names them, as if by a write over HTTP.
    var volatileKeys: Set<Key> = []
    var comparedKeys: Set<Key> = []
    /// Offloaded work waits until this is cleared.
    var isWorkerStalled = false
    /// Called before each transaction. An outcome replaces the transaction.
    var intercept: (Transaction) -> Outcome? = { _ in nil }
    /// Records that the replica has lost, until a transaction compares them.
    var hiddenKeys: Set<Key> = []
    var largeCommits = LargeCommitLimits()
    var limits = CommandLimits()
    var makeEngine: @Sendable () -> (any ScriptEngine)? = { nil }
    /// For the listeners that are added afterwards.
    var undividedBytes = 40 << 20
    private(set) var heldWall: UInt64?
    private(set) var jobs: [() -> Void] = []
    private var isJobCancelled = false
    private(set) var now: UInt64 = 1_000
    private(set) var application: RedisApplication!
    private(set) var listeners: [FakeListener] = []
    private var operations: [(operation: Operation, completion: (Outcome) -> Void)] = []
    private var expirations: [Expiration] = []
    private var sequence: UInt64 = 0

    init() { elect() }

    var trueWall: UInt64 { 1_700_000_000_000 + now }

    /// Starts a new leadership, and returns the old one without stopping it.
    @discardableResult
    func elect(_ successor: RedisApplication? = nil) -> RedisApplication? {
        var settings = RedisApplication.Settings(makeScriptEngine: makeEngine)
        (settings.limits, settings.largeCommits) = (limits, largeCommits)
        settings.limits.pageBytes = 64
        sequence += 1
        return exchange(
            &application, with: successor ?? RedisApplication(host: self, settings: settings, seed: sequence))
    }

    func failOver() { elect()?.stop() }

    func addListener(valueBytes: Int = 1 << 20, timeout: UInt64 = FakeListener.timeout) -> FakeListener {
        listeners.append(
            FakeListener(self, sender: 0xA0 + UInt64(listeners.count), valueBytes: valueBytes, timeout: timeout))
        return listeners[listeners.count - 1]
    }

    /// Each step takes five milliseconds, and completes the operations of the previous one.
    func run(for milliseconds: UInt64 = 100, until isDone: () -> Bool = { false }) {
        for _ in 0..<milliseconds / 5 where !isDone() {
            now += 5
            runJobs()
            for (operation, completion) in exchange(&operations, with: []) { completion(perform(operation)) }
            application.advance()
            for listener in listeners { listener.step() }
        }
    }

    func skip(_ milliseconds: UInt64) { now += milliseconds }

    /// The stored keys that start with `{test}` and this text.
    func stored(_ prefix: String) -> [Key] {
        records.keys.filter { $0.hasPrefix(Self.layout.prefix + prefix.utf8) }.sorted()
    }

    static func key(_ name: String) -> Key { Key(unchecked: layout.prefix + "0/\(name)".utf8) }

    func store(_ value: Bytes, at key: Key, expiresAt: UInt64 = 0) {
        sequence += 1
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: sequence)
        records[key] = Record(key: key, version: version, value: value, expiresAt: expiresAt)
    }

    /// Deletes those of the given records that have expired, as the leader does when it reads them.
    func expire(_ keys: some Sequence<Key>, at wallTime: UInt64) {
        for key in keys {
            guard let record = records[key], (1...wallTime).contains(record.expiresAt) else { continue }
            expirations.append(Expiration(key: key, expiresAt: record.expiresAt, valuePrefix: record.value))
            records[key] = nil
        }
    }

    @discardableResult
    func perform(_ operation: Operation) -> Outcome {
        guard case .transaction(let transaction) = operation else {
            return isIncomplete ? .rejected(.electing) : .barrierPassed
        }
        if let outcome = intercept(transaction) { return outcome }
        for case .put(let key, let value, _, _) in transaction.then
        where isFull && !(takesRemovals && transaction.putsOnlyRemoveData) {
            guard ReclaimNote.matches(key, value) else { return .rejected(.full) }
        }
        comparedKeys.formUnion(transaction.tests.map(\.key))
        hiddenKeys.subtract(transaction.tests.map(\.key))
        for key in transaction.keys where volatileKeys.contains(key) { store([49], at: key) }
        let wallTime = heldWall ?? wallMilliseconds
        expire(transaction.tests.map(\.key), at: wallTime)
        guard transaction.tests.allSatisfy({ $0.holds(for: records[$0.key]) }) else { return .transacted(false, []) }
        for case .put(let key, let value, let expiry, _) in transaction.then {
            store(value, at: key, expiresAt: expiry)
        }
        for case .delete(let key, _) in transaction.then { records[key] = nil }
        let isLost = transaction.isWrite && exchange(&losesNextOutcome, with: false)
        let outcomes: [Outcome] = transaction.then.map { operation in
            operation.key.flatMap { records[$0] }.map { .written($0.version, acks: 2, required: 2, value: nil) }
                ?? .absent
        }
        return isLost ? .unknown(acked: 1, required: 2) : .transacted(true, outcomes)
    }

    // MARK: ApplicationHost

    var wallMilliseconds: UInt64 { trueWall + clockOffset }
    var reader: any PartitionReader { self }
    var areReadsSlow = false
    var droppedExpirationCount: UInt64 = 0
    var isSteppingDown = false
    var endedLeadership: EndedLeadership?
    /// The result of `directlyFollows`.
    var isDirectSuccessor: Bool? = true

    func directlyFollows(_ end: EndedLeadership) -> Bool? { isDirectSuccessor }
    func ownsKey(_ key: Key) -> Bool { key.hasPrefix(Self.layout.prefix) }

    func submit(_ operation: Operation, completion: @escaping (Outcome) -> Void) {
        operations.append((operation, completion))
    }

    func suspendExpiry(of prefix: [UInt8]) { heldWall = wallMilliseconds }
    func resumeExpiry(of prefix: [UInt8]) { heldWall = nil }
    func takeExpirations(tagged tag: [UInt8]) -> [Expiration] { exchange(&expirations, with: []) }

    func offload(_ work: @escaping (any PartitionReader) -> Void, then completion: @escaping () -> Void) -> () -> Void {
        var isCancelled = false
        jobs.append { [self] in
            isJobCancelled = isCancelled
            if hasWorker { work(self) }
            isJobCancelled = false
            completion()
        }
        runJobs()
        return { isCancelled = true }
    }

    private func runJobs() { while !isWorkerStalled, !jobs.isEmpty { jobs.removeFirst()() } }

    // MARK: PartitionReader

    var monotonicMilliseconds: UInt64 { now }

    func read(_ keys: [Key]) throws -> [Record?] {
        if isJobCancelled { throw CancellationError() }
        return keys.map { hiddenKeys.contains($0) ? nil : records[$0] }
    }

    func keys(prefix: [UInt8], after: Key?, limit: Int, liveAt wallTime: UInt64) throws -> (
        keys: [Key], resumeAfter: Key?
    )? {
        if isJobCancelled { throw CancellationError() }
        if prefix.starts(with: Self.key("").bytes) { (now, listings) = (now + listingTime, listings + 1) }
        if isIncomplete { return ([], nil) }
        let keys = records.keys.filter { key in key.hasPrefix(prefix) && after.map { $0 < key } ?? true }.sorted()
        return (Array(keys.prefix(limit)), keys.count > limit ? keys[limit - 1] : nil)
    }
}
