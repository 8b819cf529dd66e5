package import NIOCore

/// Lets a watch send small reports directly from its connection's event loop. Waking the watch's task costs more than
/// writing a heartbeat, and a node does that for every watcher.
package struct WatchShortcut: Sendable {
    /// The largest delivery that takes it, as `ChangeBatch` counts bytes. Even escaped, it needs no memory lease.
    static let maximumBytes: Int = 8 << 10

    let loop: any EventLoop
    /// Called on `loop`, and only while the watch's task waits for a report. If it returns `false`, the task gets it.
    package var take: @Sendable (WatchNews) -> Bool

    package init(on loop: any EventLoop, take: @escaping @Sendable (WatchNews) -> Bool) {
        self.loop = loop
        self.take = take
    }
}
