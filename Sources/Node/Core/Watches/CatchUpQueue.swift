import KVProtocols

/// Limits the number of concurrent catch-up polls. A watcher that is new or has fallen behind is detached from its
/// shared `WatchFeed`, and sends its own polls to the leaders to catch up. Each leader has its own queue, so that a
/// hung leader does not delay polls to other leaders.
struct CatchUpQueue {
    private struct LeaderQueue {
        var waiting = UniqueQueue()
        var polling: Set<Int> = []
    }

    private var queues: [NodeID: LeaderQueue] = [:]

    mutating func add(_ watcherID: Int, for node: NodeID) {
        if queues[node]?.polling.contains(watcherID) != true {
            queues[node, default: LeaderQueue()].waiting.append(watcherID)
        }
    }

    mutating func finish(_ watcherID: Int, at node: NodeID) { queues[node]?.polling.remove(watcherID) }

    /// Returns the polls to send now, so that each leader has at most `concurrency` in flight.
    /// - Parameter poll: builds the poll for a watcher ID and a leader, or returns `nil` if the watcher no longer needs
    ///   one.
    mutating func takePolls(concurrency: Int, _ poll: (Int, NodeID) -> WatchPoll?) -> [WatchPoll] {
        guard !queues.isEmpty else { return [] }
        var polls: [WatchPoll] = []
        for node in queues.keys.sorted() {
            guard var queue = queues.removeValue(forKey: node) else { continue }
            while queue.polling.count < concurrency, let watcherID = queue.waiting.popFirst() {
                guard let next = poll(watcherID, node) else { continue }
                queue.polling.insert(watcherID)
                polls.append(next)
            }
            if !queue.polling.isEmpty { queues[node] = queue }
        }
        return polls
    }
}
