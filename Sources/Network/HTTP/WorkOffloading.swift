/// Keeps the parsing of large requests and the encoding of large responses off the event loop, which also handles the
/// node's heartbeats and other clients' requests.
package enum WorkOffloading {
    /// The minimum size, in bytes, for which work moves to another thread. For fewer bytes, switching threads would
    /// cost more than it saves.
    package static let minimumBytes: Int = 64 << 10

    /// Runs `body` on the shared thread pool if `bytes` is at least `minimumBytes`, and otherwise on the current
    /// thread.
    package static func run<Result>(bytes: Int, _ body: () throws -> Result) async rethrows -> Result {
        guard bytes >= minimumBytes else { return try body() }
        return try await withTaskExecutorPreference(globalConcurrentExecutor) { try body() }
    }

    /// Like `run`, but for callers without a task. Does not wait for `body` if it runs on another thread.
    @inline(__always)
    package static func start(bytes: Int, _ body: @escaping @Sendable () -> Void) {
        if bytes >= minimumBytes { Task.detached { body() } } else { body() }
    }
}
