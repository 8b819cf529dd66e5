internal import KVNode
internal import KVProtocols

extension KeyPattern {
    /// How long matching may occupy a thread before other tasks get their turn.
    private static let timeSlice: Duration = .milliseconds(1)

    /// Whether each entry's key matches. After `limit`, it returns the results so far, but at least one.
    ///
    /// The client chooses the pattern, and so the cost. Matching therefore leaves the caller's event loop, which also
    /// serves other requests and the node's core, and shares the thread pool with other tasks.
    func matches(of entries: [ListReply.Entry], within limit: Duration) async -> [Bool] {
        await withTaskExecutorPreference(globalConcurrentExecutor) {
            var results: [Bool] = []
            var sliceStart = ContinuousClock.now
            let deadline = sliceStart + limit
            for entry in entries {
                results.append(matches(entry.key.bytes))
                let now = ContinuousClock.now
                guard now < deadline else { break }
                guard now - sliceStart >= Self.timeSlice else { continue }
                await Task.yield()
                sliceStart = .now
            }
            return results
        }
    }
}
