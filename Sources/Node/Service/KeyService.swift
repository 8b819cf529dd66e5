public import KVLimits
public import KVNode
public import KVOperations
package import KVProtocols
public import KVSecurity
internal import Synchronization

/// A node's key operations, for front ends of any protocol, such as HTTP. Thread-safe.
///
/// Every method that accesses keys takes the client's grant (its permissions), and checks permissions and limits
/// itself. The node is private, so these checks cannot be bypassed. All listeners of a node share one service, so the
/// service's limits apply to all listeners together.
///
/// Timeouts are in milliseconds. A method that throws has applied nothing. A `lease` must come from `responseBudget`:
/// the service reserves memory in the lease for the returned values, and the front end adds the cost of encoding them.
public final class KeyService: Sendable {
    package typealias FrontEndMetrics = @Sendable () -> (counters: [NodeStatus.Counter], gauges: [NodeStatus.Counter])

    /// The node's name in the configuration.
    package let name: String
    package let responseBudget: MemoryBudget
    package let backups: BackupService
    package let maximumWatches: Int

    private let node: any NodeService
    let rules: RequestRules
    private let frontEndMetrics: FrontEndMetrics
    private let watchLimit: StreamLimit
    private let isStopping = Atomic(false)
    private let localReads = ReadQueue(concurrency: 64)
    /// Limits concurrent replica comparisons, in which each replica sends its whole value.
    private let replicaReads = ReadQueue(concurrency: 32)
    /// Limits concurrent listings with values. Each holds up to 4 MiB from each leader until the pages are merged.
    private let valueListings = ReadQueue(concurrency: 16)
    private let keyListings = ReadQueue(concurrency: 128)
    /// Limits concurrent searches, so that they leave CPU time, and slots of the two queues above, to other requests.
    private let searches = ReadQueue(concurrency: 8)
    /// Limits concurrent prefix scans. Each prefix delete has hundreds of operations in flight.
    private let prefixScans = ReadQueue(concurrency: 16)
    /// One batch can wake thousands of waiting reads, which must not use up the node's limit of operations.
    private let wakeUps = ReadQueue(concurrency: 512, maximumWait: .seconds(5))
    private let readOnlyBatches: ReadOnlyBatchLimiter = ReadOnlyBatchLimiter()
    private let sessionPacer = SessionPacer()

    package init(
        node: any NodeService, maximumWatches: Int, maximumResponseBytes: Int = MemoryBudget.defaultLimit,
        maximumRedisValueLength: Int = 0, sampler: RequestSampler = RequestSampler(),
        frontEndMetrics: @escaping FrontEndMetrics = { ([], []) }
    ) {
        self.frontEndMetrics = frontEndMetrics
        self.node = node
        name = node.name
        rules = RequestRules(node: node, maximumRedisValueLength: maximumRedisValueLength, sampler: sampler)
        backups = BackupService(node: node, rules: rules)
        responseBudget = MemoryBudget(limit: maximumResponseBytes)
        self.maximumWatches = maximumWatches
        watchLimit = StreamLimit(maximumWatches)
    }

    package var valueLimits: ValueLimits { rules.valueLimits }
    /// The cluster's time, in milliseconds since 1970.
    package var clusterTime: UInt64 { node.clusterTime }

    /// Whether bulk work should yield to this node's other clients.
    package var isBusy: Bool { rules.sampler.interactiveLoad.isBusy }

    func expiry(afterMilliseconds ttl: UInt64) -> UInt64 { node.expiry(afterMilliseconds: ttl) }

    /// The node's status, including the front ends' metrics. It needs no grant, because readiness probes have none.
    package func status() async -> NodeStatus {
        var status = await node.status()
        let (counters, gauges) = frontEndMetrics()
        status.counters += counters
        status.gauges += gauges
        return status
    }

    /// The number of partitions; `nil` if the node does not report it.
    package var partitionCount: Int? { (node as? any KeyCounter)?.partitionCount }

    /// Samples of the operations that this node's clients have recently requested, with their rates per second. They
    /// include only keys that the grant covers. Unless it has admin permission, they name no address or other token.
    package func recentOperations(as grant: Grant) -> [(sample: RequestSampler.Sample, rate: Double)] {
        rules.sampler.recentSamples().compactMap { sample, rate in
            guard grant.covers(sample.bytes), !Key(unchecked: sample.bytes).isProbe else { return nil }
            guard grant.rights < .admin else { return (sample, rate) }
            let token: String = sample.token == grant.name ? sample.token : ""
            return (.init(sample.bytes, sample.subject, isWrite: sample.isWrite, token: token, address: ""), rate)
        }
    }

    // MARK: Single keys

    /// Runs a get, put, delete or increment, and passes the result to `receiver`. No task is created.
    ///
    /// This method is inlinable, so that the receiver is stored in the completion closure that the node needs anyway,
    /// and is called directly.
    @inlinable
    public func submit(
        _ operation: Operation, timeout: Int, as grant: Grant,
        to receiver: some ResultReceiver
    ) throws(ServiceError) {
        guard !needsRootCheck(operation, grant) else {
            return try submitAfterRootCheck(operation, timeout, grant, receiver)
        }
        try start(operation, timeout, grant) { result in
            guard let large = self.reserveIfLarge(result, grant) else { return receiver.receive(result, lease: nil) }
            receiver.receive(large.result, lease: large.lease)
        }
    }

    @usableFromInline
    func start(
        _ operation: Operation, _ timeout: Int, _ grant: Grant,
        completion: @escaping @Sendable (OperationResult) -> Void
    ) throws(ServiceError) {
        try rules.check(operation, timeout: timeout, grant)
        node.submit(operation, timeoutMilliseconds: timeout, completion: completion)
    }

    @usableFromInline
    func reserveIfLarge(_ result: OperationResult, _ grant: Grant) -> (result: OperationResult, lease: MemoryLease)? {
        guard result.outcome.valueBytes > MemoryBudget.exemptBytes else { return nil }
        let lease = MemoryLease(responseBudget, readOnlyTokenName: grant.readOnlyTokenName)
        return (lease.reserveOrReject(result), lease)
    }

    /// Runs an operation as `submit` does, and waits for its result.
    /// - Parameter allowsAnyExpiry: lifts the limit on a put's TTL, which Redis keys in a restore can exceed.
    /// - Parameter isTraced: whether to report when each replica stored a write, which only the leader can do.
    package func execute(
        _ operation: Operation, allowsAnyExpiry: Bool = false, isTraced: Bool = false,
        timeout: Int, as grant: Grant, lease: MemoryLease
    ) async throws(ServiceError) -> (result: OperationResult, path: WritePath?) {
        if allowsAnyExpiry, case .put(let key, let value, _, let condition) = operation {
            try rules.check(.put(key, value: value, expiresAt: 0, condition), timeout: timeout, grant)
        } else {
            try rules.check(operation, timeout: timeout, grant)
        }
        if case .get(let key) = operation {
            return (await node.read(key, timeout: timeout) { lease.reserveOrReject($0) }, nil)
        }
        try await rules.internalRecords.checkRoots(of: CollectionOfOne(operation), timeout: timeout, grant)
        guard isTraced else { return (await node.execute(operation, timeoutMilliseconds: timeout), nil) }
        return await node.trace(operation, timeoutMilliseconds: timeout)
    }

    /// Changes the expiry of an existing key, which gives the key a new version.
    /// - Parameter expiresAt: in milliseconds since 1970; 0 means never.
    package func setExpiry(
        of key: Key, to expiresAt: UInt64, _ condition: Condition, timeout: Int, as grant: Grant, lease: MemoryLease
    ) async throws(ServiceError) -> OperationResult {
        let standInPut = Operation.put(key, value: [], expiresAt: expiresAt, condition)
        try rules.check(standInPut, timeout: timeout, grant)
        try await rules.internalRecords.checkRoots(of: CollectionOfOne(standInPut), timeout: timeout, grant)
        return await ExpiryChange(node: node, key: key, expiresAt: expiresAt, condition: condition)
            .run(timeout: timeout, lease: lease)
    }

    /// A get on behalf of waiting reads. It waits for its turn among those.
    package func observe(_ key: Key, timeout: Int, as grant: Grant, lease: MemoryLease) async throws(ServiceError)
        -> OperationResult
    {
        try await wakeUps.enter(as: grant)
        defer { wakeUps.leave(as: grant) }
        return try await execute(.get(key), timeout: timeout, as: grant, lease: lease).result
    }

    /// Reads this node's own replica, which may be stale. Returns `nil` if the key is absent, deleted or expired.
    package func readLocal(_ key: Key, as grant: Grant, lease: MemoryLease) async throws(ServiceError) -> Record? {
        try rules.authorize(key.bytes, grant)
        rules.sampler.interactiveLoad.record()
        try await localReads.enter(as: grant)
        defer { localReads.leave(as: grant) }
        let record: Record?
        do { record = try await node.local(key) } catch { throw ServiceError(error, node: name) }
        guard let record, let value = record.value, record.expiresAt == 0 || record.expiresAt > clusterTime else {
            return nil
        }
        guard lease.reserveMore(value.count) else { throw .responseBudgetExhausted }
        return record
    }

    /// Each replica's record of the key.
    package func replicas(of key: Key, as grant: Grant) async throws(ServiceError) -> ReplicasReply {
        try rules.authorize(key.bytes, grant)
        try await replicaReads.enter(as: grant)
        defer { replicaReads.leave(as: grant) }
        let reply = await node.replicas(of: key)
        guard reply.replicas.isEmpty else { return reply }
        throw ServiceError(.noMap, "\(name) does not know the replicas of the key's partition yet; retry later")
    }

    // MARK: Several keys

    /// Starts independent operations, which run concurrently and are not atomic. Unless this throws, `onStart` is
    /// called once, on any thread.
    /// - Parameters:
    ///   - isOrdered: whether operations on the same key run one after another.
    ///   - timeout: in milliseconds, for all operations together. Operations that have not started by then are not
    ///     applied.
    package func startBatch(
        _ operations: [Operation], isOrdered: Bool, timeout: Int, as grant: Grant, lease: MemoryLease,
        onStart: @escaping @Sendable (Result<BatchRun, ServiceError>) -> Void
    ) throws(ServiceError) {
        try rules.check(batch: operations, timeout: timeout, grant)
        if operations.contains(where: { needsRootCheck($0, grant) }) {
            return rules.internalRecords.checkRoots(
                of: operations, timeout: timeout, grant, onError: { onStart(.failure($0)) }
            ) { (checked: Grant) throws(ServiceError) in
                try self.startBatch(
                    operations, isOrdered: isOrdered, timeout: timeout, as: checked, lease: lease, onStart: onStart)
            }
        }
        // The client libraries combine their callers' single requests into unordered batches.
        if !isOrdered { rules.sampler.interactiveLoad.record() }
        // Reserve memory for the results first, because once a write has run, its result cannot be replaced by a
        // rejection.
        guard lease.reserveMore(operations.reduce(0) { $0 + ($1.key?.bytes.count ?? 0) + 128 }) else {
            throw .responseBudgetExhausted
        }
        // `window` is the maximum number of operations in flight. If values can be very large, an ordered batch gets a
        // smaller window. An unordered batch keeps the full window, because it is treated like separate requests.
        var window: Int = BatchRun.window
        if isOrdered {
            let maximumValueBytes: Int = valueLimits.limit(forAnyOf: operations.compactMap { $0.key })
            window = min(max(1, (64 << 20) / max(1, maximumValueBytes)), window)
        }
        let deadline = BatchDeadline(milliseconds: timeout, from: .now)
        readOnlyBatches.admit(operations.count, as: grant) { [node, window] admission in
            onStart(
                admission.map { release in
                    BatchRun(
                        operations, on: node, isOrdered: isOrdered, window: window, deadline: deadline, lease: lease,
                        onResult: release)
                })
        }
    }

    /// Puts, renews and deletes the keys of a session: a set of keys that a client keeps alive with a common TTL. The
    /// operations are independent and run concurrently.
    /// - Parameters:
    ///   - ttl: in seconds.
    ///   - timeout: in milliseconds, for all operations together.
    package func run(
        session operations: [SessionOperation], ttl: Double, timeout: Int, as grant: Grant, lease: MemoryLease
    ) async throws(ServiceError) -> [SessionResult] {
        try rules.check(session: operations, ttl: ttl, timeout: timeout, grant)
        try await rules.internalRecords.checkRoots(of: operations.map(\.standInPut), timeout: timeout, grant)
        guard lease.reserveMore(operations.reduce(0) { $0 + $1.key.bytes.count + 128 }) else {
            throw .responseBudgetExhausted
        }
        return await SessionRun(
            node: node, expiresAt: expiry(afterMilliseconds: UInt64(ttl * 1_000)),
            deadline: .now + .milliseconds(timeout), lease: lease,
            pacer: sessionPacer
        ).run(operations)
    }

    /// Runs a transaction atomically. Unless this throws, `completion` is called once, on any thread.
    /// - Parameter encodingExpansion: the worst-case ratio of a value's encoded length to its raw length.
    package func transact(
        _ transaction: Transaction, timeout: Int, as grant: Grant, lease: MemoryLease, encodingExpansion: Int,
        completion: @escaping @Sendable (Result<Outcome, ServiceError>) -> Void
    ) throws(ServiceError) {
        try rules.check(transaction: transaction, timeout: timeout, grant)
        if transaction.then.contains(where: { needsRootCheck($0, grant) })
            || transaction.otherwise.contains(where: { needsRootCheck($0, grant) })
        {
            return rules.internalRecords.checkRoots(
                of: transaction.then + transaction.otherwise, timeout: timeout, grant,
                onError: { completion(.failure($0)) }
            ) { [transaction] (checked: Grant) throws(ServiceError) in
                try self.transact(
                    transaction, timeout: timeout, as: checked, lease: lease, encodingExpansion: encodingExpansion,
                    completion: completion)
            }
        }
        // A transaction without keys has no partition to go to. It succeeds, with no outcomes.
        guard !transaction.keys.isEmpty else { return completion(.success(.transacted(true, []))) }
        var transaction = transaction
        // `TransactionRun` sets the limit on the bytes that the transaction reads, because only `TransactionRun` checks
        // whether the other nodes can parse such a limit.
        transaction.readLimit = nil
        TransactionRun(
            node: node, transaction: transaction, valueLimits: valueLimits, lease: lease,
            encodingExpansion: max(1, encodingExpansion), completion: completion
        ).start(timeout: timeout)
    }

    package enum PrefixAction: Sendable {
        case count, delete
        /// Counts the keys, but requires the permission to delete them.
        case dryRun
    }

    /// Counts or deletes the next keys with a prefix. It is not atomic.
    /// - Returns: the progress, and any failure: a rejection if nothing was deleted, or the unknown outcome of a
    ///   delete.
    package func countOrDelete(
        _ prefix: [UInt8], range: KeyRange = .all, after: Key?, pass: PrefixPass = .single, partition: Int? = nil,
        _ action: PrefixAction, timeout: Int, as grant: Grant
    ) async throws(ServiceError) -> (PrefixProgress, failure: Outcome?) {
        try rules.check(prefix: prefix, isWrite: action != .count, timeout: timeout, grant)
        if action != .count { try await rules.internalRecords.checkDelete(prefix: prefix, timeout: timeout, grant) }
        let scan = PrefixScan(
            node: node, prefix: prefix, range: range, timeout: timeout, admittedBy: prefixScans,
            yieldingTo: rules.sampler.interactiveLoad)
        try await prefixScans.enter(as: grant)
        defer { prefixScans.leave(as: grant) }
        let start = PrefixProgress(after: after, pass: pass, partition: partition)
        return try await scan.run(from: start, deletes: action == .delete)
    }

    /// One page of keys in byte order. It can be short or empty even though more keys follow.
    /// - Throws: `noPartition` if a partition is unavailable, unless the query accepts a partial page.
    package func list(
        _ query: ListingQuery, as grant: Grant, lease: MemoryLease
    ) async throws(ServiceError) -> Listing {
        try rules.check(listing: query, grant)
        if query.pattern != nil { try await searches.enter(as: grant) }
        defer { if query.pattern != nil { searches.leave(as: grant) } }
        let queue = query.includesValues ? valueListings : keyListings
        try await queue.enter(as: grant)
        defer { queue.leave(as: grant) }
        let listing = await Listing(query, from: node)
        guard query.acceptsPartial || listing.unavailablePartitions.isEmpty else {
            throw ServiceError(
                .noPartition,
                "cannot list all keys (unavailable partitions: \(listing.unavailablePartitions.count)); retry later, or "
                    + "run `kv status` for the cause")
        }
        guard !query.includesValues || lease.reserveMore(listing.valueBytes) else { throw .responseBudgetExhausted }
        return listing
    }

    // MARK: Watches

    /// Admits a watch, which counts against the limit on watches until the returned value is released.
    /// - Parameter isStillGranted: checked before each delivery, because the client's token may be revoked.
    package func watch(
        _ request: WatchRequest, as grant: Grant, isStillGranted: @escaping @Sendable () -> Bool
    ) async throws(ServiceError) -> AdmittedWatch {
        var watch: AdmittedWatch = try sharedWatch(request, as: grant, isStillGranted: isStillGranted)
        let conditions: [HealthFinding] = await node.mayBeIsolatedOrBlocked() ? node.status().conditions : []
        if let condition = conditions.first(where: { $0.code == .isolated || $0.code == .eventLoopBlocked }) {
            // If the controller forwarded this request, the code `.notReady` makes it try the next node.
            throw ServiceError(.notReady, "\(name) cannot serve watches: \(condition.message). Use another node")
        }
        watch.permit = try acquireWatchPermit(for: grant)
        return watch
    }

    /// Admits a watch that several requests share. Each of them must hold a permit from `acquireWatchPermit`.
    package func sharedWatch(
        _ request: WatchRequest, as grant: Grant, isStillGranted: @escaping @Sendable () -> Bool
    ) throws(ServiceError) -> AdmittedWatch {
        try rules.authorize(request.prefix, isPrefix: request.key == nil, grant)
        return AdmittedWatch(node: node, request: request) { !self.isEndingWatches && isStillGranted() }
    }

    package func acquireWatchPermit(for grant: Grant) throws(ServiceError) -> StreamLimit.Permit {
        do { return try watchLimit.acquirePermit(for: grant) } catch {
            throw ServiceError(.tooManyStreams, error.message)
        }
    }

    package var isEndingWatches: Bool { isStopping.load(ordering: .relaxed) }

    /// Ends all current and future watches at their next delivery, so that the process can stop.
    package func endWatches() { isStopping.store(true, ordering: .relaxed) }
}
