package import NIOCore

/// Lets a watch send small reports directly from its connection's event loop. Waking the watch's task costs more than
/// writing a heartbeat, and a node writes heartbeats for every watcher.
package struct WatchShortcut: Sendable {
    /// The largest delivery that may use the shortcut, in bytes as `ChangeBatch` counts them. Even after escaping, such
    /// a delivery needs no memory lease.
    static let maximumBytes: Int = 8 << 10

    let loop: any EventLoop
    /// Sends a report. Called on `loop`, and only while the watch's task is waiting for a report. If it returns
    /// `false`, the report goes to the task instead.
    package var take: @Sendable (WatchReport) -> Bool

    package init(on loop: any EventLoop, take: @escaping @Sendable (WatchReport) -> Bool) {
        self.loop = loop
        self.take = take
    }
}
