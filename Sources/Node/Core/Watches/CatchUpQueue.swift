import KVProtocols

/// Limits the polls of detached watchers. Each leader has its own queue, so that a hung leader does not delay polls to
/// other leaders.
struct CatchUpQueue {
    private struct Line {
        var waiting = UniqueQueue()
        var polling: Set<Int> = []
    }

    private var lines: [NodeID: Line] = [:]

    mutating func add(_ watcher: Int, for node: NodeID) {
        if lines[node]?.polling.contains(watcher) != true { lines[node, default: Line()].waiting.append(watcher) }
    }

    mutating func finish(_ watcher: Int, at node: NodeID) { lines[node]?.polling.remove(watcher) }

    /// Returns the polls to send now, so that each leader has at most `concurrency` in flight.
    /// - Parameter poll: builds a watcher's poll, or returns `nil` if the watcher no longer needs one.
    mutating func takePolls(concurrency: Int, _ poll: (Int, NodeID) -> WatchPoll?) -> [WatchPoll] {
        guard !lines.isEmpty else { return [] }
        var polls: [WatchPoll] = []
        for node in lines.keys.sorted() {
            guard var line = lines.removeValue(forKey: node) else { continue }
            while line.polling.count < concurrency, let watcher = line.waiting.popFirst() {
                guard let next = poll(watcher, node) else { continue }
                line.polling.insert(watcher)
                polls.append(next)
            }
            if !line.polling.isEmpty { lines[node] = line }
        }
        return polls
    }
}
