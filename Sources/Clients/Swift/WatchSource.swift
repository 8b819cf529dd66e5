/// The keys that a watch follows.
package struct WatchTarget: Sendable {
    /// A key or a prefix.
    package let text: String
    package let isKey: Bool
    package let values: Bool
    /// The heartbeat interval; `nil` for the server's default.
    package var heartbeat: Duration?
    /// Whether heartbeats must report that the stream is behind.
    var needsProgress = false
}

/// One message of a watch's stream.
package enum WatchItem: Sendable {
    case reset(position: String?)
    /// `decode` returns `nil` for an invalid message.
    case change(Change.Kind, decode: @Sendable () -> Change?)
    /// `isBehind`: the stream is still catching up, or cannot follow a partition.
    case heartbeat(position: String?, isBehind: Bool)
}

/// One stream of a watch, for one reader. It closes when it is released.
package protocol WatchSource {
    /// - Returns: `nil` when the node has ended the stream.
    mutating func next() async throws(StoreError) -> WatchItem?
}
