import KVProtocols
import KVReplication
import KVPeers

/// The core's state for one watch: the undelivered changes, and the partitions in which the watcher's position differs
/// from the position of its feed. The feed polls the leaders once for all watchers of the same keys.
///
/// In each partition, the watcher is in one of three states:
/// - *Attached*: it has the feed's position and needs no state of its own.
/// - *Detached*, because it is new or its queue was full: it ignores the feed and polls the leader itself.
/// - *Ahead*, after such a poll has overtaken the feed: it accepts only the feed's changes beyond its own position.
///
/// If changes are missing (a *gap*), the client gets a *reset*, which tells it to list the keys again.
final class Watcher {
    /// The changes and the new state since the previous delivery.
    struct Delivery: Sendable {
        let batches: [ChangeBatch]
        let bytes: Int
        /// The position before the batches.
        let start: WatchCursor
        /// The state after the batches, as a report that contains no changes.
        let finalReport: WatchReport

        /// The whole delivery as one report.
        var report: WatchReport {
            var report: WatchReport = finalReport
            report.changes = batches.count == 1 ? batches[0].changes : batches.flatMap(\.changes)
            return report
        }
    }

    /// How long a reset may be delayed until the watcher has a position in every partition, so that the client usually
    /// lists the keys only once.
    private static let resetDelayMilliseconds: UInt64 = 1_000
    /// How long a watcher may stay ahead before it detaches. A feed reaches any valid position within this time. The
    /// position may be invalid, however, because leaders before 0.5.0 echo a position that they have not checked yet.
    private static let aheadMilliseconds: UInt64 = 5_000

    let id: Int
    let scope: WatchScope
    let feed: WatchFeed
    let partitions: Range<Int>
    let joinedAt: UInt64
    /// Whether the watcher's client has finished with the previous delivery, and is waiting for the next.
    var isWaiting: Bool = false
    /// Whether a heartbeat is due, so that the watcher needs a delivery even without changes.
    var isDue: Bool = false
    private(set) var queuedBytes: Int = 0
    private(set) var hadChanges: Bool = false
    private var queue: [ChangeBatch] = []
    private var detached: [Int: Version?] = [:]
    private var ahead: [Int: (version: Version, since: UInt64)] = [:]
    /// The pending reset, if any: when the gap was detected, and the position before the missing changes. No client may
    /// resume beyond that position.
    private var gap: (since: UInt64, cursor: WatchCursor)?
    /// The partitions with missing changes. Later changes in these partitions would show a state that never existed, so
    /// they are dropped; the listing after the reset covers them.
    private var gapPartitions: Set<Int> = []
    private var wasBehind: Bool = true
    private var delivered: WatchCursor

    init(id: Int, scope: WatchScope, feed: WatchFeed, from start: WatchCursor, now: UInt64) {
        self.id = id
        self.scope = scope
        self.feed = feed
        joinedAt = now
        delivered = start
        partitions = scope.partitions(of: start.versions.count)
        // Only a poll sent after the watcher joined proves that the watcher is up to date. A watcher therefore starts
        // detached even if it has the feed's position, unless the feed was created for it and so has the same ID.
        for index in partitions where feed.id != id || start.versions[index] != feed.cursor.versions[index] {
            detached[index] = .some(start.versions[index])
        }
    }

    private var isAttached: Bool { detached.isEmpty && ahead.isEmpty }
    private var isBehind: Bool { gap != nil || !detached.isEmpty || !feed.isCurrent(in: partitions) }

    /// Whether this watcher must be processed again when its feed becomes current.
    var awaitsFeed: Bool { wasBehind || gap != nil || !detached.isEmpty }

    private func position(in index: Int) -> Version? {
        if let own = detached[index] { return own }
        guard let own = ahead[index]?.version else { return feed.cursor.versions[index] }
        return max(own, feed.cursor.versions[index] ?? own)
    }

    private var cursor: WatchCursor {
        var cursor: WatchCursor = feed.cursor
        for index in detached.keys { cursor.versions[index] = position(in: index) }
        for index in ahead.keys { cursor.versions[index] = position(in: index) }
        return cursor
    }

    private func partition(of change: ChosenChange) -> Int {
        Int(change.key.partition(of: feed.cursor.versions.count).rawValue)
    }

    private func enqueue(_ batch: ChangeBatch?) {
        let whole: ChangeBatch? =
            gapPartitions.isEmpty ? batch : batch?.filter { !gapPartitions.contains(partition(of: $0)) }
        guard let batch = whole else { return }
        queue.append(batch)
        queuedBytes += batch.bytes
    }

    // MARK: Handling the feed's responses (call these before the feed advances its cursor)

    func note(gaps: [Int], now: UInt64) {
        for index in gaps where partitions.contains(index) && detached[index] == nil {
            if gap == nil { gap = (now, cursor) }
            gapPartitions.insert(index)
            ahead[index] = nil
        }
    }

    func take(_ batch: ChangeBatch) {
        guard !isAttached else { return enqueue(batch) }
        let unseen: ChangeBatch? = batch.filter { change in
            let index: Int = partition(of: change)
            return detached[index] == nil && ahead[index].map { change.record.version > $0.version } ?? true
        }
        enqueue(unseen)
    }

    /// Skips a batch by detaching. The leader keeps the batch's changes, and the watcher fetches them when its queue
    /// has space.
    func skip(_ batch: ChangeBatch) {
        guard detached.count < partitions.count else { return }
        for change in batch.changes { detach(partition(of: change)) }
    }

    private func detach(_ index: Int) {
        detached[index] = .some(position(in: index))
        ahead[index] = nil
    }

    // MARK: Catching up

    /// Attaches the watcher in the partitions where the feed has caught up with it, and detaches it in those where it
    /// has been ahead for too long.
    func settle(now: UInt64) {
        guard !isAttached else { return }
        for (index, own) in ahead {
            if position(in: index) == feed.cursor.versions[index] {
                ahead[index] = nil
            } else if now >= own.since + Self.aheadMilliseconds {
                detach(index)
            }
        }
        // Frees the storage, which a dictionary keeps when its entries are removed.
        if ahead.isEmpty { ahead = [:] }
    }

    /// The leaders of the partitions in which the watcher is detached, as far as its feed has found them.
    var leadersToPoll: [NodeID] { detached.isEmpty ? [] : Set(detached.keys.compactMap { feed.leaders[$0] }).sorted() }

    func catchUpPoll(to node: NodeID) -> WatchPoll? {
        let led: [Int] = detached.keys.filter { feed.leaders[$0] == node }.sorted()
        guard !led.isEmpty else { return nil }
        return WatchPoll(
            purpose: .catchUp(watcher: id), node: node, scope: scope,
            partitions: led.map { WatchedPartition($0, after: position(in: $0)) }, waitMilliseconds: 0)
    }

    /// Applies the response to a catch-up poll. Returns whether the watcher made any progress.
    func catchUp(by response: WatchPoll.Response, to poll: WatchPoll, memory: ChangeBatch.Memory, now: UInt64) -> Bool {
        // After a leader change, another poll may have fetched the same changes.
        guard poll.partitions.allSatisfy({ detached[$0.index] == .some($0.version) }) else { return false }
        if gap == nil, !response.gaps.isEmpty { gap = (now, cursor) }
        gapPartitions.formUnion(response.gaps)
        enqueue(ChangeBatch(response.changes, in: memory).filter { scope.matches($0.key) })
        var madeProgress: Bool = !response.changes.isEmpty
        for (index, version) in response.reached { detached[index] = version }
        if PendingWatchPoll.mayBeFull(response.changes) { return true }
        for index in poll.confirmed(by: response) {
            guard let own = response.reached[index], let shared = feed.cursor.versions[index], own >= shared else {
                continue
            }
            detached[index] = nil
            if own > shared { ahead[index] = (own, now) }
            madeProgress = true
        }
        if detached.isEmpty { detached = [:] }
        return madeProgress
    }

    // MARK: Delivering

    func needsDelivery(now: UInt64) -> Bool {
        !queue.isEmpty || isDue || wasBehind && !isBehind || isResetDue(now: now)
    }

    private func isResetDue(now: UInt64) -> Bool {
        guard let gap else { return false }
        return now >= gap.since + Self.resetDelayMilliseconds || partitions.allSatisfy { position(in: $0) != nil }
    }

    func takeDelivery(now: UInt64) -> Delivery {
        let isReset: Bool = isResetDue(now: now)
        if isReset {
            gap = nil
            gapPartitions = []
        }
        var finalReport = WatchReport(isReset: isReset, cursor: gap?.cursor ?? cursor)
        finalReport.isBehind = isBehind
        if isAttached, gap == nil { finalReport.ids = feed.ids }
        wasBehind = finalReport.isBehind
        hadChanges = !queue.isEmpty
        isDue = false
        isWaiting = false
        return Delivery(
            batches: exchange(&queue, with: []), bytes: exchange(&queuedBytes, with: 0),
            start: exchange(&delivered, with: finalReport.cursor), finalReport: finalReport)
    }
}
