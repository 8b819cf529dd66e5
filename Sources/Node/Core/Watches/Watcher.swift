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
    /// The longest that a reset waits for the watcher to have a position in every partition. Because of this wait, the
    /// client usually lists the keys only once.
    private static let resetDelayMilliseconds: UInt64 = 1_000
    /// How long a watcher may stay ahead before it detaches. A feed reaches any valid position within this time. The
    /// timeout is for invalid positions.
    private static let aheadTimeoutMilliseconds: UInt64 = 5_000

    let id: Int
    let scope: WatchScope
    let feed: WatchFeed
    let partitions: Range<Int>
    let joinedAt: UInt64
    /// Whether the watcher's client has finished with the previous delivery, and is waiting for the next.
    var isClientWaiting: Bool = false
    /// Whether a heartbeat is due, so that the watcher needs a delivery even without changes.
    var isHeartbeatDue: Bool = false
    private(set) var queuedBytes: Int = 0
    private(set) var lastDeliveryHadChanges: Bool = false
    private var queue: [ChangeBatch] = []
    /// The watcher's position in each partition in which it is detached; a `nil` value if it has no position yet.
    private var detachedPositions: [Int: Version?] = [:]
    /// The watcher's position in each partition in which it is ahead, and the time at which it overtook the feed.
    private var aheadPositions: [Int: (version: Version, since: UInt64)] = [:]
    /// The gap that awaits a reset, if any: when it was detected, and the position before the missing changes. Until
    /// the reset, reports carry that position, so that the client cannot resume beyond the gap.
    private var gap: (since: UInt64, cursor: WatchCursor)?
    /// The partitions with missing changes. Later changes in these partitions would show a state that never existed, so
    /// they are dropped; the listing after the reset covers them.
    private var gapPartitions: Set<Int> = []
    /// Whether the previous delivery reported that the watcher was not up to date.
    private var wasBehind: Bool = true
    private var deliveredCursor: WatchCursor

    init(id: Int, scope: WatchScope, feed: WatchFeed, from start: WatchCursor, now: UInt64) {
        self.id = id
        self.scope = scope
        self.feed = feed
        joinedAt = now
        deliveredCursor = start
        partitions = scope.partitions(outOf: start.versions.count)
        // Only a poll sent after the watcher joined proves that the watcher is up to date. A watcher therefore starts
        // detached even if it has the feed's position. The exception is the watcher for which the feed was created,
        // which has the same ID as the feed.
        for index in partitions where feed.id != id || start.versions[index] != feed.cursor.versions[index] {
            detachedPositions[index] = .some(start.versions[index])
        }
    }

    private var isAttached: Bool { detachedPositions.isEmpty && aheadPositions.isEmpty }
    private var isBehind: Bool { gap != nil || !detachedPositions.isEmpty || !feed.isCurrent(in: partitions) }

    /// Whether this watcher must be processed again when its feed becomes current.
    var awaitsFeed: Bool { wasBehind || gap != nil || !detachedPositions.isEmpty }

    private func position(in index: Int) -> Version? {
        if let detachedPosition = detachedPositions[index] { return detachedPosition }
        guard let aheadPosition = aheadPositions[index]?.version else { return feed.cursor.versions[index] }
        return max(aheadPosition, feed.cursor.versions[index] ?? aheadPosition)
    }

    private var cursor: WatchCursor {
        var cursor: WatchCursor = feed.cursor
        for index in detachedPositions.keys { cursor.versions[index] = position(in: index) }
        for index in aheadPositions.keys { cursor.versions[index] = position(in: index) }
        return cursor
    }

    private func partition(of change: ChosenChange) -> Int {
        Int(change.key.partition(of: feed.cursor.versions.count).rawValue)
    }

    private func enqueue(_ batch: ChangeBatch?) {
        let deliverable: ChangeBatch? =
            gapPartitions.isEmpty ? batch : batch?.filter { !gapPartitions.contains(partition(of: $0)) }
        guard let batch = deliverable else { return }
        queue.append(batch)
        queuedBytes += batch.bytes
    }

    // MARK: Handling the feed's responses (call these before the feed advances its cursor)

    func record(gaps: [Int], now: UInt64) {
        for index in gaps where partitions.contains(index) && detachedPositions[index] == nil {
            if gap == nil { gap = (now, cursor) }
            gapPartitions.insert(index)
            aheadPositions[index] = nil
        }
    }

    func receive(_ batch: ChangeBatch) {
        guard !isAttached else { return enqueue(batch) }
        let unseen: ChangeBatch? = batch.filter { change in
            let index: Int = partition(of: change)
            return detachedPositions[index] == nil
                && aheadPositions[index].map { change.record.version > $0.version } ?? true
        }
        enqueue(unseen)
    }

    /// Skips a batch by detaching. The leader keeps the batch's changes, and the watcher fetches them when its queue
    /// has space.
    func skip(_ batch: ChangeBatch) {
        guard detachedPositions.count < partitions.count else { return }
        for change in batch.changes { detach(partition(of: change)) }
    }

    private func detach(_ index: Int) {
        detachedPositions[index] = .some(position(in: index))
        aheadPositions[index] = nil
    }

    // MARK: Catching up

    /// In each partition in which the watcher is ahead, attaches it if the feed has caught up, or detaches it if it has
    /// been ahead for too long.
    func updateFeedAttachment(now: UInt64) {
        guard !isAttached else { return }
        for (index, aheadEntry) in aheadPositions {
            if position(in: index) == feed.cursor.versions[index] {
                aheadPositions[index] = nil
            } else if now >= aheadEntry.since + Self.aheadTimeoutMilliseconds {
                detach(index)
            }
        }
        // Frees the storage, which a dictionary keeps when its entries are removed.
        if aheadPositions.isEmpty { aheadPositions = [:] }
    }

    /// The leaders of the partitions in which the watcher is detached. Leaders that the feed has not confirmed yet are
    /// omitted.
    var leadersToPoll: [NodeID] {
        detachedPositions.isEmpty ? [] : Set(detachedPositions.keys.compactMap { feed.leaders[$0] }).sorted()
    }

    func catchUpPoll(to node: NodeID) -> WatchPoll? {
        let ledPartitions: [Int] = detachedPositions.keys.filter { feed.leaders[$0] == node }.sorted()
        guard !ledPartitions.isEmpty else { return nil }
        return WatchPoll(
            purpose: .catchUp(watchers: [id]), node: node, scope: scope,
            partitions: ledPartitions.map { WatchedPartition($0, after: position(in: $0)) }, waitMilliseconds: 0)
    }

    /// Whether the poll has this watcher's scope, and the watcher is detached at each of the poll's positions.
    func needs(_ poll: WatchPoll) -> Bool {
        poll.scope == scope && poll.partitions.allSatisfy { detachedPositions[$0.index] == .some($0.version) }
    }

    /// Applies the response to a catch-up poll. Returns whether the watcher made any progress.
    /// - Parameter batch: the response's changes that match the poll's scope.
    func catchUp(by response: WatchPoll.Response, to poll: WatchPoll, batch: ChangeBatch?, now: UInt64) -> Bool {
        // After a leader change, another poll may have fetched the same changes.
        guard needs(poll) else { return false }
        if gap == nil, !response.gaps.isEmpty { gap = (now, cursor) }
        gapPartitions.formUnion(response.gaps)
        enqueue(batch)
        var madeProgress: Bool = !response.changes.isEmpty
        for (index, version) in response.newPositions { detachedPositions[index] = version }
        if PendingWatchPoll.mayFillResponse(response.changes) { return true }
        for index in poll.confirmedPartitions(in: response) {
            guard let ownPosition = response.newPositions[index], let feedPosition = feed.cursor.versions[index],
                ownPosition >= feedPosition
            else {
                continue
            }
            detachedPositions[index] = nil
            if ownPosition > feedPosition { aheadPositions[index] = (ownPosition, now) }
            madeProgress = true
        }
        if detachedPositions.isEmpty { detachedPositions = [:] }
        return madeProgress
    }

    // MARK: Delivering

    func needsDelivery(now: UInt64) -> Bool {
        !queue.isEmpty || isHeartbeatDue || wasBehind && !isBehind || isResetDue(now: now)
    }

    private func isResetDue(now: UInt64) -> Bool {
        guard let gap else { return false }
        return now >= gap.since + Self.resetDelayMilliseconds || partitions.allSatisfy { position(in: $0) != nil }
    }

    func takeDelivery(now: UInt64) -> WatchDelivery {
        let isReset: Bool = isResetDue(now: now)
        if isReset {
            gap = nil
            gapPartitions = []
        }
        var finalReport = WatchReport(isReset: isReset, cursor: gap?.cursor ?? cursor)
        finalReport.isBehind = isBehind
        if isAttached, gap == nil { finalReport.sharedEventIDs = feed.sharedEventIDs }
        let startedBehind: Bool = exchange(&wasBehind, with: finalReport.isBehind)
        lastDeliveryHadChanges = !queue.isEmpty
        isHeartbeatDue = false
        isClientWaiting = false
        return WatchDelivery(
            batches: exchange(&queue, with: []), bytes: exchange(&queuedBytes, with: 0),
            start: exchange(&deliveredCursor, with: finalReport.cursor), startedBehind: startedBehind,
            finalReport: finalReport)
    }
}
