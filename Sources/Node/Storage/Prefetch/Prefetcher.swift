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
    private var lookups = ReadLatency()
    private var scans = ReadLatency()
    private var misses: [Fetch] = []
    private var now: UInt64 = 0
    private var checkedAt: UInt64 = 0
    private var isStarted = false
    /// Whether a read on the pool hangs. All reads then run inline, so that the event loop blocks too, and peers and
    /// the watchdog detect the problem. Otherwise the node would remain the leader of partitions that it cannot read.
    private var isHung = false
    /// The error that kept the reader threads from starting. If it is set, all reads run inline.
    package private(set) var failure: StorageError?
    /// Whether completed reads stay cached beyond their lifetime, within the limits of the cache.
    package var keepsReads: Bool = false
    /// The number of reads that the pool has completed.
    package private(set) var completedReads: UInt64 = 0
    /// The number of reads that ran inline although the backend was known to be slow.
    package private(set) var blockingReads: UInt64 = 0
    /// The durations of all lookups in the backend since recovery, inline or on the pool.
    private(set) var lookupTimes = DurationHistogram()

    init(_ backend: any StorageBackend, partitions: Int) {
        self.backend = backend
        cache = PrefetchCache(partitions: partitions)
    }

    /// Enables prefetching. Before this call, during recovery, all reads run inline.
    func enable(driver: WorkerDriver, clock: NodeClock, notify: @escaping @Sendable () -> Void) {
        self.clock = clock
        (lookups, scans, blockingReads) = (ReadLatency(), ReadLatency(), 0)
        lookupTimes = DurationHistogram()
        pool = ReaderPool(backend, driver: driver, clock: clock, notify: notify)
    }

    func stop() { pool.take()?.stop() }

    /// Whether the backend's lookups are so slow that they should be prefetched.
    package var isSlow: Bool { lookups.isSlow }
    package var hasMisses: Bool { !misses.isEmpty }
    package var queuedScans: Int { scheduler.queued(in: .scan) }

    /// Whether the lane's queue is so far behind that new work for the lane should be rejected.
    package func isBacklogged(_ lane: ReadLane) -> Bool { scheduler.backlog(in: lane, now: now) != nil }

    /// Removes and returns the reads that were not ready since the last call. Every caller that prefetches must call
    /// this.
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
        if lookups.isSlow { blockingReads += 1 }
        let began = clock.monotonicNanoseconds()
        let record = try backend.read(partition, key)
        observeLookup(nanoseconds: clock.monotonicNanoseconds() &- began, bytes: record?.value?.count ?? 0)
        return record
    }

    func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        if let response = cache.lookup(partition, key)?.response {
            if case .version(let version) = response { return version }
            if case .record(let record) = response { return record?.version }
        }
        if lookups.isSlow { blockingReads += 1 }
        let began = clock.monotonicNanoseconds()
        let version = try backend.version(partition, key)
        observeLookup(nanoseconds: clock.monotonicNanoseconds() &- began, bytes: 0)
        return version
    }

    private func observeLookup(nanoseconds: UInt64, bytes: Int) {
        lookups.observeLookup(nanoseconds: nanoseconds, bytes: bytes)
        lookupTimes.record(nanoseconds)
    }

    /// Reads a page from the backend, bypassing the cache.
    func scan(_ request: ScanRequest) throws(StorageError) -> ScanStep {
        if scans.isSlow { blockingReads += 1 }
        let began = clock.monotonicNanoseconds()
        let page = try backend.checkedScan(request)
        scans.observeScan(nanoseconds: clock.monotonicNanoseconds() &- began, entries: page.entries.count)
        return page
    }

    // MARK: Prefetching

    /// Starts to fetch the key if necessary, and returns whether the caller may read the key now. The key must have no
    /// unflushed write.
    func prefetch(_ partition: PartitionID, _ key: Key, value: Bool, lane: ReadLane) -> Bool {
        guard let fetch = cache.lookup(partition, key) else {
            return !begin(value ? .record(partition, key) : .version(partition, key), in: lane)
        }
        if value, case .version = fetch.read { return !begin(.record(partition, key), in: lane) }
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
            var longer = request
            longer.limit = max(request.limit, readAhead)
            if scans.isSlow, !request.values, begin(.page(longer), in: .scan) { return nil }
        }
        return try scan(request)
    }

    /// Schedules a read on the pool. Returns `false` if the read has to run inline.
    private func begin(_ read: BackendRead, in lane: ReadLane) -> Bool {
        guard let pool, !isHung else { return false }
        do {
            if !isStarted { try pool.start() }
            isStarted = true
        } catch {
            failure = error
            stop()
            return false
        }
        if let last = scheduler.backlog(in: lane, now: now) {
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

    func collect() {
        guard let pool else { return }
        now = clock.monotonicMilliseconds()
        for completion in pool.takeCompleted() {
            completedReads += 1
            switch completion.response {
            case .page(let page): scans.observeScan(nanoseconds: completion.nanoseconds, entries: page.entries.count)
            case .record, .version:
                observeLookup(nanoseconds: completion.nanoseconds, bytes: completion.response.bytes)
            case .failure: break
            }
            guard let fetch = scheduler.complete(completion.id, pool: pool, now: now), !fetch.isDone else { continue }
            cache.complete(fetch, with: completion.response, now: now)
        }
    }

    func tick(now time: UInt64) {
        now = max(now, time)
        guard isStarted, now >= checkedAt + 20 else { return }
        // Skip the hang check after a pause of the whole process, because the reader threads need a moment to catch up.
        let wasPaused = now > checkedAt + 500
        checkedAt = now
        cache.expire(now: keepsReads ? 0 : now)
        guard !wasPaused, isHung != scheduler.hasHungRead(now: now) else { return }
        isHung.toggle()
        scheduler.abandonAll()
        cache.removeAll()
    }

    @inline(__always)
    func wrote(_ partition: Int, _ key: Key) { cache.wrote(partition, key) }
    func wiped(_ partition: Int) { cache.wiped(partition) }
    func flushed(_ generation: OverlayGeneration) { cache.flushed(generation) }
}
