import DequeModule

/// The kind of work that waits for a backend read. Each kind (lane) has its own queue, so that none can starve the
/// others.
package enum ReadLane: Int, CaseIterable, Sendable {
    case client, replication
    /// Lookups for repairs and listings.
    case bulk
    /// Lookups for an operation with so many keys that even a fast backend would block the event loop.
    case largeTransaction
    case scan
    /// Lookups for a client's request with many keys, which would otherwise delay all small requests.
    case manyKeys

    package static func client(keyCount: Int) -> ReadLane { keyCount > 128 ? .manyKeys : .client }

    /// The maximum number of the lane's reads in the pool. On a saturated disk, these limits determine each lane's
    /// share. Replication gets the largest share, because every client request causes a lookup on each follower, and
    /// followers that fall behind cause elections.
    fileprivate var maxInFlightReads: Int {
        switch self {
        case .client, .manyKeys: 24
        case .replication: 96
        case .bulk: 16
        case .largeTransaction: 32
        case .scan: 6
        }
    }

    /// The time in the pool, in milliseconds, after which a read is considered hung.
    fileprivate var timeout: UInt64 { self == .scan ? 30_000 : 2_000 }
}

/// Queues backend reads by `ReadLane`, and submits them to the reader pool as each lane's limit allows. Times are in
/// milliseconds.
struct ReadScheduler {
    static let maxQueuedReads = 32_768
    /// The longest time that a read should be queued. Reads that wait longer would mostly finish after their requests
    /// have timed out.
    static let maxQueueDelay: UInt64 = 2_000

    private var queues = ReadLane.allCases.map { _ in Deque<(fetch: Fetch, since: UInt64)>() }
    private var running: [UInt64: (fetch: Fetch, lane: ReadLane, since: UInt64)] = [:]
    private var runningCounts = ReadLane.allCases.map { _ in 0 }
    private var lastID: UInt64 = 0

    func queuedCount(in lane: ReadLane) -> Int { queues[lane.rawValue].count }

    /// Returns the lane's last queued read if the lane is too far behind to accept more reads; otherwise `nil`.
    func lastReadIfBacklogged(in lane: ReadLane, now: UInt64) -> Fetch? {
        guard let first = queues[lane.rawValue].first,
            queuedCount(in: lane) >= Self.maxQueuedReads || now > first.since + Self.maxQueueDelay
        else { return nil }
        return queues[lane.rawValue].last?.fetch
    }

    func hasHungRead(now: UInt64) -> Bool { running.values.contains { now > $0.since + $0.lane.timeout } }

    mutating func add(_ fetch: Fetch, to lane: ReadLane, pool: ReaderPool, now: UInt64) {
        queues[lane.rawValue].append((fetch, now))
        submitQueuedReads(lane, pool: pool, now: now)
    }

    /// Removes a completed read, submits the next queued reads of its lane, and returns the completed read's `Fetch`.
    mutating func complete(_ id: UInt64, pool: ReaderPool, now: UInt64) -> Fetch? {
        guard let read = running.removeValue(forKey: id) else { return nil }
        runningCounts[read.lane.rawValue] -= 1
        submitQueuedReads(read.lane, pool: pool, now: now)
        return read.fetch
    }

    /// Marks all running and queued reads as done, without a response.
    mutating func abandonAll() {
        for read in running.values { read.fetch.finish(with: nil) }
        for read in queues.joined() { read.fetch.finish(with: nil) }
        queues = queues.map { _ in [] }
    }

    private mutating func submitQueuedReads(_ lane: ReadLane, pool: ReaderPool, now: UInt64) {
        while runningCounts[lane.rawValue] < lane.maxInFlightReads, let next = queues[lane.rawValue].popFirst() {
            lastID += 1
            running[lastID] = (next.fetch, lane, now)
            runningCounts[lane.rawValue] += 1
            pool.submit(next.fetch.read, id: lastID)
        }
    }
}
