package import NIOCore

/// Lets a watch send small reports directly from its connection's event loop. Waking the watch's task costs more than
/// writing a heartbeat, and a node writes heartbeats for every watcher.
package struct WatchFastPath: Sendable {
    /// The size of the largest delivery that may use the fast path, in bytes as `ChangeBatch` counts them. Even after
    /// escaping, such a delivery is too small to need a `MemoryLease`.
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
