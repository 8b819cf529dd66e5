package import NIOCore

/// Lets a watch send small `WatchReport`s directly from its connection's event loop. A node regularly sends every
/// watcher a heartbeat (a report without changes), and waking the watch's task costs more than writing that heartbeat.
package struct WatchFastPath: Sendable {
    /// The size of the largest report that may use the fast path, in bytes as `ChangeBatch` counts them. Even after
    /// escaping, such a report is too small to need a `MemoryLease`.
    static let maximumBytes: Int = 8 << 10

    let loop: any EventLoop
    /// Tries to send a report, and returns whether it did. If not, the report goes to the watch's task instead. Called
    /// on `loop`, and only while that task is waiting for a report.
    package var trySend: @Sendable (WatchReport) -> Bool

    package init(on loop: any EventLoop, trySend: @escaping @Sendable (WatchReport) -> Bool) {
        self.loop = loop
        self.trySend = trySend
    }
}
