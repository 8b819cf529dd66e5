/// Keeps the encoding of large responses off the event loop, which also runs the node's heartbeats and other clients.
package enum LargeWork {
    /// For fewer bytes, changing threads would cost more than it saves.
    package static let minimumBytes: Int = 64 << 10

    /// Runs `body` on the shared thread pool if it handles many bytes, and otherwise on the current thread.
    package static func run<Result>(bytes: Int, _ body: () -> Result) async -> Result {
        guard bytes >= minimumBytes else { return body() }
        return await withTaskExecutorPreference(globalConcurrentExecutor) { body() }
    }
}
