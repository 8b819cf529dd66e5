import KVProtocols

/// Reads backend records for the node's event loop. While the backend is fast, every read runs inline, on the event
/// loop. While the backend is slow, callers prefetch on the reader pool, wait for the reads that were not ready (the
/// *misses*), and then read from memory.
///
/// Prefetching affects timing only: a read that was not prefetched blocks and returns the same result. Confined to the
/// event loop.
package final class Prefetcher {
    private let backend: any StorageBackend
    private var clock = NodeClock.system
    private(set) var pool: ReaderPool?
    private var scheduler = ReadScheduler()
    private var cache: PrefetchCache
    /// How long a completed read is kept, in milliseconds. This is long enough that a retry by the replication protocol
    /// still finds the result, even after the longest retry interval.
    private var lifetimeMilliseconds: UInt64 = 2_000
    private var lookupLatency = ReadLatency()
    private var scanLatency = ReadLatency()
    private var misses: [Fetch] = []
    private var now: UInt64 = 0
    private var lastHangCheckAt: UInt64 = 0
    private var isPoolStarted = false
    /// Whether a read on the pool hangs. All reads then run inline, so that the event loop blocks too, and peers and
    /// the watchdog detect the problem. Otherwise the node would remain the leader of partitions that it cannot read.
    private var isHung = false
    /// The error that kept the reader threads from starting. If it is set, all reads run inline.
    package private(set) var poolStartError: StorageError?
    /// Whether completed reads stay cached beyond their lifetime, within the limits of the cache.
    package var keepsExpiredReads: Bool = false
    /// The number of reads that the pool has completed.
    package private(set) var completedReadCount: UInt64 = 0
    /// The number of reads that ran inline although the backend was known to be slow.
    package private(set) var blockingReadCount: UInt64 = 0
    /// The durations of all lookups in the backend since recovery, inline or on the pool.
    private(set) var lookupTimes = DurationHistogram()

    init(_ backend: any StorageBackend, partitions: Int) {
        self.backend = backend
        cache = PrefetchCache(partitions: partitions)
    }

    /// Enables prefetching. Before this call, during recovery, all reads run inline.
    func enable(driver: WorkerDriver, clock: NodeClock, notify: @escaping @Sendable () -> Void) {
        self.clock = clock
        (lookupLatency, scanLatency, blockingReadCount) = (ReadLatency(), ReadLatency(), 0)
        lookupTimes = DurationHistogram()
        pool = ReaderPool(backend, driver: driver, clock: clock, notify: notify)
    }

    /// Keeps completed reads for at least this many milliseconds, within the limits of the cache.
    package func keepReads(forAtLeast milliseconds: UInt64) {
        lifetimeMilliseconds = max(lifetimeMilliseconds, milliseconds)
    }

    func stop() { pool.take()?.stop() }

    /// Whether the backend's lookups are so slow that they should be prefetched.
    package var isSlow: Bool { lookupLatency.isSlow }
    package var hasMisses: Bool { !misses.isEmpty }
    package var queuedScanCount: Int { scheduler.queuedCount(in: .scan) }

    /// Whether the lane's queue is so far behind that new work for the lane should be rejected.
    package func isBacklogged(_ lane: ReadLane) -> Bool { scheduler.lastReadIfBacklogged(in: lane, now: now) != nil }

    /// Removes and returns the misses: the reads that callers requested since the last call, and that were not ready.
    /// Every caller that prefetches must call this.
    package func takeMisses() -> [Fetch] {
        defer { misses = [] }
        return misses
    }

    // MARK: Reading

    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        if let fetch = cache.lookup(partition, key), case .record = fetch.read {
            if case .record(let record)? = fetch.response { return record }
            if case .failure(let error)? = fetch.response { throw error }
        }
        if lookupLatency.isSlow { blockingReadCount += 1 }
        let startedAt = clock.monotonicNanoseconds()
        let record = try backend.read(partition, key)
        observeLookup(nanoseconds: clock.monotonicNanoseconds() &- startedAt, bytes: record?.value?.count ?? 0)
        return record
    }

    func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        if let response = cache.lookup(partition, key)?.response {
            if case .version(let version) = response { return version }
            if case .record(let record) = response { return record?.version }
        }
        if lookupLatency.isSlow { blockingReadCount += 1 }
        let startedAt = clock.monotonicNanoseconds()
        let version = try backend.version(partition, key)
        observeLookup(nanoseconds: clock.monotonicNanoseconds() &- startedAt, bytes: 0)
        return version
    }

    private func observeLookup(nanoseconds: UInt64, bytes: Int) {
        lookupLatency.observeLookup(nanoseconds: nanoseconds, bytes: bytes)
        lookupTimes.record(nanoseconds)
    }

    /// Reads one page of a scan from the backend, bypassing the cache.
    func scan(_ request: ScanRequest) throws(StorageError) -> ScanStep {
        if scanLatency.isSlow { blockingReadCount += 1 }
        let startedAt = clock.monotonicNanoseconds()
        let page = try backend.checkedScan(request)
        scanLatency.observeScan(nanoseconds: clock.monotonicNanoseconds() &- startedAt, entries: page.entries.count)
        return page
    }

    // MARK: Prefetching

    /// Starts to fetch the key's version, or its whole record if `value` is `true`, if necessary. Returns whether the
    /// caller may read the key now. The key must have no unflushed write.
    func prefetch(_ partition: PartitionID, _ key: Key, value: Bool, lane: ReadLane) -> Bool {
        guard let fetch = cache.lookup(partition, key) else {
            return !scheduleRead(value ? .record(partition, key) : .version(partition, key), in: lane)
        }
        if value, case .version = fetch.read { return !scheduleRead(.record(partition, key), in: lane) }
        if !fetch.isDone { misses.append(fetch) }
        return fetch.isDone
    }

    /// Returns the page, or `nil` while it is being fetched. A fetch requests at least `readAhead` entries.
    func scanIfReady(_ request: ScanRequest, readAhead: Int) throws(StorageError) -> ScanStep? {
        switch cache.page(for: request) {
        case .ready(let page):
            return page
        case .unavailable(let fetch) where !fetch.isDone:
            misses.append(fetch)
            return nil
        case .unavailable(let fetch):
            if case .failure(let error)? = fetch.response { throw error }
        case .missing:
            var readAheadRequest = request
            readAheadRequest.limit = max(request.limit, readAhead)
            if scanLatency.isSlow, !request.values, scheduleRead(.page(readAheadRequest), in: .scan) { return nil }
        }
        return try scan(request)
    }

    /// Schedules a read on the pool, and adds it to `misses`. If the lane is backlogged, schedules nothing and adds the
    /// lane's last queued read instead. Returns `false` if the read has to run inline.
    private func scheduleRead(_ read: BackendRead, in lane: ReadLane) -> Bool {
        guard let pool, !isHung else { return false }
        do {
            if !isPoolStarted { try pool.start() }
            isPoolStarted = true
        } catch {
            poolStartError = error
            stop()
            return false
        }
        if let last = scheduler.lastReadIfBacklogged(in: lane, now: now) {
            misses.append(last)
            return true
        }
        let fetch = Fetch(read)
        cache.add(fetch)
        misses.append(fetch)
        scheduler.add(fetch, to: lane, pool: pool, now: now)
        return true
    }

    // MARK: Events

    func collectCompletedReads() {
        guard let pool else { return }
        now = clock.monotonicMilliseconds()
        for completion in pool.takeCompleted() {
            completedReadCount += 1
            switch completion.response {
            case .page(let page):
                scanLatency.observeScan(nanoseconds: completion.nanoseconds, entries: page.entries.count)
            case .record, .version:
                observeLookup(nanoseconds: completion.nanoseconds, bytes: completion.response.bytes)
            case .failure: break
            }
            guard let fetch = scheduler.complete(completion.id, pool: pool, now: now), !fetch.isDone else { continue }
            cache.complete(fetch, with: completion.response, keptUntil: now + lifetimeMilliseconds)
        }
    }

    func tick(now time: UInt64) {
        now = max(now, time)
        guard isPoolStarted, now >= lastHangCheckAt + 20 else { return }
        // Skip the hang check after a pause of the whole process, because the reader threads need a moment to catch up.
        let wasPaused = now > lastHangCheckAt + 500
        lastHangCheckAt = now
        cache.expire(now: keepsExpiredReads ? 0 : now)
        guard !wasPaused, isHung != scheduler.hasHungRead(now: now) else { return }
        isHung.toggle()
        scheduler.abandonAll()
        cache.removeAll()
    }

    @inline(__always)
    func invalidateKey(_ partition: Int, _ key: Key) { cache.invalidateKey(partition, key) }
    func invalidatePartition(_ partition: Int) { cache.invalidatePartition(partition) }
    func applyFlush(_ generation: OverlayGeneration) { cache.applyFlush(generation) }
}
