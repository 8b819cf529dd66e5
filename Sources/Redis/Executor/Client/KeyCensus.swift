import KVProtocols
package import KVRedisCommands

/// Counts a database's keys for INFO, on demand and in the background, so that writes need not maintain a counter.
///
/// All clients of a listener share the results. Counting runs in steps, whose average cost is limited to
/// `costPerMillisecond`, however often clients send INFO. One unit of cost is the work of listing one key. Times are in
/// milliseconds.
package final class KeyCensus {
    typealias Enqueue = (Request, @escaping (Completion) -> Void) -> Void

    private static let costPerMillisecond: Int = 50
    /// The cost that may be spent in a burst, without a pause.
    private static let burstCost: Int = 100_000
    /// The fixed cost of a step, for its round trip and its scans of empty databases.
    private static let stepCost: Int = 1_000
    /// A count that costs at most this much is repeated for each INFO. The result of a more expensive count is cached
    /// for `cacheFactor` × (cost − this limit) / `costPerMillisecond` milliseconds.
    private static let uncachedCostLimit: Int = 20_000
    private static let cacheFactor: Int = 4
    /// How long INFO waits for a new count.
    private static let refreshTimeout: UInt64 = 300

    private let messageSender: MessageSender
    private let enqueue: Enqueue
    private var lastCounts: [KeyStatistics]?
    private var lastCost: Int = 0
    /// The results and cost so far, and where the next step begins. `isOutdated` means that `invalidate` was called
    /// after counting began, so the result must not be cached.
    private var countInProgress: (counts: [KeyStatistics], cost: Int, position: Bytes, isOutdated: Bool)?
    private var isStepRunning: Bool = false
    /// When the steps so far would have finished at the rate `costPerMillisecond`.
    private var virtualFinishTime: UInt64 = 0
    private var cachedUntil: UInt64 = 0
    private var waiters: [(until: UInt64, resume: () -> Void)] = []

    init(_ messageSender: MessageSender, enqueue: @escaping Enqueue) {
        self.messageSender = messageSender
        self.enqueue = enqueue
    }

    /// The number of keys in each numbered database (see SELECT), as of the last time that counting finished. Before it
    /// has ever finished, these are the keys counted so far.
    package var counts: [KeyStatistics] { lastCounts ?? countInProgress?.counts ?? [] }

    /// Starts a count, unless one is in progress or the last result is still cached.
    /// - Parameter completion: called when the count has finished, or earlier if the count may take long.
    package func refresh(completion: @escaping () -> Void = {}) {
        let now: UInt64 = messageSender.host.now
        if countInProgress == nil, now >= cachedUntil {
            countInProgress = (
                Array(repeating: KeyStatistics(), count: CommandLimits.databaseCount), 0, CensusStep.startPosition,
                false
            )
        }
        guard let countInProgress else { return completion() }
        messageSender.host.schedule(after: 0)
        guard now >= nextStepAt, max(countInProgress.cost, lastCost) <= Self.uncachedCostLimit else {
            return completion()
        }
        waiters.append((now + Self.refreshTimeout, completion))
    }

    /// Makes the next `refresh` start a new count, even if the last count was expensive enough to be cached.
    package func invalidate() {
        (cachedUntil, lastCost) = (0, 0)
        countInProgress?.isOutdated = true
    }

    private var nextStepAt: UInt64 {
        virtualFinishTime - min(virtualFinishTime, UInt64(Self.burstCost / Self.costPerMillisecond))
    }

    /// Resumes overdue waiters, and starts the next step when it is due. While a step runs, this method sets no timer,
    /// because the `Lane` that sends the step already schedules regular calls.
    func advance(now: UInt64) {
        guard let position = countInProgress?.position else { return }
        resumeWaiters(waiters.prefix { now >= $0.until || now < nextStepAt }.count)
        guard !isStepRunning else { return }
        guard now >= nextStepAt else { return messageSender.host.schedule(after: nextStepAt - now) }
        guard let call = try? Request.Call([Array("dbsize".utf8)]) else { return }
        var request: Request = Request(.call(call), isWritePermitted: false)
        request.resumePosition = position
        isStepRunning = true
        enqueue(request) { [self] in receive($0) }
    }

    /// Abandons the count in progress.
    func stop() {
        countInProgress = nil
        resumeWaiters(waiters.count)
    }

    private func receive(_ completion: Completion) {
        let now: UInt64 = messageSender.host.now
        var step: CensusStep?
        if case .responses(let responses) = completion, case .reply(let bytes)? = responses.first {
            step = try? CensusStep(decoding: bytes)
        }
        let cost: Int = Self.stepCost + (step?.cost ?? 0)
        (isStepRunning, virtualFinishTime) = (
            false, max(virtualFinishTime, now) + UInt64(cost / Self.costPerMillisecond)
        )
        guard var count = countInProgress, let step else { return stop() }
        for index in count.counts.indices { count.counts[index].add(step.counts[index]) }
        count.cost += cost
        if let next = step.nextPosition {
            count.position = next
            countInProgress = count
            return
        }
        (lastCounts, lastCost) = (count.counts, count.isOutdated ? 0 : count.cost)
        cachedUntil =
            now + UInt64(max(lastCost - Self.uncachedCostLimit, 0) * Self.cacheFactor / Self.costPerMillisecond)
        stop()
    }

    private func resumeWaiters(_ count: Int) {
        let callbacks: [() -> Void] = waiters.prefix(count).map(\.resume)
        waiters.removeFirst(count)
        for resume in callbacks { resume() }
    }
}
