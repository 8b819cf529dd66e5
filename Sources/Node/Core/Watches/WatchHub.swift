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
        var exactFeeds: Int = 128
        /// The size of a watcher's queue at which the watcher detaches from its feed. It then catches up with its own
        /// polls.
        var queueBytes: Int = 4 << 20
        /// The size of all queues together beyond which only idle watchers get further changes.
        var totalBytes: Int = 64 << 20
        /// The maximum number of concurrent polls by detached watchers to one leader.
        var catchUps: Int = 16
        /// The maximum number of watchers that one turn processes. Watchers can share the core's event loop, where a
        /// long fan-out would delay requests and heartbeats.
        var watchersPerTurn: Int = 64
    }

    struct Work {
        var polls: [WatchPoll] = []
        /// The delivery for each watcher. `nil` ends the watch, so that its client resumes on another node.
        var deliveries: [(watcher: Int, delivery: Watcher.Delivery?)] = []
    }

    /// The interval between ticks, at which failed polls are retried and heartbeats are sent.
    private static let tickMilliseconds: UInt64 = 50
    /// The number of ticks in a second. Each watcher is assigned one of them (its phase), which spreads the heartbeats
    /// over the second.
    private static let phases: Int = 20
    /// A new watcher gets no heartbeat for this long, so that its first report is normally the initial reset
    /// (`WatchReport.isReset`).
    private static let startMilliseconds: UInt64 = 500

    let memory = ChangeBatch.Memory()
    private let limits: Limits
    private var watchers: [Int: Watcher] = [:]
    private var watchersByFeed: [Int: FeedWatchers] = [:]
    private var feeds: [WatchScope: Int] = [:]
    private var newFeeds: [WatchFeed] = []
    /// The watchers that may need a poll or a delivery.
    private var pending = UniqueQueue()
    /// The watchers that become pending at the next tick.
    private var retries: [Int] = []
    private var catchUps = CatchUpQueue()
    private var phases = [Set<Int>](repeating: [], count: WatchHub.phases)
    /// For each feed, the partitions that the feed cannot follow because of a missing link.
    private var unreachable: [Int: Set<Int>] = [:]
    private var lastTick: UInt64 = 0

    init(limits: Limits = Limits()) { self.limits = limits }

    var feedCount: Int { feeds.count }
    /// Whether watchers are still pending, so that another turn is needed without waiting for a tick or a response.
    var hasBacklog: Bool { !pending.isEmpty }

    /// Adds a watcher, and creates a feed for it if needed.
    /// - Parameter id: must never be reused.
    func join(_ id: Int, _ scope: WatchScope, from start: WatchCursor, now: UInt64) {
        let shared: WatchScope =
            feeds[scope] != nil ? scope : scope.feed(among: feeds.keys, exactFeeds: limits.exactFeeds)
        if feeds[shared] == nil {
            // A feed with a wider scope starts at the present, because the leaders may no longer have that scope's
            // older changes.
            let cursor: WatchCursor =
                shared == scope ? start : WatchCursor(cluster: start.cluster, partitions: start.versions.count)
            let feed = WatchFeed(id: id, scope: shared, from: cursor)
            feeds[shared] = id
            watchersByFeed[id] = FeedWatchers(feed)
            newFeeds.append(feed)
        }
        guard let feedWatchers = feeds[shared].flatMap({ watchersByFeed[$0] }) else { return }
        let watcher = Watcher(id: id, scope: scope, feed: feedWatchers.feed, from: start, now: now)
        feedWatchers.add(watcher)
        watchers[id] = watcher
        phases[id % Self.phases].insert(id)
        pending.append(id)
    }

    func leave(_ id: Int) {
        guard let watcher = watchers.removeValue(forKey: id), let feedWatchers = watchersByFeed[watcher.feed.id] else {
            return
        }
        phases[id % Self.phases].remove(id)
        feedWatchers.remove(watcher)
        guard feedWatchers.isEmpty else { return }
        watchersByFeed[watcher.feed.id] = nil
        feeds[watcher.feed.scope] = nil
    }

    /// Records that the watcher's client is ready for one delivery.
    func wait(_ id: Int, now: UInt64) {
        guard let watcher = watchers[id] else { return }
        watcher.isWaiting = true
        if watcher.needsDelivery(now: now) || watcher.awaitsFeed { pending.append(id) }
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
            guard let id = pending.popFirst() else { break }
            guard let watcher = watchers[id] else { continue }
            watcher.settle(now: now)
            if hasSpace(watcher) { for node in watcher.leadersToPoll { catchUps.add(id, for: node) } }
            guard watcher.isWaiting, watcher.needsDelivery(now: now) else { continue }
            if isCutOff(watcher, now: now) {
                leave(id)
                work.deliveries.append((id, nil))
            } else {
                work.deliveries.append((id, watcher.takeDelivery(now: now)))
            }
        }
        let concurrency: Int = memory.bytes < limits.totalBytes ? limits.catchUps : 1
        work.polls += catchUps.takePolls(concurrency: concurrency) { watchers[$0]?.catchUpPoll(to: $1) }
        return work
    }

    private func hasSpace(_ watcher: Watcher) -> Bool {
        memory.bytes < limits.totalBytes
            ? watcher.queuedBytes < limits.queueBytes : watcher.isWaiting && watcher.queuedBytes == 0
    }

    private func isCutOff(_ watcher: Watcher, now: UInt64) -> Bool {
        guard let lost = unreachable[watcher.feed.id],
            now >= watcher.joinedAt + UnfollowedPartitions.timeoutMilliseconds
        else { return false }
        return watcher.partitions.count > 1 || lost.contains(watcher.partitions.lowerBound)
    }

    private func receive(
        _ response: WatchPoll.Response, to poll: WatchPoll, _ now: UInt64, _ routes: some WatchRoutes
    ) -> [WatchPoll] {
        switch poll.purpose {
        case .catchUp(let id):
            catchUps.finish(id, at: poll.node)
            guard let madeProgress = watchers[id]?.catchUp(by: response, to: poll, memory: memory, now: now) else {
                return []
            }
            if madeProgress { pending.append(id) } else { retries.append(id) }
            return []
        case .probe(let id), .follow(let id, _):
            guard let feedWatchers = watchersByFeed[id], !feedWatchers.feed.hasReplaced(poll) else { return [] }
            for partition in response.misrouted { routes.invalidateLeader(poll.node, in: partition) }
            distribute(response, to: feedWatchers, now: now)
            if feedWatchers.feed.advance(by: response, to: poll) || !response.gaps.isEmpty {
                for watcher in feedWatchers.all where watcher.awaitsFeed { pending.append(watcher.id) }
            }
            return feedWatchers.feed.takePolls()
        }
    }

    private func distribute(_ response: WatchPoll.Response, to feedWatchers: FeedWatchers, now: UInt64) {
        if !response.gaps.isEmpty { for watcher in feedWatchers.all { watcher.note(gaps: response.gaps, now: now) } }
        feedWatchers.distribute(response.changes) { changes, watchers in
            let batch = ChangeBatch(changes, in: memory)
            for watcher in watchers {
                if watcher.isWaiting, watcher.queuedBytes == 0 { pending.append(watcher.id) }
                if hasSpace(watcher) { watcher.take(batch) } else { watcher.skip(batch) }
            }
        }
    }

    private func tick(_ now: UInt64, _ routes: some WatchRoutes) -> [WatchPoll] {
        let tick: UInt64 = now / Self.tickMilliseconds
        for passed in (lastTick + 1..<tick + 1).suffix(Self.phases) {
            let phase = Int(passed % UInt64(Self.phases))
            // A watcher that has just received changes gets its heartbeat sooner, to report the position after those
            // changes.
            let early: [Int] = phases[(phase + Self.phases / 2) % Self.phases].filter {
                watchers[$0]?.hadChanges == true
            }
            for id in (early + phases[phase]).sorted() {
                guard let watcher = watchers[id], now >= watcher.joinedAt + Self.startMilliseconds else { continue }
                watcher.isDue = true
                pending.append(id)
            }
        }
        lastTick = tick
        for id in exchange(&retries, with: []) { pending.append(id) }
        unreachable = [:]
        return watchersByFeed.values.map(\.feed).filter { !$0.followsAll }.sorted { $0.id < $1.id }.flatMap { feed in
            let lost: [Int] = feed.unfollowed.overdue(now: now).filter(routes.lacksLink)
            if !lost.isEmpty { unreachable[feed.id] = Set(lost) }
            return feed.takeProbes(now: now, routes: routes)
        }
    }
}
