import KVProtocols
import KVReplication
import KVPeers

/// A node's watchers, and the feeds that they share. A feed (`WatchFeed`) polls the partitions' leaders for the changes
/// to one key or prefix, which is its scope. The hub has no I/O and no clock: each turn returns the polls to send and
/// the deliveries to make.
final class WatchHub {
    struct Limits {
        /// The maximum number of feeds that match their watchers' scope exactly. Further watchers share feeds with a
        /// wider scope.
        var maximumExactFeeds: Int = 128
        /// The size of a watcher's queue at which the watcher detaches from its feed. It then catches up with its own
        /// polls.
        var maximumQueueBytes: Int = 4 << 20
        /// The limit on the size of all queues together. Beyond it, a watcher gets further changes only if its queue is
        /// empty and its client is waiting for a delivery.
        var maximumTotalBytes: Int = 64 << 20
        /// The maximum number of concurrent catch-up polls to one leader.
        var catchUpPollsPerLeader: Int = 16
        /// The maximum number of watchers that one turn processes. Watchers can share the core's event loop, where a
        /// long fan-out would delay requests and heartbeats.
        var watchersPerTurn: Int = 64
    }

    struct Work {
        var polls: [WatchPoll] = []
        /// The delivery for each watcher. `nil` ends the watch, so that its client resumes on another node.
        var deliveries: [(watcher: Int, delivery: WatchDelivery?)] = []
    }

    /// The interval between ticks, at which failed polls are retried and heartbeats are sent.
    private static let tickMilliseconds: UInt64 = 50
    /// The number of ticks in a second. Each watcher is assigned one of them (its phase), which spreads the heartbeats
    /// over the second.
    private static let phaseCount: Int = 20
    /// A new watcher gets no heartbeat for this long, so that its first report is normally the initial reset
    /// (`WatchReport.isReset`).
    private static let initialHeartbeatDelayMilliseconds: UInt64 = 500

    /// The memory that the changes in all watchers' queues use.
    let memory = ChangeBatch.MemoryUsage()
    private let limits: Limits
    private var watchers: [Int: Watcher] = [:]
    private var watchersByFeed: [Int: FeedWatchers] = [:]
    private var feedIDByScope: [WatchScope: Int] = [:]
    private var newFeeds: [WatchFeed] = []
    /// The watchers that may need a poll or a delivery.
    private var pendingWatchers = UniqueQueue()
    /// The watchers that become pending at the next tick.
    private var watchersToRetry: [Int] = []
    /// The watchers that need a catch-up poll, for each leader.
    private var catchUpQueue = CatchUpQueue()
    private var watchersByPhase = [Set<Int>](repeating: [], count: WatchHub.phaseCount)
    /// For each feed, the partitions that it has not followed for too long, and that have a replica to which this node
    /// is not connected.
    private var unreachablePartitionsByFeed: [Int: Set<Int>] = [:]
    private var lastTick: UInt64 = 0

    init(limits: Limits = Limits()) { self.limits = limits }

    var feedCount: Int { feedIDByScope.count }
    /// Whether watchers are still pending, so that another turn is needed without waiting for a tick or a response.
    var hasPendingWatchers: Bool { !pendingWatchers.isEmpty }

    /// Adds a watcher, and creates a feed for it if needed.
    /// - Parameter id: must never be reused.
    func join(_ id: Int, _ scope: WatchScope, from start: WatchCursor, now: UInt64) {
        let feedScope: WatchScope =
            feedIDByScope[scope] != nil
            ? scope : scope.feedScope(among: feedIDByScope.keys, maximumExactFeeds: limits.maximumExactFeeds)
        if feedIDByScope[feedScope] == nil {
            // A feed with a wider scope ignores `start` and begins at the leaders' current positions, because the
            // leaders may no longer have that scope's older changes.
            let cursor: WatchCursor =
                feedScope == scope ? start : WatchCursor(cluster: start.cluster, partitions: start.versions.count)
            let feed = WatchFeed(id: id, scope: feedScope, from: cursor)
            feedIDByScope[feedScope] = id
            watchersByFeed[id] = FeedWatchers(feed)
            newFeeds.append(feed)
        }
        guard let feedWatchers = feedIDByScope[feedScope].flatMap({ watchersByFeed[$0] }) else { return }
        let watcher = Watcher(id: id, scope: scope, feed: feedWatchers.feed, from: start, now: now)
        feedWatchers.add(watcher)
        watchers[id] = watcher
        watchersByPhase[id % Self.phaseCount].insert(id)
        pendingWatchers.append(id)
    }

    func leave(_ id: Int) {
        guard let watcher = watchers.removeValue(forKey: id), let feedWatchers = watchersByFeed[watcher.feed.id] else {
            return
        }
        watchersByPhase[id % Self.phaseCount].remove(id)
        feedWatchers.remove(watcher)
        guard feedWatchers.isEmpty else { return }
        watchersByFeed[watcher.feed.id] = nil
        feedIDByScope[watcher.feed.scope] = nil
    }

    /// Records that the watcher's client is ready for one delivery.
    func markReady(_ id: Int, now: UInt64) {
        guard let watcher = watchers[id] else { return }
        watcher.isClientWaiting = true
        if watcher.needsDelivery(now: now) || watcher.awaitsFeed { pendingWatchers.append(id) }
    }

    /// Processes replies and pending watchers, and returns the polls to send and the deliveries to make.
    /// - Parameter replies: the replies since the last turn. Every poll must get a reply, which is `nil` if the poll
    ///   failed.
    func turn(_ replies: [(poll: WatchPoll, reply: PeerReply?)], now: UInt64, routes: some WatchRoutes) -> Work {
        var work = Work()
        for (poll, reply) in replies { work.polls += receive(poll.response(from: reply), to: poll, now, routes) }
        for feed in exchange(&newFeeds, with: []) { work.polls += feed.takeProbes(now: now, routes: routes) }
        if now / Self.tickMilliseconds > lastTick { work.polls += tick(now, routes) }
        for _ in 0..<limits.watchersPerTurn {
            guard let id = pendingWatchers.popFirst() else { break }
            guard let watcher = watchers[id] else { continue }
            watcher.updateFeedAttachment(now: now)
            if hasQueueSpace(watcher) { for node in watcher.leadersToPoll { catchUpQueue.add(id, for: node) } }
            guard watcher.isClientWaiting, watcher.needsDelivery(now: now) else { continue }
            if hasUnreachablePartition(watcher, now: now) {
                leave(id)
                work.deliveries.append((id, nil))
            } else {
                work.deliveries.append((id, watcher.takeDelivery(now: now)))
            }
        }
        let concurrency: Int = memory.bytes < limits.maximumTotalBytes ? limits.catchUpPollsPerLeader : 1
        work.polls += catchUpQueue.takePolls(concurrency: concurrency) { watchers[$0] }
        return work
    }

    private func hasQueueSpace(_ watcher: Watcher) -> Bool {
        memory.bytes < limits.maximumTotalBytes
            ? watcher.queuedBytes < limits.maximumQueueBytes : watcher.isClientWaiting && watcher.queuedBytes == 0
    }

    private func hasUnreachablePartition(_ watcher: Watcher, now: UInt64) -> Bool {
        guard let unreachablePartitions = unreachablePartitionsByFeed[watcher.feed.id],
            now >= watcher.joinedAt + UnfollowedPartitions.timeoutMilliseconds
        else { return false }
        return watcher.partitions.count > 1 || unreachablePartitions.contains(watcher.partitions.lowerBound)
    }

    private func receive(
        _ response: WatchPoll.Response, to poll: WatchPoll, _ now: UInt64, _ routes: some WatchRoutes
    ) -> [WatchPoll] {
        switch poll.purpose {
        case .catchUp(let ids):
            catchUpQueue.finish(ids, at: poll.node)
            let batch: ChangeBatch? = ChangeBatch(response.changes, in: memory).filter { poll.scope.matches($0.key) }
            for id in ids {
                guard let madeProgress = watchers[id]?.catchUp(by: response, to: poll, batch: batch, now: now) else {
                    continue
                }
                if madeProgress { pendingWatchers.append(id) } else { watchersToRetry.append(id) }
            }
            return []
        case .probe(let id), .follow(let id, _):
            guard let feedWatchers = watchersByFeed[id], !feedWatchers.feed.hasReplaced(poll) else { return [] }
            for partition in response.misroutedPartitions { routes.invalidateLeader(poll.node, in: partition) }
            distribute(response, to: feedWatchers, now: now)
            if feedWatchers.feed.advance(by: response, to: poll) || !response.gaps.isEmpty {
                for watcher in feedWatchers.all where watcher.awaitsFeed { pendingWatchers.append(watcher.id) }
            }
            return feedWatchers.feed.takePolls()
        }
    }

    private func distribute(_ response: WatchPoll.Response, to feedWatchers: FeedWatchers, now: UInt64) {
        if !response.gaps.isEmpty { for watcher in feedWatchers.all { watcher.record(gaps: response.gaps, now: now) } }
        feedWatchers.distribute(response.changes) { changes, watchers in
            let batch = ChangeBatch(changes, in: memory)
            for watcher in watchers {
                if watcher.isClientWaiting, watcher.queuedBytes == 0 { pendingWatchers.append(watcher.id) }
                if hasQueueSpace(watcher) { watcher.receive(batch) } else { watcher.skip(batch) }
            }
        }
    }

    private func tick(_ now: UInt64, _ routes: some WatchRoutes) -> [WatchPoll] {
        let tick: UInt64 = now / Self.tickMilliseconds
        for elapsedTick in (lastTick + 1..<tick + 1).suffix(Self.phaseCount) {
            let phase = Int(elapsedTick % UInt64(Self.phaseCount))
            // A watcher whose last delivery had changes also gets a heartbeat halfway between its regular ones, which
            // reports the position after those changes sooner.
            let earlyWatcherIDs: [Int] = watchersByPhase[(phase + Self.phaseCount / 2) % Self.phaseCount].filter {
                watchers[$0]?.lastDeliveryHadChanges == true
            }
            for id in (earlyWatcherIDs + watchersByPhase[phase]).sorted() {
                guard let watcher = watchers[id], now >= watcher.joinedAt + Self.initialHeartbeatDelayMilliseconds
                else { continue }
                watcher.isHeartbeatDue = true
                pendingWatchers.append(id)
            }
        }
        lastTick = tick
        for id in exchange(&watchersToRetry, with: []) { pendingWatchers.append(id) }
        unreachablePartitionsByFeed = [:]
        return watchersByFeed.values.map(\.feed).filter { !$0.followsAllPartitions }.sorted { $0.id < $1.id }.flatMap {
            feed in
            let unreachablePartitions: [Int] = feed.unfollowed.timedOut(now: now).filter(routes.isDisconnected)
            if !unreachablePartitions.isEmpty { unreachablePartitionsByFeed[feed.id] = Set(unreachablePartitions) }
            return feed.takeProbes(now: now, routes: routes)
        }
    }
}
