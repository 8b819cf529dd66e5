import KVProtocols

/// Limits the number of concurrent catch-up polls. A watcher that is new or has fallen behind is detached from its
/// shared `WatchFeed`, and sends its own polls to the leaders to catch up. Each leader has its own queue, so that a
/// hung leader does not delay polls to other leaders.
///
/// Waiting watchers with the same keys and position share a poll, as most do that resume after a node has failed. They
/// join it only before it is sent, because only a later poll proves that a watcher is up to date.
struct CatchUpQueue {
    private struct LeaderQueue {
        var waiting = UniqueQueue()
        var polling: Set<Int> = []
        var pollCount: Int = 0
    }

    /// How many of the next waiting watchers are considered for sharing a poll. It bounds the work for one response.
    private static let sharingWindow: Int = 64

    private var queues: [NodeID: LeaderQueue] = [:]

    mutating func add(_ watcherID: Int, for node: NodeID) {
        if queues[node]?.polling.contains(watcherID) != true {
            queues[node, default: LeaderQueue()].waiting.append(watcherID)
        }
    }

    /// Records that the poll of these watchers has ended.
    mutating func finish(_ watcherIDs: [Int], at node: NodeID) {
        queues[node]?.polling.subtract(watcherIDs)
        queues[node]?.pollCount -= 1
    }

    /// Returns the polls to send now, so that each leader has at most `concurrency` in flight.
    /// - Parameter watcher: returns the watcher with an ID, or `nil` if it has left.
    mutating func takePolls(concurrency: Int, _ watcher: (Int) -> Watcher?) -> [WatchPoll] {
        guard !queues.isEmpty else { return [] }
        var polls: [WatchPoll] = []
        for node in queues.keys.sorted() {
            guard var queue = queues.removeValue(forKey: node) else { continue }
            while queue.pollCount < concurrency, let watcherID = queue.waiting.popFirst() {
                guard var poll = watcher(watcherID)?.catchUpPoll(to: node) else { continue }
                let watcherIDs: [Int] =
                    [watcherID]
                    + queue.waiting.take(amongFirst: Self.sharingWindow) { watcher($0)?.needs(poll) == true }
                poll.purpose = .catchUp(watchers: watcherIDs)
                queue.polling.formUnion(watcherIDs)
                queue.pollCount += 1
                polls.append(poll)
            }
            if !queue.polling.isEmpty { queues[node] = queue }
        }
        return polls
    }
}
