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

    mutating func add(_ watcher: Int, for node: NodeID) {
        if queues[node]?.polling.contains(watcher) != true {
            queues[node, default: LeaderQueue()].waiting.append(watcher)
        }
    }

    mutating func finish(_ watcher: Int, at node: NodeID) { queues[node]?.polling.remove(watcher) }

    /// Returns the polls to send now, so that each leader has at most `concurrency` in flight.
    /// - Parameter poll: builds the poll for a watcher ID and a leader, or returns `nil` if the watcher no longer needs
    ///   one.
    mutating func takePolls(concurrency: Int, _ poll: (Int, NodeID) -> WatchPoll?) -> [WatchPoll] {
        guard !queues.isEmpty else { return [] }
        var polls: [WatchPoll] = []
        for node in queues.keys.sorted() {
            guard var queue = queues.removeValue(forKey: node) else { continue }
            while queue.polling.count < concurrency, let watcher = queue.waiting.popFirst() {
                guard let next = poll(watcher, node) else { continue }
                queue.polling.insert(watcher)
                polls.append(next)
            }
            if !queue.polling.isEmpty { queues[node] = queue }
        }
        return polls
    }
}
